"""Handles operator requests: linearizable or local reads of the state, and changes."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Protocol, TypeAlias

from master.core import idempotency
from master.core.agents.drain_safety import need_of
from master.core.decision_builder import OperatorReply
from master.core.machine import Command
from master.core.reservations.view import (
    view_bookings,
    view_operations,
    view_reservations,
    view_volumes,
)
from master.core.state import State
from master.core.views import listings as view
from master.metrics_hooks import MasterHooks
from master.rpc.operator_commands import command_of
from master.rpc.sessions import Connection
from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Malformed, QuorateError
from protocol.messages.link import Leader
from protocol.messages.operator import (
    Agents,
    AskMember,
    Bookings,
    ChangeOnce,
    Done,
    Explain,
    Explanation,
    Failed,
    Finding,
    Frameworks,
    GuardView,
    ListAgents,
    ListBookings,
    ListFrameworks,
    ListOffers,
    ListOperations,
    ListPolicies,
    ListQuotas,
    ListReservations,
    ListRoles,
    ListTasks,
    ListVolumes,
    ListWindows,
    OfferList,
    Operations,
    OperatorMessage,
    Policies,
    Quotas,
    Reservations,
    Roles,
    ShowGuard,
    ShowNeed,
    Tasks,
    ToldByMember,
    Volumes,
    Windows,
)
from protocol.model.ids import AgentId
from protocol.model.operator_calls import Change, List, ReadRequest
from protocol.support.decision import Refused
from rlog.admin.handlers import LogRequest, LogRequestHandler, failed
from rlog.apply.replies import Outcome, Submit, reason_of

PAGE_ITEMS_MAX = 1000
ENVELOPE_BYTES = 1024  # Space for the envelope of a response: the master's name and a few numbers.

Page: TypeAlias = (
    Agents
    | Frameworks
    | Tasks
    | OfferList
    | Roles
    | Quotas
    | Policies
    | Reservations
    | Volumes
    | Windows
    | Bookings
    | Operations
)


class Recipient(Protocol):
    """The destination of a response, with its size limit."""

    @property
    def payload_bytes_max(self) -> int: ...
    def send(self, payload: bytes, epoch: int = 0) -> None: ...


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


class OperatorReceiver:
    """Handles requests from operator tools. Each response carries its request's call number."""

    def __init__(
        self,
        submit: Submit[Command],
        query: StateReader,
        log_admin: LogRequestHandler,
        answers: QueryHandlers,
        hooks: MasterHooks,
    ) -> None:
        self._submit = submit
        self._query = query
        self._log_admin = log_admin
        self._answers = answers
        self._hooks = hooks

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
            case _ if isinstance(request, ReadRequest):
                self._show(peer, request, self._query)
            case AskMember():
                self._show_local(peer, request)
            case _ if isinstance(request, Change):
                self._change(peer, request)
            case ChangeOnce():
                self._change(peer, _change_in(request), request.token)
            case _ if isinstance(request, LogRequest):
                self._log_admin.answer(request, peer, partial(_send, peer))
            case _:
                raise Malformed(f"unexpected {type(request).__name__} from an operator")

    def _show_local(self, peer: Connection, request: AskMember) -> None:
        """Serve a read from this master's applied state. Raises: Malformed."""
        question = decode_operator_message(request.question)
        if not isinstance(question, ReadRequest):
            raise Malformed(f"{type(question).__name__} must be sent to the leader")
        self._show(
            _Envelope(peer, request.call, self._answers.as_of), question, self._answers.local_read
        )

    def _show(self, peer: Recipient, request: ReadRequest, query: StateReader) -> None:
        match request:
            case Explain():
                self._answer_explain(peer, request, query)
            case ShowGuard():
                self._answer_guard(peer, request, query)
            case ShowNeed():
                self._answer_need(peer, request, query)
            case _:
                self._answer_list(peer, request, query)

    def _answer_list(self, peer: Recipient, request: List, query: StateReader) -> None:
        def answer(views: Sequence[Any] | QuorateError) -> None:
            if isinstance(views, QuorateError):
                _send(peer, _failed(request.call, views))
            else:
                _send_page(peer, request, views)

        excludes, now_ns = self._answers.excludes, self._answers.now_ns
        query(lambda state: list_views(state, request, excludes, now_ns()), answer)

    def _answer_explain(self, peer: Recipient, request: Explain, query: StateReader) -> None:
        def answer(findings: Sequence[Any] | QuorateError) -> None:
            if isinstance(findings, QuorateError):
                _send(peer, _failed(request.call, findings))
            else:
                _send(peer, Explanation(request.call, tuple(findings)))

        query(lambda state: self._answers.explain(state, request), answer)

    def _answer_guard(self, peer: Recipient, request: ShowGuard, query: StateReader) -> None:
        def answer(views: Sequence[Any] | QuorateError) -> None:
            if isinstance(views, QuorateError):
                _send(peer, _failed(request.call, views))
            else:
                _send(peer, replace(views[0], call=request.call))

        query(lambda state: (self._answers.guard(state),), answer)

    def _answer_need(self, peer: Recipient, request: ShowNeed, query: StateReader) -> None:
        def answer(texts: Sequence[Any] | QuorateError) -> None:
            if isinstance(texts, QuorateError):
                _send(peer, _failed(request.call, texts))
            else:
                _send(peer, Done(request.call, texts[0]))

        agent_ids, span = map(AgentId, request.agents), (request.start_ns, request.end_ns)
        query(lambda state: (need_of(state, agent_ids, span),), answer)

    def _change(self, peer: Connection, request: Change, token: str = "") -> None:
        def answer(outcome: Outcome) -> None:
            if isinstance(outcome, (Refused, QuorateError)):
                _send(peer, _failed(request.call, outcome))
            else:
                _send(
                    peer,
                    Done(request.call, outcome.text if isinstance(outcome, OperatorReply) else ""),
                )

        def answer_plan(outcomes: Sequence[Any] | QuorateError) -> None:
            answer(outcomes if isinstance(outcomes, QuorateError) else outcomes[0])

        command = command_of(request, peer)
        if getattr(request, "plan", False):
            self._query(lambda state: (self._answers.plan(state, command),), answer_plan)
        else:
            by = peer.principal or peer.name
            self._submit(idempotency.ChangeOnce(token, command, by), answer)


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


