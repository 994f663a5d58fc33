"""Decide when to take a snapshot: less often for a large state, and staggered across members."""

from rlog.config import LogConfig
from rlog.storage.rows import Snapshot

STRETCH_BYTES = 64 << 20  # The period grows by one multiple for each such amount of state.
SMALL_PART = 4  # A small state is snapshotted after 1/4 of `snapshot_bytes` at the earliest.
WRITTEN_PART = 4  # A small state's snapshot adds at most 1/4 to the bytes written as entries.
STRETCH_MAX = 10  # Bounds the replay after a restart to ten periods.


def is_due(
    config: LogConfig,
    members: tuple[str, ...],
    newest: Snapshot,
    applied: int,
    written_bytes: int,
) -> bool:
    """Whether a snapshot is due, given the applied index and the bytes since the last one.

    Each member has its own offset in the period. If all members took snapshots at the same index,
    every commit would wait for a quorum of busy disks and CPUs.
    """
    earliest = newest.index + (config.snapshot_entries + 1) // 2
    period_bytes = _period_bytes(config, newest)
    if applied < earliest and written_bytes < period_bytes:
        return False
    rank = members.index(config.name) if config.name in members else 0
    stretch = min(STRETCH_MAX, max(1, newest.size // STRETCH_BYTES))
    if applied >= _next(newest.index, config.snapshot_entries * stretch, rank, len(members)):
        return True
    # Different periods make the members drift apart.
    share = 1 + rank / (2 * max(1, len(members)))
    return written_bytes >= period_bytes * stretch * share


def _period_bytes(config: LogConfig, newest: Snapshot) -> int:
    """Return the bytes of entries between two snapshots. The disk holds about ten times that."""
    longest = config.snapshot_bytes
    if not newest.index:  # The size of the state is unknown.
        return longest
    return min(longest, max(longest // SMALL_PART, WRITTEN_PART * newest.size))


def _next(index: int, period: int, rank: int, members: int) -> int:
    """Return the member's next snapshot index that is at least half a period after `index`."""
    ours = period * rank // max(1, members)
    earliest = index + (period + 1) // 2
    return earliest + (ours - earliest) % period
