"""Handle operator requests about the log: status, membership, copying and compaction."""

from collections.abc import Callable
from dataclasses import astuple
from typing import Protocol, TypeAlias

from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Malformed, NotLeader, QuorateError, TimedOut
from protocol.messages.link import Leader
from protocol.messages.operator import (
    AddMaster,
    CompactLog,
    Diagnose,
    Done,
    Failed,
    ListMasters,
    LogCompacted,
    Masters,
    MasterView,
    OperatorMessage,
    PromoteMaster,
    ReadEntries,
    ReadSnapshot,
    RemoveMaster,
    TransferLeadership,
)
from protocol.parsing.addresses import parse_address
from protocol.transport.connection import Peer
from rlog.admin.compact_online import CompactionResult
from rlog.admin.log_tail import Caller
from rlog.admin.membership import MembershipManager, Outcome
from rlog.apply.replies import reason_of
from rlog.log import LogHealth
from rlog.raft.conf_change import ChangeRefused
from rlog.replicated_log import ReplicatedLog

MemberChange: TypeAlias = AddMaster | PromoteMaster | RemoveMaster | TransferLeadership
LogRequest: TypeAlias = (
    ListMasters | ReadSnapshot | ReadEntries | CompactLog | Diagnose | MemberChange
)

VERBS = {  # The operation names of `rlog.admin.membership.MembershipManager`.
    AddMaster: "add",
    PromoteMaster: "promote",
    RemoveMaster: "remove",
    TransferLeadership: "transfer",
}

Send: TypeAlias = Callable[[OperatorMessage], None]


class Copier(Protocol):
    """The interface of `rlog.admin.log_stream.LogCopier`."""

    def answer(self, request: ReadSnapshot | ReadEntries, caller: Caller, send: Send) -> None: ...

    def forget(self, caller: Caller) -> None: ...

    def compact(self, done: Callable[[CompactionResult | QuorateError], None]) -> None: ...


class ChangeMembers(Protocol):
    """The signature of `rlog.admin.membership.MembershipManager.begin`."""

    def __call__(self, verb: str, name: str, done: Callable[[Outcome], None]) -> None: ...


class LogRequestHandler:
    """Dispatch operator requests about a log, independently of its state machine."""

    def __init__(
        self,
        list_members: Callable[[], tuple[MasterView, ...]],
        change_members: ChangeMembers,
        copier: Copier,
    ) -> None:
        self._list_members = list_members
        self._change_members = change_members
        self._copier = copier
        # Returns the response to `Diagnose`, given its call number. The daemon replaces it.
        self.diagnose: Callable[[int], OperatorMessage] = lambda call: Failed(
            call, "UNSUPPORTED", "this member does not check itself"
        )

    def answer(self, request: LogRequest, caller: Caller, send: Send) -> None:
        """Handle a request. The response may wait for a commit or a compaction."""
        match request:
            case ListMasters():
                send(Masters(request.call, self._list_members(), has_access_control=True))
            case Diagnose():
                send(self.diagnose(request.call))
            case ReadSnapshot() | ReadEntries():
                self._copier.answer(request, caller, send)
            case CompactLog():
                self._compact(request, send)
            case _:
                self._change(request, send)

    def forget(self, caller: Caller) -> None:
        """Drop the pending requests of a closed connection."""
        self._copier.forget(caller)

    def _compact(self, request: CompactLog, send: Send) -> None:
        def answer(outcome: CompactionResult | QuorateError) -> None:
            if isinstance(outcome, QuorateError):
                send(failed(request.call, outcome))
            else:
                send(LogCompacted(request.call, *astuple(outcome)))

        self._copier.compact(answer)

    def _change(self, request: MemberChange, send: Send) -> None:
        def answer(outcome: Outcome) -> None:
            send(_answer_to(request.call, outcome))

        try:
            parse_address(request.address)
        except ValueError as error:
            send(Failed(request.call, "REFUSED", str(error)))
        else:
            is_plan = isinstance(request, RemoveMaster) and request.plan
            verb = "check removal" if is_plan else VERBS[type(request)]
            self._change_members(verb, request.address, answer)


class LogOperatorReceiver:
    """Receive operator connections on a standalone log, which serves only log requests."""

    def __init__(self, handler: LogRequestHandler) -> None:
        self._handler = handler

    def connected(self, peer: Peer) -> None:
        return

    def disconnected(self, peer: Peer, reason: str) -> None:
        self._handler.forget(peer)

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        raise Malformed("an operator must not send leader announcements")

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Handle one request. Raises: Malformed."""

        def send(answer: OperatorMessage) -> None:
            peer.send(encode_operator_message(answer))

        request = decode_operator_message(payload)
        if isinstance(request, LogRequest):
            self._handler.answer(request, peer, send)
        else:
            text = "this is a standalone log: it has no agents, frameworks or tasks"
            send(Failed(request.call, "NO_CLUSTER", text))


def list_members(
    log: ReplicatedLog, membership: MembershipManager, version: str
) -> tuple[MasterView, ...]:
    """Return the members as this one sees them, starting with itself."""
    health = log.health() or LogHealth(0, 0, 0, 0, 0, 0)
    known = log.configuration
    members = dict.fromkeys(known.voters, "voter") | dict.fromkeys(known.learners, "learner")
    lags = {view.name: view.lag for view in membership.view()}
    own = MasterView(
        address=log.name,
        role=log.role,
        term=log.term,
        committed=log.committed,
        applied=log.applied,
        is_reachable=True,
        version=version,
        last=health.last,
        snapshot_index=health.snapshot_index,
        snapshot_bytes=health.snapshot_bytes,
        fsync_ns=health.fsync_ns,
        used_bytes=health.used_bytes,
        free_bytes=health.free_bytes,
        member="removed" if log.is_removed else members.pop(log.name, ""),
        cluster_id=log.cluster_id,
        trouble=log.trouble,
    )
    others = [
        MasterView(
            address=name,
            role="leader" if name == log.leader else "",
            is_reachable=name in log.reachable,
            member=member,
            lag=lags.get(name, 0),
            trouble=log.connection_error(name),
        )
        for name, member in members.items()
        if name != log.name
    ]
    return (own, *others)


def _answer_to(call: int, outcome: Outcome) -> Done | Failed:
    match outcome:
        case None:
            return Done(call)
        case ChangeRefused():
            return Failed(call, outcome.reason, str(outcome))
        case TimedOut():
            return Failed(call, "TIMED_OUT", str(outcome))
        case _:
            return failed(call, outcome)


def failed(call: int, error: QuorateError) -> Failed:
    """Convert an error into an operator response."""
    leader = error.leader if isinstance(error, NotLeader) else ""
    return Failed(call, *reason_of(error), leader)
