"""After a restore or recovery, skip all counters ahead and revoke all leases and journal claims.

The log's tail is lost, so the first leader cannot know which numbers were issued. Counters resume
at a floor that grows with time, so two restores of one backup do not issue the same numbers either.
"""

from rlog.kv.commands import apply
from rlog.kv.messages import LeaseEnded
from rlog.kv.records import Spaces

# The first term after a loss is the time in milliseconds (`rlog.admin.restore_term`), and no log
# sustains a million numbers per second. The resulting numbers are exact in JSON until the year
# 2255.
NUMBERS_PER_TERM = 1000


def floor_of(term: int) -> int:
    """Return the floor for counters, given the first term after a loss."""
    return term * NUMBERS_PER_TERM


def resume_at(number: int, skipped: int, floor: int) -> int:
    """Return where a counter resumes: at the floor, or `skipped` ahead if the floor is too low."""
    return floor if floor > number else number + skipped


def resume_spaces(spaces: Spaces, skipped: int, floor: int) -> None:
    """Skip the numbers that may have been issued, and revoke all leases and journal claims.

    Their holders may have been replaced after the log was copied. Watchers must read everything
    again. An event from an older version has no floor and revokes nothing.
    """
    if floor:
        held = [(name, lease) for name, space in spaces.by_name.items() for lease in space.leases]
        for name, lease in held:
            apply(spaces, LeaseEnded(name, lease))
    spaces.floor = resume_at(spaces.floor, skipped, floor)
    for name, space in spaces.by_name.items():
        spaces.count(name, -1)
        space.revision = resume_at(space.revision, skipped, floor)
        space.forget_history()
        spaces.count(name, 1)
        for journal in space.journals.values():
            journal.next = resume_at(journal.next, skipped, floor)
            if floor:
                journal.epoch, journal.writer = space.revision, ""
