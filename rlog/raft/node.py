"""The complete Raft member: message dispatch, timers, and delivery to the log's reader.

The class does no I/O and has no clock. Its owner calls `receive`, `tick` and `step`, and writes the
storage's jobs to disk in between. Daemons and the simulation run the same class.
"""

from collections.abc import Iterator

from protocol.errors import NotLeader, Overloaded, TooLarge
from rlog.log import Committed, LogReader
from rlog.messages import (
    Appended,
    AppendEntries,
    Entry,
    InstallSnapshot,
    RaftMessage,
    RequestVote,
    SnapshotReceived,
    TimeoutNow,
    Vote,
)
from rlog.raft.cluster_id import is_other
from rlog.raft.conf_change import RaftConfChange
from rlog.raft.election import MISSED_MAX
from rlog.raft.membership import PAYLOAD, kind_of, payload_command
from rlog.raft.read_index import ReadCallback
from rlog.raft.syncobj_adapter import Role
from rlog.snapshots.gc_freeze import gc_paused
from rlog.snapshots.policy import is_due
from rlog.snapshots.snapshotter import Snapshotter
from rlog.storage.log_buffer import WriteJob
from rlog.storage.rows import Snapshot

APPLY_BYTES = 256 << 10  # Entries applied per step. A master needs about 35 ms for this amount.
RETAINED_SNAPSHOTS = 8  # Entries are kept for slow followers at most this many snapshots back.


