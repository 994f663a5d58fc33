"""Take a local snapshot: start the dump, wait for its entries to commit, and store it."""

from collections.abc import Callable
from dataclasses import dataclass

import structlog

from rlog.log import Capture
from rlog.raft.membership import Configuration
from rlog.snapshots.dump import Dump, Dumper
from rlog.storage.log_buffer import LogBuffer
from rlog.storage.rows import Snapshot

RETRY_S = 5.0  # The delay after a failure. The log only grows a little longer meanwhile.
UNKNOWN_BYTES = 1 << 40  # Larger than any state that is serialized inline.

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class _PendingSnapshot:
    """A dump in progress, and the index and term of the last entry that it includes."""

    index: int
    term: int
    dumping: Dump


class Snapshotter:
    """Manages the one snapshot in progress. A leader's may include uncommitted entries."""

    def __init__(
        self,
        storage: LogBuffer,
        dumper: Dumper,
        wake: Callable[[], None],
        clock_s: Callable[[], float],
    ) -> None:
        self._storage = storage
        self._dumper = dumper
        self._wake = wake
        self._clock_s = clock_s
        self._taken: _PendingSnapshot | None = None
        self._after_s = float("-inf")

    @property
    def can_begin(self) -> bool:
        """Whether a new snapshot may begin."""
        return self._taken is None and self._clock_s() >= self._after_s

    @property
    def is_in_progress(self) -> bool:
        """Whether a snapshot is in progress."""
        return self._taken is not None

    def begin(self, capture: Capture, applied: int, written_bytes: int) -> bool:
        """Start a snapshot. Return False if it would not be newer than the current one."""
        storage = self._storage
        index = max(capture.index, applied)
        term = storage.term_at(index)
        if index <= storage.snapshot.index or term is None:
            return False
        dumping = self._dumper.begin(capture.dump, self._estimate_size(written_bytes), self._wake)
        self._taken = _PendingSnapshot(index, term, dumping)
        return True

    def _estimate_size(self, written_bytes: int) -> int:
        """Estimate the size of the state after `written_bytes` of entries.

        Before the first snapshot the size is unknown, because a small entry can create a large
        state.
        """
        snapshot = self._storage.snapshot
        if not snapshot.index:
            return UNKNOWN_BYTES
        # Entries mostly modify a state instead of growing it. If they do grow it, it is still small
        # enough for one more inline dump: 16 MB take about 20 ms.
        return snapshot.size + written_bytes // 32

    def advance(
        self,
        committed: int,
        configuration_at: Callable[[int], Configuration],
        cluster_id: str = "",
    ) -> None:
        """Pass the dump to the storage once its metadata is known and its entries are committed."""
        taken, storage = self._taken, self._storage
        if taken is None:
            return
        if taken.dumping.failure:
            log.warning("snapshot failed; retrying", reason=taken.dumping.failure)
            self._after_s = self._clock_s() + RETRY_S
            self.abandon()
        elif storage.is_snapshotting:
            return
        elif taken.index <= storage.snapshot.index:
            self.abandon()  # This snapshot is on disk, or a leader's newer one has replaced it.
        elif storage.term_at(taken.index) != taken.term:
            self.abandon()  # Another leader has overwritten the entries.
        elif taken.index <= committed and (metadata := taken.dumping.metadata) is not None:
            known = configuration_at(taken.index)
            snapshot = Snapshot(
                index=taken.index,
                term=taken.term,
                configuration_index=known.index,
                voters=known.voters,
                size=metadata.size,
                crc=metadata.crc,
                learners=known.learners,
                cluster_id=cluster_id,
            )
            storage.put_snapshot(snapshot, metadata, taken.dumping)

    def abandon(self) -> None:
        """Abort the snapshot in progress, if any."""
        if self._taken is not None:
            self._storage.drop_snapshot()
            self._taken.dumping.close()
            self._taken = None
