"""The term in which a log that lost its end goes on: above all that anybody may have heard of.

Agents, schedulers and clients remember the highest term and follow no smaller one. The log that was
lost may have been many elections ahead of what is left of it, and so may another one that began
with the same copy. But no log holds a thousand elections a second: the time is ahead of them all.
"""

NS_PER_TERM = 1_000_000
TERMS_SKIPPED = 1_000_000  # where a clock that is behind tells nothing
ELECTIONS_MAX = 1000  # from one entry to the next, unless an end was lost between them


def term_after(known: int, clock_ns: int) -> int:
    """Return the term that follows one that was lost after `known`."""
    term = clock_ns // NS_PER_TERM
    return term if term > known else known + TERMS_SKIPPED
