"""The watch history: each space's recent revisions, bounded per space and per owner.

Every replica must drop the same revisions, so these limits are not settings.
"""

from rlog.kv.messages import Revision
from rlog.kv.records import CHANGE_BYTES, Space, Spaces, weigh_revision

HISTORY_MAX = 1000  # Revisions per space.
HISTORY_WEIGHT_MAX = 1 << 20
# The limit across one owner's spaces. Quotas exclude the history, as clients cannot delete it.
OWNER_WEIGHT_MAX = 64 << 20
OWNER_WEIGHT_LEFT = 48 << 20  # Trim well below the limit, because each trim scans all spaces.


def keep_history(space: Space, newest: Revision, content_bytes: int) -> None:
    """Append a revision to the history and drop the oldest ones that exceed the limits."""
    space.history.append(newest)
    number = 1 + len(newest.changes) + len(newest.keys)
    space.history_weight += CHANGE_BYTES * number + content_bytes
    while len(space.history) > HISTORY_MAX or space.history_weight > HISTORY_WEIGHT_MAX:
        oldest = space.history.pop(0)
        space.compacted = oldest.number
        space.history_weight -= weigh_revision(oldest)


def bound_histories(spaces: Spaces, name: str) -> None:
    """Record a change to a space. If its owner is over the limit, drop idle spaces' histories.

    The watchers of an idle space have seen its latest revision, so they miss nothing.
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
