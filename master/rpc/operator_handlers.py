"""Handles operator requests: linearizable or local reads of the state, and changes."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Protocol, TypeAlias

from master.core import idempotency
from master.core.acl.operator_changes import plan_authorized
from master.core.acl.records import FilePrincipals
from master.core.acl.requirements import Asking, authorize
from master.core.acl.rights import rights_of
from master.core.agents.drain_safety import need_of
from master.core.decision_builder import OperatorReply
from master.core.machine import Command
from master.core.state import State
from master.core.views.visible import show_findings
from master.metrics_hooks import MasterHooks
from master.rpc.operator_commands import command_of
from master.rpc.operator_lists import Recipient, list_visible, send_page
from master.rpc.operator_log import GuardedLogRequests
from master.rpc.sessions import Connection
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Malformed, QuorateError
from protocol.messages.link import Leader
from protocol.messages.operator import (
    AskMember,
    ChangeOnce,
    Done,
    Explain,
    Explanation,
    Failed,
    Finding,
    GuardView,
    OperatorMessage,
    ReadHistory,
    ReadPlacement,
    RemoveUser,
    SetSecret,
    ShowGuard,
    ShowNeed,
    ToldByMember,
)
from protocol.model.ids import AgentId
from protocol.model.operator_calls import AccessList, Change, ReadRequest, SecretChange
from protocol.support.decision import Refused
from rlog.admin.handlers import LogRequest, LogRequestHandler, failed
from rlog.apply.replies import Outcome, Submit, reason_of

ENVELOPE_BYTES = 1024  # Space for the envelope of a response: the master's name and a few numbers.


PlanningRead: TypeAlias = ReadHistory | ReadPlacement


class StateReader(Protocol):
    """The signature of `rlog.apply.loop.ApplyLoop.query`."""

    def __call__(
        self,
        view: Callable[[State], Sequence[Any]],
        done: Callable[[Sequence[Any] | QuorateError], None],
    ) -> None: ...


@dataclass(frozen=True, slots=True)
class AsOf:
    """The master that served a local read, with the index and time of its last applied entry."""

    master: str
    index: int
    stamp_ns: int


@dataclass(frozen=True, slots=True)
class QueryHandlers:
    """Callbacks for the queries that need more than the state."""

    explain: Callable[[State, Explain], Sequence[Finding]]
    plan: Callable[[State, Command], Outcome]  # Dry run of a command.
    guard: Callable[[State], GuardView]
    local_read: StateReader  # Reads this master's local state, which may be stale.
    as_of: Callable[[], AsOf]
    now_ns: Callable[[], int]  # The wall clock. The log's time does not advance while it is idle.
    excludes: frozenset[str] = frozenset()  # Resources that do not count towards shares.
    file: FilePrincipals | None = None  # None disables authorization.
    on_user_removed: Callable[[str], None] = lambda principal: None
    # Answers an authorized request for the task history or the placement.
    planning: Callable[[PlanningRead, Callable[[OperatorMessage], None]], None] | None = None
    applied: Callable[[], State] = State  # The state against which those are authorized.
    secret_command: Callable[[SecretChange, Connection], Command] = field(kw_only=True)


class OperatorReceiver:
    """Handles requests from operator tools. Each response carries its request's call number."""

    def __init__(
        self,
        submit: Submit[Command],
        query: StateReader,
        log_admin: LogRequestHandler | GuardedLogRequests,
        answers: QueryHandlers,
        hooks: MasterHooks,
    ) -> None:
        self._submit = submit
        self._query = query
        self._log_admin = log_admin
        self._answers = answers
        self._hooks = hooks
        self._routes: dict[type, Callable[[Connection, Any], None]] = {}

    def route(self, requests: Iterable[type], handle: Callable[[Connection, Any], None]) -> None:
        """Pass further kinds of request to `handle`, which must authorize them."""
        self._routes |= dict.fromkeys(requests, handle)

    def connected(self, peer: Connection) -> None:
        return

    def disconnected(self, peer: Connection, reason: str) -> None:
        self._log_admin.forget(peer)

    def leader_changed(self, peer: Connection, leader: Leader) -> None:
        raise Malformed("unexpected leader announcement from an operator")

    def received(self, peer: Connection, payload: bytes, epoch: int) -> None:
        """Handle one request. Raises: Malformed."""
        request = decode_operator_message(payload)
        self._hooks.received(type(request).__name__)
        match request:
            case _ if isinstance(request, ReadRequest | AccessList):
                self._show(peer, peer.principal, request, self._query)
            case AskMember():
                self._show_local(peer, request)
            case _ if isinstance(request, Change):
                self._change(peer, request)
            case ChangeOnce():
                self._change(peer, _change_in(request), request.token)
            case _ if isinstance(request, LogRequest):
                self._log_admin.answer(request, peer, partial(_send, peer))
            case ReadHistory() | ReadPlacement():
                self._read_for_planning(peer, request)
            case _ if type(request) in self._routes:
                self._routes[type(request)](peer, request)
            case _:
                raise Malformed(f"unexpected {type(request).__name__} from an operator")

    def _read_for_planning(self, peer: Connection, request: PlanningRead) -> None:
        answers = self._answers
        if refused := authorize(Asking(answers.applied(), peer.principal, answers.file), request):
            _send(peer, _failed(request.call, refused))
        elif answers.planning is None:
            _send(peer, Failed(request.call, "NO_HISTORY", "this master keeps no task history"))
        else:
            answers.planning(request, partial(_send, peer))

    def _show_local(self, peer: Connection, request: AskMember) -> None:
        """Serve a read from this master's applied state and rules. Raises: Malformed."""
        question = decode_operator_message(request.question)
        if not isinstance(question, ReadRequest | AccessList):
            raise Malformed(f"{type(question).__name__} must be sent to the leader")
        envelope = _Envelope(peer, request.call, self._answers.as_of)
        self._show(envelope, peer.principal, question, self._answers.local_read)

    def _show(
        self, peer: Recipient, principal: str, request: ReadRequest | AccessList, query: StateReader
    ) -> None:
        """Authorize and serve a read from one and the same state."""

        def read(state: State) -> Sequence[Any]:
            asking = Asking(state, principal, self._answers.file)
            refused = authorize(asking, request)
            return (refused,) if refused else self._view(asking, request)

        def answer(views: Sequence[Any] | QuorateError) -> None:
            if isinstance(views, QuorateError):
                _send(peer, _failed(request.call, views))
            elif views and isinstance(views[0], Refused):
                _send(peer, _failed(request.call, views[0]))
            elif isinstance(request, Explain):
                _send(peer, Explanation(request.call, tuple(views)))
            elif isinstance(request, ShowGuard):
                _send(peer, replace(views[0], call=request.call))
            elif isinstance(request, ShowNeed):
                _send(peer, Done(request.call, views[0]))
            else:
                send_page(peer, request, views)

        query(read, answer)

    def _view(self, asking: Asking, request: ReadRequest | AccessList) -> Sequence[Any]:
        state, answers = asking.state, self._answers
        match request:
            case Explain():
                rights = rights_of(state.access, asking.principal, asking.file)
                return show_findings(state, rights, request, answers.explain(state, request))
            case ShowGuard():
                return (answers.guard(state),)
            case ShowNeed():
                span = (request.start_ns, request.end_ns)
                return (need_of(state, map(AgentId, request.agents), span),)
            case _:
                return list_visible(asking, request, answers.excludes, answers.now_ns())

    def _change(self, peer: Connection, request: Change, token: str = "") -> None:
        def answer(outcome: Outcome) -> None:
            if isinstance(outcome, (Refused, QuorateError)):
                _send(peer, _failed(request.call, outcome))
                return
            if isinstance(request, RemoveUser):
                self._answers.on_user_removed(request.name)
            text = outcome.text if isinstance(outcome, OperatorReply) else ""
            _send(peer, Done(request.call, text))

        def plan(state: State) -> Sequence[Any]:
            asking = Asking(state, peer.principal, self._answers.file)
            return (plan_authorized(asking, request, lambda: self._answers.plan(state, command)),)

        def answer_plan(outcomes: Sequence[Any] | QuorateError) -> None:
            answer(outcomes if isinstance(outcomes, QuorateError) else outcomes[0])

        if isinstance(request, SecretChange):
            command = self._answers.secret_command(request, peer)
        else:
            command = command_of(request, peer)
        if isinstance(request, SetSecret):  # The core and the audit trail never see the value.
            request = replace(request, value=b"")
        if getattr(request, "plan", False):
            self._query(plan, answer_plan)
        else:
            by = peer.principal or peer.name
            self._submit(idempotency.ChangeOnce(token, command, by, request), answer)


class _Envelope:
    """Wraps a response with the master's name and log position."""

    def __init__(self, peer: Connection, call: int, as_of: Callable[[], AsOf]) -> None:
        self._peer = peer
        self._call = call
        self._as_of = as_of

    @property
    def payload_bytes_max(self) -> int:
        return self._peer.payload_bytes_max - ENVELOPE_BYTES

    def send(self, payload: bytes, epoch: int = 0) -> None:
        as_of = self._as_of()
        wrapped = ToldByMember(self._call, payload, as_of.master, as_of.index, as_of.stamp_ns)
        self._peer.send(encode_operator_message(wrapped), epoch)


def _change_in(request: ChangeOnce) -> Change:
    """Decode the change inside a request that has an idempotency token. Raises: Malformed."""
    change = decode_operator_message(request.change)
    if not isinstance(change, Change):
        raise Malformed(f"{type(change).__name__} cannot have an idempotency token")
    return replace(change, call=request.call)


def _failed(call: int, outcome: Refused | QuorateError) -> Failed:
    if isinstance(outcome, Refused):
        return Failed(call, *reason_of(outcome))
    return failed(call, outcome)


def _send(peer: Recipient, answer: OperatorMessage) -> None:
    peer.send(encode_operator_message(answer))
