"""Known mistakes, put back one at a time: does the simulation notice?"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from protocol.errors import NotLeader
from rlog import fast_codec
from rlog.admin import restore
from rlog.admin.backup import Header
from rlog.messages import (
    Appended,
    AppendEntries,
    InstallSnapshot,
    RaftMessage,
    RequestVote,
    SnapshotReceived,
    Vote,
)
from rlog.raft.base import RaftBase, configuration_of
from rlog.raft.conf_change import RaftConfChange
from rlog.raft.election import RaftElection
from rlog.raft.follower import RaftFollower
from rlog.raft.leader import RaftLeader
from rlog.raft.membership import Configuration, Membership
from rlog.raft.node import Raft
from rlog.raft.pending_messages import PendingMessages
from rlog.raft.progress import Progress
from rlog.raft.read_index import ReadIndexQueue
from rlog.raft.syncobj_adapter import Role
from rlog.storage.integrity import quarantine
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import LogBuffer
from rlog.storage.wal import WalRecord, WriteAheadLog
from tests.simulation.raft.faults import defects
from tests.simulation.raft.plan import Theme


@dataclass(frozen=True, slots=True)
class Mutant:
    """A mistake, and the attribute of a class, or of a module, that it replaces."""

    mistake: str
    owner: object
    name: str
    replacement: Any
    theme: Theme  # under which it is looked for
    seed: int  # from which on; mutant_search.py finds others when the code has changed
    also: tuple[tuple[object, str, Any], ...] = ()  # what else it takes


def _release_at_once(
    self: PendingMessages, durable: int, term: int
) -> list[tuple[str, RaftMessage]]:
    released = [(name, message) for _, name, message in self._messages]
    self._messages = []
    return released


def _forget_vote(self: LogBuffer, term: int, vote: str) -> None:
    self.term, self.vote = term, ""
    self.version += 1
    self.term_version = self.version


def _grant_anybody(self: Any, node: Any, request: Any) -> bool:
    return bool(request.term >= self.term and self._is_up_to_date(request))


def _take_all(self: Any, message: AppendEntries) -> None:
    for entry in message.entries:
        if entry.index > max(self.committed, self.storage.base_index):
            if entry.index <= self.storage.last:
                self._truncate(entry.index)
            self._append_entry(entry)


def _commit_tail(original: Callable[..., None]) -> Callable[..., None]:
    def on_append(self: Any, node: Any, message: AppendEntries) -> None:
        original(self, node, message)
        if self._find_conflict(message.previous_index, message.previous_term) is None:
            self._commit(min(message.committed, self.storage.last))

    return on_append


def _commit_old(original: Callable[..., None]) -> Callable[..., None]:
    def advance(self: Any) -> None:
        original(self)
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.name] = self.storage.durable
        self._commit(self.configuration.agreed(matches))

    return advance


def _prove_at_once(original: Callable[..., None]) -> Callable[..., None]:
    def prove(self: ReadIndexQueue, sequence: int, committed: int) -> None:
        original(self, 1 << 60, committed)

    return prove


def _accept_stale(original: Callable[..., None]) -> Callable[..., None]:
    def receive(self: Any, node: Any, message: RaftMessage) -> None:
        if isinstance(message, Appended) and message.term < self.term:
            message = replace(message, term=self.term)
        original(self, node, message)

    return receive


def _install(original: Callable[..., None]) -> Callable[..., None]:
    def on_snapshot(self: Any, node: Any, message: InstallSnapshot) -> None:
        if message.index <= self.committed and message.is_last and not message.offset:
            self._restored = message.chunk
            self.applied = message.index
        original(self, node, message)

    return on_snapshot


def _no_majority(self: Configuration, names: Any) -> bool:
    return len(set(names)) >= max(1, len(self.voters) // 2)


def _agreed_too_early(self: Configuration, values: dict[str, int]) -> int:
    reached = sorted((values.get(name, 0) for name in self.voters), reverse=True)
    return reached[max(0, self.majority - 2)]


def _forget(self: Any) -> None:
    """Recall the snapshot's configuration and none of the log's."""
    snapshot = self.storage.snapshot
    if snapshot.index:
        self._membership.install(configuration_of(snapshot), snapshot.index, is_continued=False)
    self._apply_configuration()


def _match_rejection(self: Progress, previous: int, hint: int) -> None:
    if previous > self.match:
        self.match = max(self.match, hint)


def _known_at_once(self: Any) -> bool:
    return True


def _count_learners(self: Configuration, values: dict[str, int]) -> int:
    reached = sorted((values.get(name, 0) for name in self.members), reverse=True)
    return reached[self.majority - 1]


def _ask_everybody(
    self: Any, term: int, *, is_pre_vote: bool = False, is_forced: bool = False
) -> None:
    last = self.storage.last
    request = RequestVote(term, is_pre_vote, is_forced, last, self.storage.term_at(last))
    for name in self.peers:
        self._send_when_durable(name, request)


def _elect_by_learners(self: Any, vote: Vote, voter: str) -> None:
    is_asked = vote.term == (self._pre_term if vote.is_pre_vote else self.term)
    if not vote.is_granted or not is_asked or self.role == Role.LEADER:
        return
    if not vote.is_pre_vote and self.role != Role.CANDIDATE:
        return
    self._votes |= {voter}
    if len(self._votes) >= self.configuration.majority:
        if vote.is_pre_vote:
            self._become_candidate(is_forced=False)
        else:
            self._become_leader()


def _elect_by_part(original: Callable[..., bool]) -> Callable[..., bool]:
    def is_won_with(self: Any, vote: Vote, voter: str) -> bool:
        return original(self, vote, voter) or self.configuration.is_quorum(self._votes)

    return is_won_with


def _never(self: Any) -> bool:
    return False


def _do_nothing(self: Any, *arguments: Any) -> None:
    return


def _count_always(original: Callable[..., None]) -> Callable[..., None]:
    def matched(self: Progress, index: int, *, is_recovering: bool) -> None:
        original(self, index, is_recovering=False)

    return matched


def _trust_at_last(original: Callable[..., None]) -> Callable[..., None]:
    def mistrust(self: Any, node: Any, message: Any) -> None:
        original(self, node, replace(message, last=max(0, message.last - 1)))

    return mistrust


def _promote_at_once(self: Any, name: str) -> int:
    known = self._changeable_configuration()
    if name not in known.learners:
        return int(known.index)
    rest = tuple(n for n in known.learners if n != name)
    return int(self._change((*known.voters, name), rest))


def _change_while_changing(self: Any) -> Configuration:
    if self.role != Role.LEADER:
        raise NotLeader(self.leader)
    known: Configuration = self.configuration
    return known


def _keep_voters(self: Membership, index: int) -> None:
    return


def _original(owner: type, name: str) -> Callable[..., Any]:
    found: Callable[..., Any] = getattr(owner, name)
    return found


def _sure_of_chunks(self: Any, message: InstallSnapshot, offset: int) -> SnapshotReceived:
    return SnapshotReceived(self.term, message.sequence, message.index, offset)


def _note_everything(original: Callable[..., bool]) -> Callable[..., bool]:
    def add(self: WriteAheadLog, transaction: int, note: WalRecord) -> bool:
        original(self, transaction, note)
        return True

    return add


def _forget_notes(self: WriteAheadLog, transaction: int) -> WalRecord:
    return WalRecord()


def _name_no_cluster(header: Header, voters: tuple[str, ...]) -> str:
    del header, voters
    return ""


def _wait_as_ever(self: Any, answer: Any) -> float:
    lease_s: float = self._election_timeout_s
    return float(self._clock_s()) + lease_s


def _leave_out(original: Callable[[RaftMessage], bytes]) -> Callable[[RaftMessage], bytes]:
    def encode(message: RaftMessage) -> bytes:
        if isinstance(message, Appended):
            message = replace(message, patience_ms=0)
        return original(message)

    return encode


def mutants() -> list[Mutant]:
    """Return all; the tests in tests/unit/rlog/raft notice each too."""
    ours = [*_mutants_of_memory(), *_mutants_of_the_members(), *_mutants_of_the_log()]
    return [*ours, *_mutants_of_the_disk(), *_defects_of_the_library()]


def _mutants_of_the_disk() -> list[Mutant]:
    """Return those that rely on something that was written and not synced."""
    theme, everything = Theme.POWER, _note_everything(_original(WriteAheadLog, "add"))
    return [
        Mutant("notes are forgotten", WriteAheadLog, "resume", _forget_notes, theme, 0),
        Mutant("what has no room is taken for noted", WriteAheadLog, "add", everything, theme, 0),
    ]


def _mutants_of_memory() -> list[Mutant]:
    mistrust, theme = "_set_recovery_target", Theme.MEMORY
    matched = _count_always(_original(Progress, "matched"))
    trusting = _trust_at_last(_original(RaftFollower, mistrust))
    before = "what was committed before proves leadership"
    sure = "chunks are received as if nothing was forgotten"
    forgetless = property(_never)
    part = _elect_by_part(_original(RaftElection, "_is_won_with"))
    untold = (
        RaftFollower,
        "_start_recovery",
        _do_nothing,
    )  # its leader would notice most of the time
    return [
        Mutant("a member without memory votes", RaftBase, "is_recovering", forgetless, theme, 2),
        Mutant("what is filled counts at once", RaftFollower, mistrust, _do_nothing, theme, 2),
        Mutant("acknowledgements without memory count", Progress, "matched", matched, theme, 2),
        Mutant(before, RaftFollower, mistrust, trusting, theme, 29),
        Mutant(sure, RaftFollower, "_make_received", _sure_of_chunks, theme, 2),
        Mutant(
            "who set its file aside counts at once",
            quarantine,
            "RECOVERY_PENDING",
            0,
            Theme.DAMAGE,
            282,
        ),
        Mutant("a restored log joins its origin", restore, "id_of", _name_no_cluster, theme, 17),
        Mutant(
            "a part of a backup founds its cluster", RaftElection, "_is_won_with", part, theme, 5
        ),
        Mutant(
            "who is restored again counts at once",
            restore,
            "RECOVERY_PENDING",
            0,
            theme,
            71,
            (untold,),
        ),
    ]


def _mutants_of_the_members() -> list[Mutant]:
    theme = Theme.MEMBERS
    everybody = (RaftElection, "_request_votes", _ask_everybody)
    settled, agreed = "_changeable_configuration", "agreed"
    overlap = _change_while_changing
    return [
        Mutant(
            "acknowledgements of learners count", Configuration, agreed, _count_learners, theme, 179
        ),
        Mutant(
            "a learner votes",
            RaftElection,
            "_count_vote",
            _elect_by_learners,
            Theme.VOTES,
            52,
            (everybody,),
        ),
        Mutant(
            "a learner that lags is promoted",
            RaftConfChange,
            "promote",
            _promote_at_once,
            Theme.ANSWERS,
            26,
        ),
        Mutant("changes overlap", RaftConfChange, settled, overlap, theme, 0),
        Mutant("truncation keeps voters", Membership, "truncate", _keep_voters, theme, 0),
        Mutant("a restart forgets voters", RaftBase, "_load_membership", _forget, theme, 3),
    ]


def _mutants_of_the_log() -> list[Mutant]:
    received, votes = "receive", Theme.VOTES
    advance, on_append = (
        _original(RaftLeader, "_advance_commit"),
        _original(RaftFollower, "_on_append"),
    )
    on_snapshot, prove = (
        _original(RaftFollower, "_on_snapshot"),
        _original(ReadIndexQueue, "confirm"),
    )
    stale, tail = _accept_stale(_original(Raft, received)), _commit_tail(on_append)
    at_once, old = property(_known_at_once), _install(on_snapshot)
    up_to_date, agreed = "_is_up_to_date", "agreed"
    encode, short = "encode_message", _leave_out(fast_codec.encode_message)
    return [
        Mutant("half of the voters elect", Configuration, "is_quorum", _no_majority, votes, 0),
        Mutant("less than a majority commits", Configuration, agreed, _agreed_too_early, votes, 4),
        Mutant("a rejection counts as a match", Progress, "rejected", _match_rejection, votes, 0),
        Mutant("a new leader reads at once", RaftLeader, "_is_commit_known", at_once, votes, 6),
        Mutant(
            "an unverified tail is committed", RaftFollower, "_on_append", tail, Theme.CLOCKS, 14
        ),
        Mutant(
            "votes for a shorter log",
            RaftElection,
            up_to_date,
            lambda self, request: True,
            votes,
            1,
        ),
        Mutant("an old snapshot is installed", RaftFollower, "_on_snapshot", old, Theme.MIXED, 19),
        Mutant(
            "messages leave before the fsync",
            PendingMessages,
            "release",
            _release_at_once,
            votes,
            0,
        ),
        Mutant("several votes in one term", RaftElection, "_grant_vote", _grant_anybody, votes, 1),
        Mutant(
            "matching entries are taken back", RaftFollower, "_append_missing", _take_all, votes, 0
        ),
        Mutant(
            "reads without proof", ReadIndexQueue, "confirm", _prove_at_once(prove), Theme.MEMORY, 2
        ),
        Mutant("the vote is not remembered", LogBuffer, "set_term", _forget_vote, votes, 23),
        Mutant(
            "old terms are committed", RaftLeader, "_advance_commit", _commit_old(advance), votes, 1
        ),
        Mutant(
            "a leader is more patient than its followers",
            RaftLeader,
            "_lease_end_s",
            _wait_as_ever,
            Theme.PATIENCE,
            0,
        ),
        Mutant("answers of an old term count", Raft, received, stale, Theme.ANSWERS, 13),
        Mutant("the codec leaves a field out", fast_codec, encode, short, Theme.PATIENCE, 2),
    ]


def _defects_of_the_library() -> list[Mutant]:
    """Return those of tests/unit/rlog/pysyncobj_defects that are not among the others."""
    votes, disks = Theme.VOTES, Theme.DISKS
    unloaded, in_place = defects.acknowledge_unloaded, defects.compact_in_place(Store.write)
    stand, all_answer = defects.stand_at_once, defects.believe_all_answer
    each, apply = defects.back_off_for_each, "apply_committed"
    again, short = defects.apply_again(_original(Raft, apply)), defects.cut_short(LogBuffer.range)
    return [
        Mutant(
            "votes count, not voters", RaftElection, "_is_won_with", defects.count_votes, votes, 14
        ),
        Mutant("no pre-vote", RaftElection, "campaign", stand, Theme.RETURNS, 1),
        Mutant("no check of the quorum", RaftLeader, "_active_members", all_answer, Theme.MIXED, 0),
        Mutant("a spoiled snapshot counts", RaftFollower, "_send_received", unloaded, disks, 8),
        Mutant("each rejection moves the next try", Progress, "rejected", each, Theme.MIXED, 0),
        Mutant("compaction empties the journal first", Store, "write", in_place, disks, 7),
        Mutant("an answer that fails is applied again", Raft, apply, again, Theme.MIXED, 0),
        Mutant("a big entry is cut short", LogBuffer, "range", short, Theme.MIXED, 0),
    ]
