"""How a leader makes its log everybody's: sending, counting what is on disk, proving it leads."""

from dataclasses import replace
from functools import partial

from pysyncobj.node import Node

from rlog.messages import (
    Appended,
    AppendEntries,
    Entry,
    InstallSnapshot,
    SnapshotReceived,
    TimeoutNow,
)
from rlog.raft.base import Role
from rlog.raft.cluster_id import is_founded
from rlog.raft.election import MISSED_MAX
from rlog.raft.follower import Follower
from rlog.raft.heartbeat_rounds import Rounds
from rlog.raft.membership import configuration_command, founding_command, noop_command
from rlog.raft.progress import Progress
from rlog.raft.read_index import Then
from rlog.snapshots.transfer import SnapshotSending
from rlog.storage.log_buffer import size_of
from rlog.storage.rows import Standing


class _SyncObj(Follower):
    """A member that can lead."""

    _progress: dict[str, Progress]
    _rounds: Rounds
    _sequence = 0  # of the heartbeat round, in answers
    _heartbeat_s = 0.0  # when the next round is due
    # What the last follower was sent: what it rests on, the message, and what its entries weigh.
    _shared: tuple[tuple[object, ...], AppendEntries, int] | None = None

    def __onBecomeLeader(self) -> None:  # noqa: N802  # base's name
        self.__raftLeader = Node(self.name)
        self.__setState(Role.LEADER)
        self._note_leader(self.name)
        self._progress = {}
        self._rounds = Rounds(self.config.heartbeat_s / 2)
        self._heartbeat_s = self._clock_s()
        self.__noopIDx = self.journal.last + 1
        if self.is_amnesiac:
            # Who was elected holds everything, whatever it had forgotten before.
            self.journal.set_standing(Standing(self.cluster_id))
        if is_founded(self.cluster_id) or self._foundings:
            self._append(noop_command())
        else:
            self._append(founding_command(self.cluster_id + self.config.proposed_id))
        self._use_configuration()

    def _use_configuration(self) -> None:
        """Forget what was known of former members: one that is added again may have lost all."""
        super()._use_configuration()
        if self.__raftState == Role.LEADER:
            known, last = self._progress, self.journal.last
            until_s = self._clock_s() + self._election_timeout_s
            self._progress = {n: known.get(n) or Progress(last, until_s) for n in self.peers}

    def _append(self, command: bytes) -> int:
        index = self.journal.last + 1
        self._add(Entry(index, self.__raftCurrentTerm, command))
        return index

    # Sending

    def _replicate(self) -> None:
        """Send every follower what it lacks, and a heartbeat when that is due."""
        now_s, last = self._clock_s(), self.journal.last
        if self._departures:
            self._see_off(now_s)
        is_heartbeat = now_s >= self._heartbeat_s
        if is_heartbeat:
            self._heartbeat_s = now_s + self.config.heartbeat_s
            self._sequence += 1
            self._rounds.begin(self._sequence, now_s)
        for name, progress in self._progress.items():
            if name not in self._linked:
                continue
            if progress.sending is None and progress.next <= self.journal.base_index:
                self._begin_snapshot(progress)
            if progress.sending is not None:
                self._send_chunks(name, progress, is_heartbeat)
            elif progress.is_probing:
                if is_heartbeat or progress.is_probe_due:
                    is_open = self._network.is_writable(name)
                    self._send_append(name, progress, self._end_for(name) if is_open else 0)
            elif is_heartbeat or progress.next <= last:
                self._stream(name, progress, is_heartbeat)

    def _see_off(self, now_s: float) -> None:
        """Let removed members go that know it, or that time or a snapshot would have to teach."""
        for name, departure in tuple(self._departures.items()):
            progress = self._progress[name]
            is_far = progress.sending is not None or progress.next <= self.journal.base_index
            if is_far or departure.is_over(progress.match, now_s):
                progress.sending = None
                del self._departures[name]
                self._use_configuration()

    def _end_for(self, name: str) -> int:
        """Return up to where a member is sent the log.

        One that was removed is still needed if that should not come to be committed, so it must
        not hear of it before.
        """
        return self.__raftCommitIndex if name in self._departures else self.journal.last

    def _stream(self, name: str, progress: Progress, is_heartbeat: bool) -> None:
        end = self._end_for(name)
        while progress.next <= end and not progress.is_full and self._network.is_writable(name):
            self._send_append(name, progress, end)
            is_heartbeat = False
        if is_heartbeat:
            self._send_append(name, progress, 0)

    def _send_append(self, name: str, progress: Progress, end: int) -> None:
        """Send what a follower lacks up to `end`, as much as one message holds; 0: nothing."""
        message, size = self._append_from(progress.next, end if progress.next <= end else 0)
        if progress.is_probing and progress.match:
            message = replace(message, held=progress.match)
        self._network.send(name, message)
        if message.entries or progress.is_probing:
            progress.sent(message.previous_index + len(message.entries), size)

    def _append_from(self, index: int, end: int) -> tuple[AppendEntries, int]:
        """Return the message with the entries from `index` up to `end`, and what they weigh.

        Followers that keep up are sent the very same, one after the other.
        """
        journal, term, committed = self.journal, self.__raftCurrentTerm, self.__raftCommitIndex
        basis = (index, end, term, self._sequence, committed, journal.last, journal.standing)
        if self._shared is None or self._shared[0] != basis:
            previous_term = journal.term_at(index - 1)
            assert previous_term is not None
            entries = journal.range(index, end + 1, self.config.batch_bytes) if end else []
            message = AppendEntries(
                term,
                self._sequence,
                committed,
                index - 1,
                previous_term,
                tuple(entries),
                journal.last,
                self.cluster_id,
            )
            self._shared = (basis, message, sum(map(size_of, entries)))
        return self._shared[1:]

    def _begin_snapshot(self, progress: Progress) -> None:
        snapshot = self.journal.snapshot
        assert snapshot.index
        read = partial(self.journal.chunk, snapshot.index, self.journal.checksums)
        progress.probe(snapshot.index + 1)
        progress.sending = SnapshotSending(snapshot, read)

    def _send_chunks(self, name: str, progress: Progress, is_heartbeat: bool) -> None:
        sending, term, last = progress.sending, self.__raftCurrentTerm, self.journal.last
        assert sending is not None
        messages: list[InstallSnapshot] = []
        # We commit nothing by what a member holds of former terms alone.
        held = progress.match if progress.match >= (self.__noopIDx or 0) else 0
        if is_heartbeat:
            sending.beat()
            messages.append(sending.heartbeat(term, self._sequence))
        if self._network.is_writable(name):
            messages += sending.chunks(term, self._sequence)
        for message in messages:
            # The cluster may have been recovered since the snapshot was taken.
            ours = replace(message, last=last, cluster_id=self.cluster_id, held=held)
            self._network.send(name, ours)

    def _pin_snapshots(self) -> None:
        """Keep on disk what is being sent, though a newer snapshot takes its place."""
        sent = [each.sending for each in self._progress.values() if each.sending is not None]
        self.journal.pinned = frozenset([sending.snapshot.index for sending in sent])

    def _needed_by_followers(self) -> tuple[int, ...]:
        """Return up to where those hold everything that hear us now, and are behind perhaps.

        One that is sent a snapshot needs what follows it, or would need another one after it.
        """
        if self.__raftState != Role.LEADER:
            return ()
        heard = (each for name, each in self._progress.items() if name in self._linked)
        return tuple(each.sending.snapshot.index if each.sending else each.match for each in heard)

    # Answers

    def _on_appended(self, name: str, answer: Appended) -> None:
        progress = self._answering(name, answer)
        if progress is None:
            return
        if answer.is_match:
            progress.matched(answer.match, is_amnesiac=bool(answer.until))
        elif progress.sending is None:
            if answer.until and answer.hint <= progress.match:
                progress.forget()
            progress.rejected(answer.previous_index, answer.hint)
        self._advance()

    def _on_snapshot_received(self, name: str, answer: SnapshotReceived) -> None:
        progress = self._answering(name, answer)
        if progress is None or progress.sending is None:
            return
        if progress.sending.snapshot.index == answer.index:
            progress.sending.received(answer.offset)

    def _answering(self, name: str, answer: Appended | SnapshotReceived) -> Progress | None:
        if self.__raftState != Role.LEADER or name not in self._progress:
            return None
        progress = self._progress[name]
        until_s = self._end_of_patience(answer)
        progress.answered(answer.sequence, until_s, is_amnesiac=bool(answer.until))
        if answer.until > self.journal.last:
            self._append(noop_command())  # for this member to see it committed
        return progress

    def _end_of_patience(self, answer: Appended | SnapshotReceived) -> float:
        """Return until when a follower elects nobody else; it may have heard us a beat earlier."""
        patience_s = answer.patience_ms / 1000 or self.config.election_timeout_s
        heard_s = self._rounds.heard_s(answer.sequence, self._clock_s())
        return heard_s + patience_s - self.config.heartbeat_s

    # What a majority holds

    def _advance(self) -> None:
        """Commit what a majority has on disk, if it is of this term; prove reads."""
        if self.__raftCommitIndex < self.journal.last:
            index = self._agreed()
            # An entry of an older term may still be replaced, however many hold it (Raft, 5.4.2).
            is_new = index > self.__raftCommitIndex
            if is_new and self.journal.term_at(index) == self.__raftCurrentTerm:
                self._commit(index)
                self._write_members_down()
        if self._reads.is_waiting and self._is_commit_known:
            rounds = {name: each.trusted.sequence for name, each in self._progress.items()}
            rounds[self.name] = self._sequence
            self._reads.prove(self.configuration.agreed(rounds), self.__raftCommitIndex)

    def _write_members_down(self) -> None:
        """Let the log say who founded it: a member may lose its disk and be told of others then."""
        if not self.configuration.index and self._is_commit_known:
            self._append(configuration_command(self.configuration.voters))

    def _agreed(self) -> int:
        """Return up to where a majority has our log on disk."""
        matches = {name: each.trusted.match for name, each in self._progress.items()}
        matches[self.name] = self.journal.durable
        return self.configuration.agreed(matches)

    @property
    def _is_commit_known(self) -> bool:
        """Whether an entry of our own term is committed, and with it all before."""
        return self.__noopIDx is not None and self.__raftCommitIndex >= self.__noopIDx

    def _check_quorum(self) -> None:
        """Stop leading before a majority can have elected another, by what it has told us."""
        if not self.is_voter and self.__raftCommitIndex >= self.configuration.index:
            self.hand_over()
            self._become_follower(self.__raftCurrentTerm)
            self.is_removed = True
        elif not self.configuration.is_quorum(self._answering_now()):
            self._become_follower(self.__raftCurrentTerm)

    def _answering_now(self) -> list[str]:
        """Return the members that count and still wait for us, each with a patience of its own.

        Who has just been elected believes in all, as patiently as we are ourselves: it says nothing
        to anybody before a majority has answered. Those whose links ended hear us no more, and by
        now all of them may have elected another.
        """
        now_s, known = self._clock_s(), self._progress.items()
        gone_s = now_s - MISSED_MAX * self.config.heartbeat_s
        lost_s, is_new = self._lost_s, not self._is_commit_known
        waiting = [(name, each.trusted) for name, each in known if each.trusted.until_s >= now_s]
        alive = [name for name, trusted in waiting if trusted.sequence or is_new]
        return [self.name, *(name for name in alive if lost_s.get(name, now_s) > gone_s)]

    def read_barrier(self, then: Then) -> None:
        """Let `then(True)` be called when a read is linearizable with all before this call."""
        if self.__raftState != Role.LEADER:
            self._reads.refuse(then)
            return
        committed = self.__raftCommitIndex if self._is_commit_known else None
        self._reads.ask(self._sequence + 1, committed, then)
        self._heartbeat_s = self._clock_s()

    # Orderly stop

    def hand_over(self, successor: str = "") -> bool:
        """Ask a voter with the whole log to take over, or only this one; False: not now."""
        if self.__raftState != Role.LEADER:
            return False
        for name in self.configuration.voters:
            if name == self.name or name != (successor or name):
                continue
            if name in self._linked and self._progress[name].trusted.match == self.journal.last:
                self._network.send(name, TimeoutNow(self.__raftCurrentTerm))
                return True
        return False


Leader = _SyncObj