class Raft(RaftConfChange):
    """One member of a replicated log."""

    reader: LogReader
    snapshotter: Snapshotter
    _notified_term = 0  # The term for which the reader was notified of leadership, or 0.
    _notified_leader = ""
    is_transferring = False  # Appends are paused during a leadership transfer.
    _compact_all_to = 0  # Entries up to this index are dropped as soon as a snapshot covers them.
    _was_full = False  # The append window was full at the end of the last step.
    _snapshots: tuple[int, ...] = ()  # The indexes of this member's latest snapshots.

    # Incoming messages

    def receive(self, name: str, message: RaftMessage) -> None:
        """Handle a message from another member."""
        if isinstance(message, (RequestVote, AppendEntries, InstallSnapshot)):
            ours, theirs = self.storage.member_state.cluster_id, message.cluster_id
            if ours != theirs and is_other(ours, theirs):
                return  # The sender belongs to another cluster, even if its name is known.
        if isinstance(message, RequestVote):
            self._on_request_vote(name, message)
            return
        if message.term > self.term and not _is_pre_vote(message):
            self._become_follower(message.term)
        if isinstance(message, Vote):
            self._count_vote(message, name)
        elif message.term < self.term:
            self._on_stale(name, message)
        elif isinstance(message, Appended):
            self._on_appended(name, message)
        elif isinstance(message, AppendEntries):
            self._on_append(name, message)
        elif isinstance(message, InstallSnapshot):
            self._on_snapshot(name, message)
        elif isinstance(message, SnapshotReceived):
            self._on_snapshot_received(name, message)
        elif isinstance(message, TimeoutNow):
            self._on_timeout_now(name, message)

    def _on_stale(self, name: str, message: RaftMessage) -> None:
        """Send the current term to a stale leader. Drop every other stale message."""
        if isinstance(message, AppendEntries | InstallSnapshot):
            self._send_when_durable(name, Appended(self.term))

    def connected(self, name: str) -> None:
        """Record a new connection to `name`, and probe its log if this member leads."""
        super().connected(name)
        if self.role == Role.LEADER and name in self.peers:
            progress = self._progress[name]
            progress.probe(progress.next)
            progress.reconnected(self._clock_s() + MISSED_MAX * self.config.heartbeat_s)
            if progress.sending is not None:
                progress.sending.repeat()  # Chunks in flight were lost with the old connection.

    # Timers and steps

    def tick(self) -> None:
        """Check the quorum as leader; otherwise campaign if the election timer has expired."""
        if self.role == Role.LEADER:
            self._check_quorum()
        elif self._clock_s() > self._election_deadline_s:
            self.campaign()

    def step(self) -> None:
        """Do all pending work. The owner writes the storage's next job afterwards."""
        self.send_and_commit()
        self.update_reader()

    def send_and_commit(self) -> None:
        """Release the messages whose state is on disk, replicate, and advance the commit index."""
        if self._pending.is_waiting:
            self._release_pending()
        if self._receiver is not None:
            self._install_if_complete()
        if self.role == Role.LEADER:
            self._replicate()
            self._advance_commit()
            self._pin_snapshots()
        else:
            self.storage.pinned = frozenset()

    def update_reader(self) -> None:
        """Report leadership changes and committed entries to the reader, and take snapshots."""
        self._notify_follower()
        self.apply_committed()
        self._notify_leader()
        self._notify_window()
        self._snapshot_if_due()

    def is_steady_follower(self) -> bool:
        """Whether this member follows the same leader as before, so `update_reader` can wait."""
        return (
            self.role == Role.FOLLOWER
            and not self._notified_term
            and self._notified_leader == self.leader
            and self._restored is None
            and not self.snapshotter.is_in_progress
            and self._compact_all_to <= self.storage.snapshot.index
        )

    def _release_pending(self) -> None:
        """Send the messages whose state is on disk. Deliver this member's own vote locally."""
        for name, message in self._pending.release(self.storage.durable_version, self.term):
            if name == self.name:
                self.receive(name, message)
            else:
                self._network.send(name, message)

    @property
    def is_idle(self) -> bool:
        """Whether this member leads and a step would have nothing to send, commit or report."""
        if self.role != Role.LEADER or self._was_full:
            return False
        if self._reads.is_waiting or self._pending.is_waiting:
            return False
        last = self.storage.last
        for progress in self._progress.values():
            if not progress.has_been_sent(last):
                return False
        return not self.has_results

    @property
    def has_results(self) -> bool:
        """Whether committed entries or confirmed reads are waiting to be delivered."""
        return self.is_behind or self._reads.has_confirmed

    def on_written(self, job: WriteJob) -> Snapshot | None:
        """Record that a job is on disk. Return the snapshot that the job completed, if any."""
        snapshot = self.storage.done(job)
        if self.role == Role.LEADER:
            self._advance_commit()
        if snapshot is not None:
            # Large entries make snapshots more frequent, so the size of the retained log is
            # bounded.
            oldest = self._snapshots[0] if len(self._snapshots) == RETAINED_SNAPSHOTS else 0
            self._snapshots = (*self._snapshots, snapshot.index)[-RETAINED_SNAPSHOTS:]
            needed = min((snapshot.index, *self._needed_by_followers()))
            in_front = min(self.config.keep_entries, snapshot.index - oldest)
            kept = max(needed, self._snapshots[0]) - in_front
            self.storage.compact(max(0, kept, min(self._compact_all_to, snapshot.index)))
        return snapshot

    def compact_all(self) -> int:
        """Request a snapshot of the applied state, and drop every entry that it covers.

        Returns: the index of the last entry that will be dropped.
        """
        self._compact_all_to = self.applied
        if self.storage.snapshot.index >= self._compact_all_to:
            self.storage.compact(self._compact_all_to)
        return self._compact_all_to

    def take_read_results(self) -> list[tuple[ReadCallback, bool]]:
        """Return the read callbacks that are due, each with its result."""
        return self._reads.take_read_results()

    # Appending

    @property
    def is_leading(self) -> bool:
        """Whether this member leads and has notified its reader."""
        is_notified = self._notified_term == self.term
        return is_notified and self.role == Role.LEADER

    @property
    def window_free(self) -> int:
        """The number of appends that fit in the window. The leader's own disk also limits it."""
        if not self.is_leading or self.is_transferring:
            return 0
        settled = min(self.committed, self.storage.durable)
        return max(0, self.config.window_max - (self.storage.last - settled))

    def append(self, payload: bytes) -> int:
        """Append a payload and return its index. Raises: NotLeader, Overloaded, TooLarge."""
        if self.window_free == 0:
            if not self.is_leading:
                raise NotLeader(self.leader)
            raise Overloaded(f"{self.config.window_max} payloads are in flight")
        if len(payload) > self.config.payload_bytes_max:
            raise TooLarge(f"a payload of {len(payload)} bytes exceeds the limit for one entry")
        return self._append(payload_command(payload))

    # The reader

    def restore(self) -> None:
        """Restore the reader from the latest snapshot. Raises: CorruptLog, the reader's errors."""
        snapshot = self.storage.snapshot
        with gc_paused(snapshot.size):
            self.reader.restore(self.storage.load_snapshot(), snapshot.index)

    def _notify_follower(self) -> None:
        """Report lost leadership before the reader receives another leader's entries."""
        if not self.is_leading:
            leader = "" if self.role == Role.LEADER else self.leader
            if self._notified_term or leader != self._notified_leader:
                self._notified_term, self._notified_leader = 0, leader
                self.reader.follow(leader)
        if self._restored is not None:
            content, self._restored = self._restored, None
            with gc_paused(len(content)):
                self.reader.restore(content, self.applied)

    @property
    def is_behind(self) -> bool:
        """Whether some committed entries have not been applied yet."""
        return self.applied < self.committed

    def apply_committed(self) -> None:
        """Give the reader committed entries, at most APPLY_BYTES so that Raft stays responsive."""
        if self.is_behind:
            first, end = self.applied + 1, self.committed + 1
            entries = self.storage.range(first, end, APPLY_BYTES)
            self.applied = entries[-1].index
            self._applied_bytes += sum([len(entry.command) for entry in entries])
            payloads = _payloads_of(entries)
            if payloads:
                self.reader.committed(payloads)
        self._reads.apply(self.applied)

    def _notify_leader(self) -> None:
        """Notify the reader of leadership once it has received all entries of earlier leaders."""
        if self.role != Role.LEADER or self.is_leading or not self._is_commit_known:
            return
        if self.applied < self._noop_index:
            return
        self._notified_term, self._notified_leader = self.term, ""
        self.reader.lead(self.term)

    def _notify_window(self) -> None:
        """Wake the reader when a full append window has room again.

        If the leader's disk is the slowest, every entry may already be committed, so no commit
        would wake the reader.
        """
        has_room = self.window_free > 0
        if self._was_full and has_room:
            self.reader.committed(())
        self._was_full = not has_room and self.is_leading

    def _snapshot_if_due(self) -> None:
        """Start a snapshot if one is due, and advance the one in progress."""
        storage, index, members = self.storage, self.applied, self.configuration.members
        is_now = is_due(self.config, members, storage.snapshot, index, self._applied_bytes)
        is_asked = storage.snapshot.index < self._compact_all_to
        if (is_now or is_asked) and self.snapshotter.can_begin:
            capture = self.reader.snapshot()
            if capture is not None and self.snapshotter.begin(capture, index, self._applied_bytes):
                self._applied_bytes = 0
        if self.snapshotter.is_in_progress:
            cluster_id = storage.member_state.cluster_id
            self.snapshotter.advance(self.applied, self._membership.at, cluster_id)

    def replay(self) -> tuple[bytes | None, int, Iterator[Committed]]:
        """Return the latest snapshot, its index, and the applied payloads after it."""
        index = self.storage.snapshot.index
        return self.storage.load_snapshot(), index, self._payloads(index + 1)

    def _payloads(self, index: int) -> Iterator[Committed]:
        while index <= self.applied:
            entries = self.storage.range(index, self.applied + 1)
            yield from _payloads_of(entries)
            index = entries[-1].index + 1


def _is_pre_vote(message: RaftMessage) -> bool:
    """Whether the message is a granted pre-vote, whose term has not begun yet."""
    return isinstance(message, Vote) and message.is_pre_vote and message.is_granted


def _payloads_of(entries: list[Entry]) -> list[Committed]:
    return [
        Committed(entry.index, entry.term, entry.command[1:])
        for entry in entries
        if kind_of(entry.command) == PAYLOAD
    ]
