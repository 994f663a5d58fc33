"""Choose the first term after a restore or recovery, above any term that clients may have seen.

Agents, schedulers and clients remember the highest term and ignore lower ones. The lost log, or an
earlier restore of the same backup, may be many elections ahead of the surviving copy. No log holds
1,000 elections per second, so the time in milliseconds exceeds all their terms.
"""

NS_PER_TERM = 1_000_000
TERMS_SKIPPED = 1_000_000  # The fallback if the clock is behind the known term.
ELECTIONS_MAX = 1000  # A larger term gap between two entries indicates a restore or recovery.


def term_after(known: int, clock_ns: int) -> int:
    """Return the first term after a loss, where `known` is the highest surviving term."""
    term = clock_ns // NS_PER_TERM
    return term if term > known else known + TERMS_SKIPPED
