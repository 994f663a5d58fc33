"""The leader: replication, commit, read barriers, check-quorum and leadership transfer."""

from dataclasses import replace
from functools import partial

from rlog.messages import (
    Appended,
    AppendEntries,
    Entry,
    InstallSnapshot,
    SnapshotReceived,
    TimeoutNow,
)
from rlog.raft.cluster_id import is_bootstrapped
from rlog.raft.election import MISSED_MAX
from rlog.raft.follower import RaftFollower
from rlog.raft.heartbeat_rounds import HeartbeatRounds
from rlog.raft.membership import bootstrap_command, configuration_command, noop_command
from rlog.raft.progress import Progress
from rlog.raft.read_index import ReadCallback
from rlog.raft.syncobj_adapter import Role
from rlog.snapshots.transfer import SnapshotSender
from rlog.storage.log_buffer import size_of
from rlog.storage.rows import MemberState


class RaftLeader(RaftFollower):
    """Adds the leader's side of replication."""

    _progress: dict[str, Progress]
    _rounds: HeartbeatRounds
    _sequence = 0  # The number of the current heartbeat round, which responses echo.
    _heartbeat_s = 0.0  # The time at which the next round is due.
    # The last AppendEntries built: its cache key, the message and the size of its entries.
    _cached_append: tuple[tuple[object, ...], AppendEntries, int] | None = None

    def _become_leader(self) -> None:
        self.leader = self.name
        self.role = Role.LEADER
        self._record_leader(self.name)
        self._progress = {}
        self._rounds = HeartbeatRounds(self.config.heartbeat_s / 2)
        self._heartbeat_s = self._clock_s()
        self._noop_index = self.storage.last + 1
        if self.is_recovering:
            # An elected member holds every committed entry, so its recovery is over.
            self.storage.set_member_state(MemberState(self.cluster_id))
        if is_bootstrapped(self.cluster_id) or self._bootstrap_ids:
            self._append(noop_command())
        else:
            self._append(bootstrap_command(self.cluster_id + self.config.proposed_id))
        self._apply_configuration()

    def _apply_configuration(self) -> None:
        """Also drop the progress of former members, which may return with an empty disk."""
        super()._apply_configuration()
        if self.role == Role.LEADER:
            known, last = self._progress, self.storage.last
            until_s = self._clock_s() + self._election_timeout_s
            self._progress = {n: known.get(n) or Progress(last, until_s) for n in self.peers}

    def _append(self, command: bytes) -> int:
        index = self.storage.last + 1
        self._append_entry(Entry(index, self.term, command))
        return index

    # Sending

    def _replicate(self) -> None:
        """Send each follower its missing entries, and a heartbeat if one is due."""
        now_s, last = self._clock_s(), self.storage.last
        if self._removals:
            self._finish_removals(now_s)
        is_heartbeat = now_s >= self._heartbeat_s
        if is_heartbeat:
            self._heartbeat_s = now_s + self.config.heartbeat_s
            self._sequence += 1
            self._rounds.begin(self._sequence, now_s)
        for name, progress in self._progress.items():
            if name not in self._connected:
                continue
            if progress.sending is None and progress.next <= self.storage.base_index:
                self._begin_snapshot(progress)
            if progress.sending is not None:
                self._send_chunks(name, progress, is_heartbeat)
            elif progress.is_probing:
                if is_heartbeat or progress.is_probe_due:
                    is_open = self._network.is_writable(name)
                    self._send_append(name, progress, self._end_for(name) if is_open else 0)
            elif is_heartbeat or progress.next <= last:
                self._stream(name, progress, is_heartbeat)

    def _finish_removals(self, now_s: float) -> None:
        """Stop replicating to removed members that hold their removal entry or have timed out.

        A removed member is never sent a snapshot.
        """
        for name, removal in tuple(self._removals.items()):
            progress = self._progress[name]
            is_far = progress.sending is not None or progress.next <= self.storage.base_index
            if is_far or removal.is_over(progress.match, now_s):
                progress.sending = None
                del self._removals[name]
                self._apply_configuration()

    def _end_for(self, name: str) -> int:
        """Return the last index to send to a member.

        A member that is being removed is still needed if the removal never commits, so it receives
        only committed entries.
        """
        return self.committed if name in self._removals else self.storage.last

    def _stream(self, name: str, progress: Progress, is_heartbeat: bool) -> None:
        end = self._end_for(name)
        while progress.next <= end and not progress.is_full and self._network.is_writable(name):
            self._send_append(name, progress, end)
            is_heartbeat = False
        if is_heartbeat:
            self._send_append(name, progress, 0)

    def _send_append(self, name: str, progress: Progress, end: int) -> None:
        """Send one message with the follower's next entries up to `end`. 0 sends no entries."""
        message, size = self._append_from(progress.next, end if progress.next <= end else 0)
        if progress.is_probing and progress.match:
            message = replace(message, held=progress.match)
        self._network.send(name, message)
        if message.entries or progress.is_probing:
            progress.sent(message.previous_index + len(message.entries), size)

    def _append_from(self, index: int, end: int) -> tuple[AppendEntries, int]:
        """Return the message with the entries from `index` up to `end`, and their size.

        The message is cached, because followers that keep up all receive the same one.
        """
        storage, term, committed = self.storage, self.term, self.committed
        basis = (index, end, term, self._sequence, committed, storage.last, storage.member_state)
        if self._cached_append is None or self._cached_append[0] != basis:
            previous_term = storage.term_at(index - 1)
            assert previous_term is not None
            entries = storage.range(index, end + 1, self.config.batch_bytes) if end else []
            message = AppendEntries(
                term,
                self._sequence,
                committed,
                index - 1,
                previous_term,
                tuple(entries),
                storage.last,
                self.cluster_id,
            )
            self._cached_append = (basis, message, sum(map(size_of, entries)))
        return self._cached_append[1:]

    def _begin_snapshot(self, progress: Progress) -> None:
        snapshot = self.storage.snapshot
        assert snapshot.index
        read = partial(self.storage.chunk, snapshot.index, self.storage.checksums)
        progress.probe(snapshot.index + 1)
        progress.sending = SnapshotSender(snapshot, read)

    def _send_chunks(self, name: str, progress: Progress, is_heartbeat: bool) -> None:
        sending, term, last = progress.sending, self.term, self.storage.last
        assert sending is not None
        messages: list[InstallSnapshot] = []
        # A match in an earlier term never led to a commit, so it is not reported.
        held = progress.match if progress.match >= self._noop_index else 0
        if is_heartbeat:
            sending.beat()
            messages.append(sending.heartbeat(term, self._sequence))
        if self._network.is_writable(name):
            messages += sending.chunks(term, self._sequence)
        for message in messages:
            # A recovery may have changed the cluster id since the snapshot was taken.
            ours = replace(message, last=last, cluster_id=self.cluster_id, held=held)
            self._network.send(name, ours)

    def _pin_snapshots(self) -> None:
        """Keep snapshots on disk while they are being sent, even if a newer one exists."""
        sent = [each.sending for each in self._progress.values() if each.sending is not None]
        self.storage.pinned = frozenset([sending.snapshot.index for sending in sent])

    def _needed_by_followers(self) -> tuple[int, ...]:
        """Return, for each connected follower, the index after which it still needs entries.

        For a follower that is receiving a snapshot, this is the snapshot's index. Without the
        entries after it, the follower would need another snapshot at once.
        """
        if self.role != Role.LEADER:
            return ()
        connected = (each for name, each in self._progress.items() if name in self._connected)
        return tuple(
            each.sending.snapshot.index if each.sending else each.match for each in connected
        )

    # Responses

    def _on_appended(self, name: str, response: Appended) -> None:
        progress = self._record_response(name, response)
        if progress is None:
            return
        if response.is_match:
            progress.matched(response.match, is_recovering=bool(response.until))
        elif progress.sending is None:
            if response.until and response.hint <= progress.match:
                progress.forget()
            progress.rejected(response.previous_index, response.hint)
        self._advance_commit()

    def _on_snapshot_received(self, name: str, response: SnapshotReceived) -> None:
        progress = self._record_response(name, response)
        if progress is None or progress.sending is None:
            return
        if progress.sending.snapshot.index == response.index:
            progress.sending.received(response.offset)

    def _record_response(self, name: str, response: Appended | SnapshotReceived) -> Progress | None:
        if self.role != Role.LEADER or name not in self._progress:
            return None
        progress = self._progress[name]
        until_s = self._lease_end_s(response)
        progress.responded(response.sequence, until_s, is_recovering=bool(response.until))
        if response.until > self.storage.last:
            self._append(noop_command())  # The recovering member needs to see this entry commit.
        return progress

    def _lease_end_s(self, response: Appended | SnapshotReceived) -> float:
        """Return the time until which a follower refuses to vote, less one heartbeat of margin."""
        lease_s = response.patience_ms / 1000 or self.config.election_timeout_s
        contact_s = self._rounds.contact_s(response.sequence, self._clock_s())
        return contact_s + lease_s - self.config.heartbeat_s

    # Quorum

    def _advance_commit(self) -> None:
        """Commit the entries that a quorum has on disk, and confirm waiting reads."""
        if self.committed < self.storage.last:
            index = self._quorum_index()
            # An entry of an older term can still be replaced even if a quorum holds it (Raft paper,
            # section 5.4.2).
            is_new = index > self.committed
            if is_new and self.storage.term_at(index) == self.term:
                self._commit(index)
                self._log_initial_voters()
        if self._reads.is_waiting and self._is_commit_known:
            rounds = {name: each.trusted.sequence for name, each in self._progress.items()}
            rounds[self.name] = self._sequence
            self._reads.confirm(self.configuration.agreed(rounds), self.committed)

    def _log_initial_voters(self) -> None:
        """Log the initial voters, since a member may lose its disk and get another list."""
        if not self.configuration.index and self._is_commit_known:
            self._append(configuration_command(self.configuration.voters))

    def _quorum_index(self) -> int:
        """Return the highest index that a quorum has on disk."""
        matches = {name: each.trusted.match for name, each in self._progress.items()}
        matches[self.name] = self.storage.durable
        return self.configuration.agreed(matches)

    @property
    def _is_commit_known(self) -> bool:
        """Whether an entry of the current term is committed, and with it all earlier entries."""
        return 0 < self._noop_index <= self.committed

    def _check_quorum(self) -> None:
        """Step down after this member's removal, or before a quorum can elect another leader."""
        if not self.is_voter and self.committed >= self.configuration.index:
            self.transfer_leadership()
            self._become_follower(self.term)
            self.is_removed = True
        elif not self.configuration.is_quorum(self._active_members()):
            self._become_follower(self.term)

    def _active_members(self) -> list[str]:
        """Return the members whose leader lease has not expired, including this member.

        A new leader gives each follower one election timeout to respond. That is safe because it
        serves no requests before a quorum has responded. A follower that has been disconnected for
        MISSED_MAX heartbeats is excluded, because it may have voted for another leader.
        """
        now_s, known = self._clock_s(), self._progress.items()
        gone_s = now_s - MISSED_MAX * self.config.heartbeat_s
        disconnected_s, is_new = self._disconnected_s, not self._is_commit_known
        waiting = [(name, each.trusted) for name, each in known if each.trusted.until_s >= now_s]
        alive = [name for name, trusted in waiting if trusted.sequence or is_new]
        return [self.name, *(name for name in alive if disconnected_s.get(name, now_s) > gone_s)]

    def read_barrier(self, callback: ReadCallback) -> None:
        """Arrange for `callback(True)` once a read is linearizable with all earlier operations."""
        if self.role != Role.LEADER:
            self._reads.fail(callback)
            return
        committed = self.committed if self._is_commit_known else None
        self._reads.add(self._sequence + 1, committed, callback)
        self._heartbeat_s = self._clock_s()

    # Leadership transfer

    def transfer_leadership(self, successor: str = "") -> bool:
        """Ask a caught-up voter, or only `successor`, to take over. Return False if none can."""
        if self.role != Role.LEADER:
            return False
        for name in self.configuration.voters:
            if name == self.name or name != (successor or name):
                continue
            if name in self._connected and self._progress[name].trusted.match == self.storage.last:
                self._network.send(name, TimeoutNow(self.term))
                return True
        return False
