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
from rlog.raft.base import Member, Role, configuration_of
from rlog.raft.conf_change import Changer
from rlog.raft.election import Elector
from rlog.raft.follower import Follower
from rlog.raft.leader import Leader
from rlog.raft.membership import Configuration, Membership
from rlog.raft.node import Raft
from rlog.raft.pending_messages import Held
from rlog.raft.progress import Progress
from rlog.raft.read_index import Reads
from rlog.storage.integrity import quarantine
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import Journal
from rlog.storage.wal import Margins, Note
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
    seed: int  # from which on; hunt.py finds others when the code has changed
    also: tuple[tuple[object, str, Any], ...] = ()  # what else it takes


def _release_at_once(self: Held, durable: int, term: int) -> list[tuple[str, RaftMessage]]:
    released = [(name, message) for _, name, message in self._messages]
    self._messages = []
    return released


def _forget_vote(self: Journal, term: int, vote: str) -> None:
    self.term, self.vote = term, ""
    self.version += 1
    self.term_version = self.version


def _grant_anybody(self: Any, node: Any, request: Any) -> bool:
    return bool(request.term >= self.term and self._is_up_to_date(request))


def _take_all(self: Any, message: AppendEntries) -> None:
    for entry in message.entries:
        if entry.index > max(self.committed, self.journal.base_index):
            if entry.index <= self.journal.last:
                self._truncate(entry.index)
            self._add(entry)


def _commit_tail(original: Callable[..., None]) -> Callable[..., None]:
    def on_append(self: Any, node: Any, message: AppendEntries) -> None:
        original(self, node, message)
        if self._find_conflict(message.previous_index, message.previous_term) is None:
            self._commit(min(message.committed, self.journal.last))

    return on_append


def _commit_old(original: Callable[..., None]) -> Callable[..., None]:
    def advance(self: Any) -> None:
        original(self)
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.name] = self.journal.durable
        self._commit(self.configuration.agreed(matches))

    return advance


def _prove_at_once(original: Callable[..., None]) -> Callable[..., None]:
    def prove(self: Reads, sequence: int, committed: int) -> None:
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
            self._SyncObj__raftLastApplied = message.index
        original(self, node, message)

    return on_snapshot