def list_views(state: State, request: List, excludes: frozenset[str], now_ns: int) -> Sequence[Any]:
    """Return one page of views, plus one extra view if another page follows."""
    page = view.Page(request.after, PAGE_ITEMS_MAX + 1)
    match request:
        case ListAgents():
            return view.view_agents(state, page)
        case ListFrameworks():
            return view.view_frameworks(state, is_all=request.all, page=page)
        case ListTasks():
            named = {"framework_id": request.framework_id, "task": request.task}
            named["agent_id"] = request.agent_id
            return view.view_tasks(state, is_all=request.all, page=page, **named)
        case ListOffers():
            return view.view_offers(state, page)
        case ListRoles():
            return view.view_roles(state, page, excludes)
        case ListQuotas():
            return view.view_quotas(state, page)
        case ListReservations():
            return view_reservations(state, page, now_ns)
        case ListPolicies():
            return view.view_policies(state, page)
        case ListVolumes():
            return view_volumes(state, page)
        case ListWindows():
            return view.view_windows(state, page)
        case ListBookings():
            return view_bookings(state, page, now_ns)
        case ListOperations():
            return view_operations(state, page)


def page_of(request: List, views: Sequence[Any], items_max: int) -> Page:
    """Build a response from the first `items_max` views."""
    items, is_more = tuple(views[:items_max]), len(views) > items_max
    match request:
        case ListAgents():
            return Agents(request.call, items, is_more)
        case ListFrameworks():
            return Frameworks(request.call, items, is_more)
        case ListTasks():
            return Tasks(request.call, items, is_more)
        case ListOffers():
            return OfferList(request.call, items, is_more)
        case ListRoles():
            return Roles(request.call, items, is_more)
        case ListQuotas():
            return Quotas(request.call, items, is_more)
        case ListReservations():
            return Reservations(request.call, items, is_more)
        case ListPolicies():
            return Policies(request.call, items, is_more)
        case ListVolumes():
            return Volumes(request.call, items, is_more)
        case ListWindows():
            return Windows(request.call, items, is_more)
        case ListBookings():
            return Bookings(request.call, items, is_more)
        case ListOperations():
            return Operations(request.call, items, is_more)


def _send_page(peer: Recipient, request: List, views: Sequence[Any]) -> None:
    """Send as many items as fit in a frame, and at least one."""
    items_max = PAGE_ITEMS_MAX
    while True:
        content = encode_operator_message(page_of(request, views, items_max))
        if len(content) <= peer.payload_bytes_max or items_max == 1:
            peer.send(content)
            return
        items_max //= 2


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
