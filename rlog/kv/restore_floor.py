"""What a log that lost its end may not do again: give a number, or believe who held something.

Its first leader afterwards cannot know what was given. It begins at a floor that grows with time,
so that two beginnings from one copy of the log do not give the same numbers either.
"""

from rlog.kv.commands import apply
from rlog.kv.messages import LeaseEnded
from rlog.kv.records import Spaces

# The first term after a loss is the time in milliseconds (`rlog.admin.restore_term`), and no log gives
# a million numbers a second for long. What comes of it is exact in JSON until the year 2255.
NUMBERS_PER_TERM = 1000


def floor_of(term: int) -> int:
    """Return from where a log gives numbers whose first term after a loss this is."""
    return term * NUMBERS_PER_TERM


def resume_at(number: int, skipped: int, floor: int) -> int:
    """Return where a counter goes on: at the floor, or ahead if a wrong clock made that low."""
    return floor if floor > number else number + skipped


def resume_spaces(spaces: Spaces, skipped: int, floor: int) -> None:
    """Leave out what may have been given, and let nobody hold a lease or write a journal.

    Who did so when the log was copied may have been deposed since. What was watched must be read
    anew. An event without a floor is of before this ended anything.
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
