"""Terms after a loss: above all that were reached since the copy was made."""

from rlog.admin.restore_term import NS_PER_TERM, term_after

NOW_NS = 1_700_000_000 * 10**9
MINUTE_NS = 60 * 10**9


def test_second_beginning_from_one_copy_is_above_all_elections_of_the_first() -> None:
    """Though these were held as fast as they can be, ten a second."""
    first = term_after(5, NOW_NS)
    assert term_after(5, NOW_NS + MINUTE_NS) > first + 600


def test_beginning_from_a_later_copy_does_not_run_ahead_of_the_time() -> None:
    first = term_after(5, NOW_NS)
    assert term_after(first + 2, NOW_NS + MINUTE_NS) == (NOW_NS + MINUTE_NS) // NS_PER_TERM


def test_clock_that_is_behind_does_not_lead_back() -> None:
    first = term_after(5, NOW_NS)
    assert term_after(first, NOW_NS - MINUTE_NS) > first + 600
