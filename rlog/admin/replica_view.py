"""Read-only access to a running replica's status and contents."""

from collections.abc import Callable

from rlog.core.versions import OldestMember
from rlog.log import LogHealth
from rlog.messages import Entry
from rlog.raft.node import Raft
from rlog.storage.lmdb_store import Store
from rlog.storage.rows import Snapshot
from rlog.storage.writer import LogWriter
from rlog.transport import Transport


class MemberView:
    """The base class of `ReplicatedLog` that reports its role and health and copies its data."""

    _store: Store | None = None
    _raft: Raft
    _transport: Transport
    _is_broken = False
    _writer: LogWriter
    _reported_commit = 0

    trouble = ""  # Why the member is suspended although its process runs, or "".
    _left: LogHealth | None = None  # Its health when it was suspended.

    def __init__(self) -> None:
        # Called when the commit index advances, at most once per step.
        self.on_committed: Callable[[], None] = lambda: None
        # Called at the end of each step, to flush outgoing messages.
        self.on_turn: Callable[[], None] = lambda: None

    @property
    def is_open(self) -> bool:
        """Whether the member is active: started, and not stopped, broken or out of disk space."""
        return self._store is not None and not self._is_broken

    @property
    def term(self) -> int:
        """The highest term seen."""
        return self._raft.term if self.is_open else 0

    @property
    def role(self) -> str:
        """`leader`, `candidate` or `follower`; empty while closed."""
        return self._raft.role.name.lower() if self.is_open else ""

    @property
    def leader(self) -> str:
        """The leader's name, or "" if it is unknown."""
        return self._raft.leader if self.is_open else ""

    @property
    def raft(self) -> Raft | None:
        """The Raft node, or None while closed."""
        return self._raft if self.is_open else None

    @property
    def cluster_id(self) -> str:
        """The cluster's id, or "" if it is not known yet."""
        return self._raft.cluster_id if self.is_open else ""

    @property
    def applied(self) -> int:
        """The highest index that was delivered to the reader or handled by the log itself."""
        return self._raft.applied if self.is_open else 0

    @property
    def is_snapshotting(self) -> bool:
        """Whether this member is taking a snapshot."""
        return self.is_open and self._raft.snapshotter.is_in_progress

    @property
    def is_removed(self) -> bool:
        """Whether this member has learned that it was removed from the cluster."""
        return self.is_open and self._raft.is_removed

    @property
    def committed(self) -> int:
        """The highest index known to be committed."""
        return self._raft.committed if self.is_open else 0

    @property
    def held(self) -> tuple[int, int] | None:
        """The first retained index and the commit index, or None while closed."""
        if not self.is_open or (store := self._store) is None:
            return None
        return store.first, self.committed

    def _report_commit(self) -> None:
        if self.committed != self._reported_commit:
            self._reported_commit = self.committed
            self.on_committed()

    def connection_error(self, name: str) -> str:
        """Return why there is no connection to a member, or "" if there is one."""
        return self._transport.connection_error(name)

    def slowest(self) -> OldestMember:
        """Return the other member that supports the lowest log version."""
        return self._transport.incoming.slowest()

    def health(self) -> LogHealth | None:
        """Return the member's health, or its last health if it is suspended, or None if closed."""
        if not self.is_open or (store := self._store) is None:
            return self._left if self.trouble else None
        return LogHealth(
            last=store.last,
            snapshot_index=store.snapshot.index,
            snapshot_bytes=store.snapshot.size,
            fsync_ns=round(self._writer.took_s * 1e9),
            used_bytes=store.used_bytes,
            free_bytes=store.free_bytes,
        )

    def copy_snapshot(self, offset: int) -> tuple[Snapshot, bytes] | None:
        """Return the latest snapshot's metadata and its chunk at `offset`, or None while closed.

        Raises: CorruptLog.
        """
        if not self.is_open or (store := self._store) is None:
            return None
        return store.snapshot, store.load_part(offset)

    def copy_entries(self, first: int, last: int, bytes_max: int) -> list[Entry] | None:
        """Return at least one committed entry from `first` on, or None if `first` is unavailable.

        Raises: CorruptLog.
        """
        if not self.is_open or (store := self._store) is None:
            return None
        end = min(last, self.committed)
        if not store.first <= first <= end:
            return None
        return store.range(first, end + 1, bytes_max)
