"""Histories: what has changed lately, for those who watch, in as much room as an owner may have.

All replicas must forget alike, so these bounds are no settings.
"""

from rlog.kv.messages import Revision
from rlog.kv.records import CHANGE_BYTES, Space, Spaces, weigh_revision

HISTORY_MAX = 1000  # revisions of a space
HISTORY_WEIGHT_MAX = 1 << 20
# The same of all spaces of one owner, which no quota counts: nobody can delete it.
OWNER_WEIGHT_MAX = 64 << 20
OWNER_WEIGHT_LEFT = 48 << 20  # once that was too much: whom to forget is a look at all spaces


def keep_history(space: Space, newest: Revision, content_bytes: int) -> None:
    """Remember what a revision has changed, and forget as much as is too much."""
    space.history.append(newest)
    number = 1 + len(newest.changes) + len(newest.keys)
    space.history_weight += CHANGE_BYTES * number + content_bytes
    while len(space.history) > HISTORY_MAX or space.history_weight > HISTORY_WEIGHT_MAX:
        oldest = space.history.pop(0)
        space.compacted = oldest.number
        space.history_weight -= weigh_revision(oldest)


def bound_histories(spaces: Spaces, name: str) -> None:
    """Note that a space has changed; if its owner has too much, forget that of idle ones.

    Who watches those has seen their newest revision, and misses nothing.
    """
    changed = spaces.by_name.get(name)
    if changed is None:
        return
    spaces.changes += 1
    changed.changed_last = spaces.changes
    usage = spaces.usage[changed.owner]
    if usage.history_weight <= OWNER_WEIGHT_MAX:
        return
    owned = [space for space in spaces.by_name.values() if space.owner == changed.owner]
    for space in sorted(owned, key=lambda space: space.changed_last):
        if usage.history_weight <= OWNER_WEIGHT_LEFT:
            return
        usage.history_weight -= space.history_weight
        space.forget_history()
