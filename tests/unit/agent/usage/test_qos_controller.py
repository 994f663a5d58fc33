"""Quality: borrowers are held back first, and ended only when that does not help."""

from agent.usage.qos_controller import (
    CALM_MIN,
    LEAST,
    PATIENCE,
    WHOLE,
    Borrower,
    Governor,
    Orders,
    Trouble,
)

TWO = {1: Borrower(1, 0, 100, 50), 2: Borrower(2, 0, 50, 50)}
CPU, MEMORY = Trouble(cpu="it waits"), Trouble(memory="little is left")


def test_borrowers_run_as_they_like_while_all_is_well() -> None:
    governor = Governor()
    assert governor.look(TWO, Trouble()).shares == {1: WHOLE, 2: WHOLE}  # as an earlier agent left
    assert governor.look(TWO, Trouble()) == Orders()


def test_borrowers_are_held_back_by_half_at_a_time() -> None:
    governor = Governor()
    shares = [governor.look(TWO, CPU).shares.get(1) for _ in range(6)]
    assert shares == [500, 250, 125, 62, LEAST, None]


def test_one_is_ended_when_holding_back_does_not_help() -> None:
    governor = Governor()
    ended = [governor.look(TWO, CPU).ended for _ in range(5 + PATIENCE)]
    assert ended == [0] * (4 + PATIENCE) + [2]  # the newest


def test_borrower_that_does_nothing_is_not_ended_for_those_that_wait() -> None:
    governor = Governor()
    idle = {1: Borrower(1, 0, 100, 0)}
    assert [governor.look(idle, CPU).ended for _ in range(20)] == [0] * 20
    assert governor.look(idle, Trouble(memory="nothing is left", is_critical=True)).ended == 1


def test_who_holds_most_memory_is_ended_at_once_when_it_is_critical() -> None:
    critical = Trouble(memory="nothing is left", is_critical=True)
    assert Governor().look(TWO, critical).ended == 1
    low = {**TWO, 3: Borrower(3, -1, 1, 0)}
    assert Governor().look(low, critical).ended == 3  # of the lowest priority


def test_borrowers_get_back_what_they_had_when_it_is_over() -> None:
    governor = Governor()
    for _ in range(2):
        governor.look(TWO, MEMORY)
    shares = [governor.look(TWO, Trouble()).shares.get(1) for _ in range(CALM_MIN + 2)]
    assert shares == [None] * (CALM_MIN - 1) + [500, WHOLE, None]


def test_new_borrower_is_held_like_the_others() -> None:
    governor = Governor()
    governor.look(TWO, CPU)
    assert governor.look({**TWO, 3: Borrower(3, 0, 1, 0)}, Trouble()).shares == {3: 500}


def test_nobody_is_held_where_nobody_borrows() -> None:
    governor = Governor()
    governor.look(TWO, CPU)
    assert governor.look({}, CPU) == Orders()
    assert governor.share == WHOLE
