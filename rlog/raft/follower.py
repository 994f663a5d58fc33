"""The follower: it appends entries, installs snapshots and acknowledges both once on disk."""

from dataclasses import replace

from rlog.messages import Appended, AppendEntries, InstallSnapshot, SnapshotReceived
from rlog.raft.base import configuration_of
from rlog.raft.cluster_id import is_bootstrapped
from rlog.raft.election import RaftElection
from rlog.raft.syncobj_adapter import Role
from rlog.snapshots.transfer import SnapshotReceiver
from rlog.storage.rows import MemberState


class RaftFollower(RaftElection):
    """Adds the follower's side of replication, including recovery after disk loss."""

    _receiver: SnapshotReceiver | None = None
    _last_chunk: tuple[str, InstallSnapshot]  # The sender and message of the latest snapshot chunk.
    _restored: bytes | None = None  # An installed snapshot that the reader has not received yet.

    leader_last = 0  # The leader's last index, as of its latest message.

    def _on_leader_message(self, name: str, message: AppendEntries | InstallSnapshot) -> None:
        """Accept the sender as the leader of the current term."""
        assert self.role != Role.LEADER, f"{name} leads term {self.term} too"
        self._renew_leader_lease()
        if self.role != Role.FOLLOWER or self.leader != name:
            self._become_follower(self.term, name)
            if self._receiver is not None and self._receiver.leader != name:
                # Only a new leader restarts a transfer; a slow chunk does not.
                self._abort_snapshot()
        self._pre_term = 0
        self.leader_last = message.last
        self.is_removed = False  # A leader soon stops sending to a member that really was removed.
        if self.is_recovering:
            self._set_recovery_target(name, message)

    def _renew_leader_lease(self) -> None:
        """Promise not to vote for an election timeout. A longer, earlier promise stays valid."""
        now_s = self._clock_s()
        left_s = self._leader_contact_s + self._leader_lease_s - now_s
        self._leader_contact_s = now_s
        timeout_s = self._election_timeout_s
        self._leader_lease_s = max(timeout_s, left_s)
        until_s = timeout_s + self.config.election_timeout_s * self._rng.random()
        self._election_deadline_s = now_s + max(until_s, self._leader_lease_s)

    def _set_recovery_target(self, name: str, message: AppendEntries | InstallSnapshot) -> None:
        """Durably record the entry that ends the recovery, before acknowledging anything.

        The target is the leader's next entry. If the leader commits it without this member, then no
        later leader was elected with a forgotten vote, and every forgotten acknowledgement precedes
        the target. An initial member that voted for this leader during bootstrap has forgotten
        nothing and needs no target.
        """
        term, member_state = self.term, self.storage.member_state
        # The longer id is more complete.
        cluster_id = max(member_state.cluster_id, message.cluster_id, key=len)
        is_bootstrap = not member_state.recovery_term and not is_bootstrapped(cluster_id)
        if is_bootstrap and self.voted_for == name:
            new_state = MemberState(cluster_id)
        elif member_state.recovery_term != term:
            new_state = MemberState(cluster_id, term, message.last + 1)
        else:
            return
        if new_state != member_state:
            self.storage.set_member_state(new_state)

    def _start_recovery(self, message: AppendEntries | InstallSnapshot) -> None:
        """Start recovering, because the disk lacks entries that this member has acknowledged."""
        if not self.is_recovering:
            new_state = MemberState(self.cluster_id, self.term, message.last + 1)
            self.storage.set_member_state(new_state)

    def _finish_recovery_if_done(self) -> None:
        """End the recovery once its target is committed in the term in which it was set."""
        member_state = self.storage.member_state
        is_reached = self.committed >= member_state.recovery_index
        if member_state.recovery_index and is_reached and member_state.recovery_term == self.term:
            self.storage.set_member_state(replace(member_state, recovery_term=0, recovery_index=0))

    @property
    def _recovery_index(self) -> int:
        """The index whose commit ends the recovery, or 0 if this member is not recovering."""
        return self.storage.member_state.recovery_index

    @property
    def _leader_lease_ms(self) -> int:
        return int(1000 * self._leader_lease_s)

    def _on_append(self, name: str, message: AppendEntries) -> None:
        self._on_leader_message(name, message)
        hint = self._find_conflict(message.previous_index, message.previous_term)
        if hint is not None:
            # The hint cannot be used here, because it may skip entries that match the leader's.
            lacking = min(message.previous_index, self.storage.last + 1)
            if lacking <= message.held:
                self._start_recovery(message)
            self._reject(name, message, hint)
            return
        self._append_missing(message)
        # Committed entries are in the log of every later leader.
        floor = max(self.committed, self.storage.base_index)
        verified = max(floor, message.previous_index + len(message.entries))
        # Local entries after `verified` may differ from the leader's.
        self._commit(min(message.committed, verified))
        self._finish_recovery_if_done()
        self._acknowledge(name, message, verified)

    def _find_conflict(self, index: int, term: int) -> int | None:
        """Return the index for the leader to try next, or None if the logs match at `index`."""
        storage = self.storage
        if index > storage.last:
            return storage.last + 1
        floor = max(self.committed, storage.base_index)
        ours = storage.term_at(index) if index > floor else term
        if ours == term:
            return None
        while index - 1 > floor and storage.term_at(index - 1) == ours:
            index -= 1  # Skip the whole conflicting term.
        return index

    def _append_missing(self, message: AppendEntries) -> None:
        """Append the missing entries. Truncate only at an entry whose term differs."""
        storage = self.storage
        for entry in message.entries:
            if entry.index <= max(self.committed, storage.base_index):
                continue  # A committed entry is identical in both logs.
            if entry.index <= storage.last:
                if storage.term_at(entry.index) == entry.term:
                    continue
                self._truncate(entry.index)
            self._append_entry(entry)

    def _reject(self, name: str, message: AppendEntries, hint: int) -> None:
        self._send_when_durable(
            name,
            Appended(
                term=self.term,
                sequence=message.sequence,
                hint=hint,
                previous_index=message.previous_index,
                until=self._recovery_index,
                patience_ms=self._leader_lease_ms,
            ),
        )

    def _acknowledge(self, name: str, message: AppendEntries, verified: int) -> None:
        """Acknowledge a match once it is on disk.

        A heartbeat is answered at once with the durable index, so that a slow disk does not make a
        live follower look dead.
        """
        storage = self.storage
        match = verified if message.entries else min(verified, storage.durable)
        response = self._make_ack(message, match)
        if match <= storage.durable:
            self._send_when_durable(name, response)
        else:
            self._pending.add_ack(storage.version, storage.taken_version, name, response)

    def _make_ack(self, message: AppendEntries | InstallSnapshot, match: int) -> Appended:
        return Appended(
            self.term,
            message.sequence,
            is_match=True,
            match=match,
            until=self._recovery_index,
            patience_ms=self._leader_lease_ms,
        )

    def _on_snapshot(self, name: str, message: InstallSnapshot) -> None:
        self._on_leader_message(name, message)
        is_verified = message.held <= self.committed
        if not is_verified and self.storage.term_at(message.held) != message.term:
            # The entry at that index is missing or comes from a former leader.
            self._start_recovery(message)
        if message.index <= self.committed:
            self._abort_snapshot()
            self._ack_obsolete_snapshot(name, message)
            return
        if self._receiver is None or not self._receiver.is_of(name, message):
            self._abort_snapshot()
            self._receiver = SnapshotReceiver(name, message)
        receiver, storage = self._receiver, self.storage
        number = receiver.accept(message)
        if number is not None and message.chunk:
            storage.spool(message.index, number, message.chunk)
        if number is not None:
            receiver.version = storage.version
            self._last_chunk = (name, message)
        # Acknowledge a chunk only once it is on disk, so the disk limits the leader's send rate.
        response = self._make_received(message, receiver.offset)
        self._pending.add(max(receiver.version, storage.term_version), name, response)

    def _abort_snapshot(self) -> None:
        if self._receiver is not None:
            self._receiver = None
            self.storage.forget_spooled()

    def _install_if_complete(self) -> None:
        """Install the incoming snapshot if all of its chunks are on disk."""
        receiver = self._receiver
        if receiver is None or not receiver.is_complete:
            return
        if self.storage.durable_version < receiver.version:
            return
        name, message = self._last_chunk
        # Entries overtook the snapshot during its last write.
        if message.index <= self.committed:
            self._abort_snapshot()
            self._ack_obsolete_snapshot(name, message)
            return
        whole = receiver.assemble()
        if whole is None:
            self._abort_snapshot()
            self._send_received(name, message, 0)
            return
        self._receiver = None
        snapshot, checksums = whole
        index = snapshot.index
        is_continued = self.storage.term_at(index) == snapshot.term
        self.storage.install(snapshot, checksums)
        self._membership.install(configuration_of(snapshot), index, is_continued=is_continued)
        if not is_continued:
            self._bootstrap_ids.clear()
        self._set_cluster_id(snapshot.cluster_id)
        self._apply_configuration()
        self.committed = self.applied = index
        self._restored, self._applied_bytes = self.storage.load_snapshot(), 0
        self._finish_recovery_if_done()
        self._pending.add(self.storage.version, name, self._make_ack(message, index))

    def _ack_obsolete_snapshot(self, name: str, message: InstallSnapshot) -> None:
        """Acknowledge a snapshot that the log already covers, once those entries are on disk."""
        if message.index <= self.storage.durable:
            self._send_when_durable(name, self._make_ack(message, message.index))
        else:
            self._send_received(name, message, message.offset + len(message.chunk))

    def _send_received(self, name: str, message: InstallSnapshot, offset: int) -> None:
        self._send_when_durable(name, self._make_received(message, offset))

    def _make_received(self, message: InstallSnapshot, offset: int) -> SnapshotReceived:
        term, until, patience_ms = self.term, self._recovery_index, self._leader_lease_ms
        return SnapshotReceived(term, message.sequence, message.index, offset, until, patience_ms)
