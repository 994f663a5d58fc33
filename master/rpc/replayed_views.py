"""The lists of an earlier state, as one principal may see them today."""

from dataclasses import replace

import msgspec

from master.core.acl.requirements import Asking
from master.core.acl.rights import rights_of
from master.core.state import State
from master.rpc.operator_lists import list_visible
from protocol.messages import operator as wire
from protocol.model.operator_calls import List
from rlog.kv.reads import SpaceView, view_spaces

ALL = 1_000_000_000  # As a page size.
_REQUESTS: dict[str, List] = {
    "frameworks": wire.ListFrameworks(all=True),
    "agents": wire.ListAgents(),
    "tasks": wire.ListTasks(all=True),
    "roles": wire.ListRoles(),
    "quotas": wire.ListQuotas(),
    "policies": wire.ListPolicies(),
    "reservations": wire.ListReservations(),
    "volumes": wire.ListVolumes(),
    "bookings": wire.ListBookings(),
    "windows": wire.ListWindows(),
    "operations": wire.ListOperations(),
}


class ReplayedViews(msgspec.Struct, frozen=True):
    """The result of `ReplayState`, which travels as msgpack."""

    index: int
    stamp_ns: int
    frameworks: tuple[wire.FrameworkView, ...] = ()
    agents: tuple[wire.AgentView, ...] = ()
    tasks: tuple[wire.TaskView, ...] = ()
    roles: tuple[wire.RoleView, ...] = ()
    quotas: tuple[wire.QuotaView, ...] = ()
    policies: tuple[wire.PolicyView, ...] = ()
    reservations: tuple[wire.ReservationView, ...] = ()
    volumes: tuple[wire.VolumeView, ...] = ()
    bookings: tuple[wire.BookingView, ...] = ()
    windows: tuple[wire.WindowView, ...] = ()
    operations: tuple[wire.OperationView, ...] = ()
    spaces: tuple[SpaceView, ...] = ()


def view_replayed(today: Asking, earlier: State, index: int) -> ReplayedViews:
    """List an earlier state under the present rules, so that a revoked rule shows nothing."""
    asking = Asking(replace(earlier, access=today.state.access), today.principal, today.file)
    rights = rights_of(today.state.access, today.principal, today.file)
    lists = {
        name: tuple(list_visible(asking, request, frozenset(), 0, ALL))
        for name, request in _REQUESTS.items()
    }
    spaces = (each for each in view_spaces(earlier.spaces) if each.owner == rights.principal)
    return ReplayedViews(index, earlier.now_ns, spaces=tuple(spaces), **lists)
