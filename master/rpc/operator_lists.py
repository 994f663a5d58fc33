"""Builds the pages with which the master answers list requests."""

from collections.abc import Callable, Sequence
from typing import Any, Protocol, TypeAlias

from master.core.acl.listings import view_access
from master.core.acl.requirements import Asking
from master.core.acl.rights import rights_of
from master.core.reservations.view import (
    view_bookings,
    view_operations,
    view_reservations,
    view_volumes,
)
from master.core.secrets.views import view_secrets
from master.core.state import State
from master.core.views import listings as view
from master.core.views.visible import selector_for, show_views
from master.core.views.wants import add_wants
from protocol.codecs.operator import encode_operator_message
from protocol.messages.operator import (
    Agents,
    AuditRecords,
    Bookings,
    Frameworks,
    JoinTokens,
    ListAgents,
    ListAudit,
    ListBookings,
    ListFrameworks,
    ListJoinTokens,
    ListOffers,
    ListOperations,
    ListPolicies,
    ListQuotas,
    ListReservations,
    ListRoles,
    ListRules,
    ListSecrets,
    ListTasks,
    ListUsers,
    ListVolumes,
    ListWindows,
    OfferList,
    Operations,
    Policies,
    Quotas,
    Reservations,
    Roles,
    Rules,
    Secrets,
    Tasks,
    Users,
    Volumes,
    Windows,
)
from protocol.model.operator_calls import AccessList, List

PAGE_ITEMS_MAX = 1000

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
    | Users
    | Rules
    | JoinTokens
    | AuditRecords
    | Secrets
)


class Recipient(Protocol):
    """The destination of a response, with its size limit."""

    @property
    def payload_bytes_max(self) -> int: ...
    def send(self, payload: bytes, epoch: int = 0) -> None: ...


class AccessViews(list[Any]):
    """A page of an access-control list, with the flag that the response to `ListRules` carries."""

    is_enforced = False


def list_visible(
    asking: Asking,
    request: List | AccessList,
    excludes: frozenset[str],
    now_ns: int,
    count_max: int = PAGE_ITEMS_MAX + 1,
) -> Sequence[Any]:
    """Like `list_views`, but only with the records that the caller may see."""
    state, file = asking.state, asking.file
    rights = rights_of(state.access, asking.principal, file)
    if isinstance(request, ListSecrets):
        return view_secrets(state, request.role, rights, view.Page(request.after, count_max))
    if isinstance(request, AccessList):
        page = view.Page(request.after, count_max)
        found = AccessViews(view_access(state.access, request, rights, file, page))
        found.is_enforced = state.access.is_enforced
        return found
    is_shown = selector_for(state, request, rights, file)
    views = show_views(
        state, rights, list_views(state, request, excludes, now_ns, is_shown, count_max)
    )
    if isinstance(request, ListFrameworks) and request.with_wants:
        return [add_wants(state, each) for each in views]
    return views


def list_views(
    state: State,
    request: List,
    excludes: frozenset[str],
    now_ns: int,
    is_shown: Callable[[Any], bool] | None = None,
    count_max: int = PAGE_ITEMS_MAX + 1,
) -> Sequence[Any]:
    """Return one page of views, plus one extra view if another page follows."""
    page = view.Page(request.after, count_max, is_shown)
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


def page_of(request: List | AccessList, views: Sequence[Any], items_max: int) -> Page:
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
        case ListUsers():
            return Users(request.call, items, is_more)
        case ListRules():
            is_enforced = isinstance(views, AccessViews) and views.is_enforced
            return Rules(request.call, items, is_more, is_enforced)
        case ListJoinTokens():
            return JoinTokens(request.call, items, is_more)
        case ListAudit():
            return AuditRecords(request.call, items, is_more)
        case ListSecrets():
            return Secrets(request.call, items, is_more)


def send_page(peer: Recipient, request: List | AccessList, views: Sequence[Any]) -> None:
    """Send as many items as fit in a frame, and at least one."""
    items_max = PAGE_ITEMS_MAX
    while True:
        content = encode_operator_message(page_of(request, views, items_max))
        if len(content) <= peer.payload_bytes_max or items_max == 1:
            peer.send(content)
            return
        items_max //= 2