def _no_majority(self: Configuration, names: Any) -> bool:
    return len(set(names)) >= max(1, len(self.voters) // 2)


def _agreed_too_early(self: Configuration, values: dict[str, int]) -> int:
    reached = sorted((values.get(name, 0) for name in self.voters), reverse=True)
    return reached[max(0, self.majority - 2)]


def _forget(self: Any) -> None:
    """Recall the snapshot's configuration and none of the log's."""
    snapshot = self.journal.snapshot
    if snapshot.index:
        self._membership.install(configuration_of(snapshot), snapshot.index, is_continued=False)
    self._use_configuration()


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
    last = self.journal.last
    request = RequestVote(term, is_pre_vote, is_forced, last, self.journal.term_at(last))
    for name in self.peers:
        self._hold(name, request)


def _elect_by_learners(self: Any, vote: Vote, voter: str) -> None:
    is_asked = vote.term == (self._pre_term if vote.is_pre_vote else self.term)
    if not vote.is_granted or not is_asked or self.role == Role.LEADER:
        return
    if not vote.is_pre_vote and self.role != Role.CANDIDATE:
        return
    self._votes |= {voter}
    if len(self._votes) >= self.configuration.majority:
        if vote.is_pre_vote:
            self._stand(is_forced=False)
        else:
            self._SyncObj__onBecomeLeader()


def _elect_by_part(original: Callable[..., bool]) -> Callable[..., bool]:
    def is_won_with(self: Any, vote: Vote, voter: str) -> bool:
        return original(self, vote, voter) or self.configuration.is_quorum(self._votes)

    return is_won_with


def _never(self: Any) -> bool:
    return False


def _do_nothing(self: Any, *arguments: Any) -> None:
    return


def _count_always(original: Callable[..., None]) -> Callable[..., None]:
    def matched(self: Progress, index: int, *, is_amnesiac: bool) -> None:
        original(self, index, is_amnesiac=False)

    return matched


def _trust_at_last(original: Callable[..., None]) -> Callable[..., None]:
    def mistrust(self: Any, node: Any, message: Any) -> None:
        original(self, node, replace(message, last=max(0, message.last - 1)))

    return mistrust


def _promote_at_once(self: Any, name: str) -> int:
    known = self._settled()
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
    def add(self: Margins, transaction: int, note: Note) -> bool:
        original(self, transaction, note)
        return True

    return add


def _forget_notes(self: Margins, transaction: int) -> Note:
    return Note()


def _name_no_cluster(header: Header, voters: tuple[str, ...]) -> str:
    del header, voters
    return ""


def _wait_as_ever(self: Any, answer: Any) -> float:
    patience_s: float = self._election_timeout_s
    return float(self._clock_s()) + patience_s


def _leave_out(original: Callable[[RaftMessage], bytes]) -> Callable[[RaftMessage], bytes]:
    def encode(message: RaftMessage) -> bytes:
        if isinstance(message, Appended):
            message = replace(message, patience_ms=0)
        return original(message)

    return encode


def mutants() -> list[Mutant]:
    """Return all; tests/unit/rlog/test_raft*.py notice each too."""
    ours = [*_mutants_of_memory(), *_mutants_of_the_members(), *_mutants_of_the_log()]
    return [*ours, *_mutants_of_the_disk(), *_defects_of_the_library()]


def _mutants_of_the_disk() -> list[Mutant]:
    """Return those that rely on something that was written and not synced."""
    theme, everything = Theme.POWER, _note_everything(_original(Margins, "add"))
    return [
        Mutant("notes are forgotten", Margins, "resume", _forget_notes, theme, 0),
        Mutant("what has no room is taken for noted", Margins, "add", everything, theme, 0),
    ]


def _mutants_of_memory() -> list[Mutant]:
    mistrust, theme = "_mistrust_ourselves", Theme.MEMORY
    matched = _count_always(_original(Progress, "matched"))
    trusting = _trust_at_last(_original(Follower, mistrust))
    before = "what was committed before proves leadership"
    sure = "chunks are received as if nothing was forgotten"
    forgetless = property(_never)
    part = _elect_by_part(_original(Elector, "_is_won_with"))
    untold = (Follower, "_notice_loss", _do_nothing)  # its leader would notice most of the time
    return [
        Mutant("a member without memory votes", Member, "is_amnesiac", forgetless, theme, 2),
        Mutant("what is filled counts at once", Follower, mistrust, _do_nothing, theme, 2),
        Mutant("acknowledgements without memory count", Progress, "matched", matched, theme, 2),
        Mutant(before, Follower, mistrust, trusting, theme, 29),
        Mutant(sure, Follower, "_received_of", _sure_of_chunks, theme, 2),
        Mutant("who set its file aside counts at once", quarantine, "UNSEEN", 0, Theme.DAMAGE, 282),
        Mutant("a restored log joins its origin", restore, "id_of", _name_no_cluster, theme, 17),
        Mutant("a part of a backup founds its cluster", Elector, "_is_won_with", part, theme, 5),
        Mutant("who is restored again counts at once", restore, "UNSEEN", 0, theme, 71, (untold,)),
    ]


def _mutants_of_the_members() -> list[Mutant]:
    theme = Theme.MEMBERS
    everybody = (Elector, "_request_votes", _ask_everybody)
    settled, agreed = "_settled", "agreed"
    overlap = _change_while_changing
    return [
        Mutant(
            "acknowledgements of learners count", Configuration, agreed, _count_learners, theme, 179
        ),
        Mutant(
            "a learner votes", Elector, "_count", _elect_by_learners, Theme.VOTES, 52, (everybody,)
        ),
        Mutant(
            "a learner that lags is promoted",
            Changer,
            "promote",
            _promote_at_once,
            Theme.ANSWERS,
            26,
        ),
        Mutant("changes overlap", Changer, settled, overlap, theme, 0),
        Mutant("truncation keeps voters", Membership, "truncate", _keep_voters, theme, 0),
        Mutant("a restart forgets voters", Member, "_recall_membership", _forget, theme, 3),
    ]


def _mutants_of_the_log() -> list[Mutant]:
    received, votes = "receive", Theme.VOTES
    advance, on_append = _original(Leader, "_advance"), _original(Follower, "_on_append")
    on_snapshot, prove = _original(Follower, "_on_snapshot"), _original(Reads, "prove")
    stale, tail = _accept_stale(_original(Raft, received)), _commit_tail(on_append)
    at_once, old = property(_known_at_once), _install(on_snapshot)
    up_to_date, agreed = "_is_up_to_date", "agreed"
    encode, short = "encode_message", _leave_out(fast_codec.encode_message)
    return [
        Mutant("half of the voters elect", Configuration, "is_quorum", _no_majority, votes, 0),
        Mutant("less than a majority commits", Configuration, agreed, _agreed_too_early, votes, 4),
        Mutant("a rejection counts as a match", Progress, "rejected", _match_rejection, votes, 0),
        Mutant("a new leader reads at once", Leader, "_is_commit_known", at_once, votes, 6),
        Mutant("an unverified tail is committed", Follower, "_on_append", tail, Theme.CLOCKS, 14),
        Mutant(
            "votes for a shorter log", Elector, up_to_date, lambda self, request: True, votes, 1
        ),
        Mutant("an old snapshot is installed", Follower, "_on_snapshot", old, Theme.MIXED, 19),
        Mutant("messages leave before the fsync", Held, "release", _release_at_once, votes, 0),
        Mutant("several votes in one term", Elector, "_grant", _grant_anybody, votes, 1),
        Mutant("matching entries are taken back", Follower, "_take", _take_all, votes, 0),
        Mutant("reads without proof", Reads, "prove", _prove_at_once(prove), Theme.MEMORY, 2),
        Mutant("the vote is not remembered", Journal, "set_term", _forget_vote, votes, 23),
        Mutant("old terms are committed", Leader, "_advance", _commit_old(advance), votes, 1),
        Mutant(
            "a leader is more patient than its followers",
            Leader,
            "_end_of_patience",
            _wait_as_ever,
            Theme.PATIENCE,
            0,
        ),
        Mutant("answers of an old term count", Raft, received, stale, Theme.ANSWERS, 13),
        Mutant("the codec leaves a field out", fast_codec, encode, short, Theme.PATIENCE, 2),
    ]


def _defects_of_the_library() -> list[Mutant]:
    """Return those of tests/unit/rlog/stock that are not among the others."""
    votes, disks = Theme.VOTES, Theme.DISKS
    unloaded, in_place = defects.acknowledge_unloaded, defects.compact_in_place(Store.write)
    stand, all_answer = defects.stand_at_once, defects.believe_all_answer
    each, apply = defects.back_off_for_each, "_SyncObj__applyLogEntries"
    again, short = defects.apply_again(_original(Raft, apply)), defects.cut_short(Journal.range)
    return [
        Mutant("votes count, not voters", Elector, "_is_won_with", defects.count_votes, votes, 14),
        Mutant("no pre-vote", Elector, "campaign", stand, Theme.RETURNS, 1),
        Mutant("no check of the quorum", Leader, "_answering_now", all_answer, Theme.MIXED, 0),
        Mutant("a spoiled snapshot counts", Follower, "_tell_received", unloaded, disks, 8),
        Mutant("each rejection moves the next try", Progress, "rejected", each, Theme.MIXED, 0),
        Mutant("compaction empties the journal first", Store, "write", in_place, disks, 7),
        Mutant("an answer that fails is applied again", Raft, apply, again, Theme.MIXED, 0),
        Mutant("a big entry is cut short", Journal, "range", short, Theme.MIXED, 0),
    ]
