"""Implementation of the commands that list cluster objects, such as `quorate task list`."""

import re
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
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
    MasterView,
    OfferView,
    OperationView,
    PolicyView,
    QuotaView,
    ReservationView,
    RoleView,
    TaskView,
    VolumeView,
    WindowView,
)
from protocol.support.tables import print_table
from protocol.support.text import escape
from quorate.cli.client import (
    fetch_list,
    now_ns,
    print_master_errors,
    query_all_masters,
    require_leader,
    run,
)
from quorate.cli.commands.agent.failure_guard import print_guard_status
from quorate.cli.commands.filters import matches, parse_filters, split_values
from quorate.cli.output.details import wide_columns
from quorate.cli.output.identity import names_of
from quorate.cli.output.tables import STYLES, show
from quorate.cli.target import Target
from rlog.raft.cluster_id import is_other

# A view is sorted by the first of these fields that it has.
KEYS = ("offer_id", "framework_id", "agent_id", "role", "name")
REQUESTS: dict[str, tuple[type, Any]] = {
    "tasks": (TaskView, ListTasks),
    "agents": (AgentView, ListAgents),
    "frameworks": (FrameworkView, ListFrameworks),
    "offers": (OfferView, ListOffers),
    "roles": (RoleView, ListRoles),
    "policies": (PolicyView, ListPolicies),
    "quotas": (QuotaView, ListQuotas),
    "bookings": (BookingView, ListBookings),
    "volumes": (VolumeView, ListVolumes),
    "reservations": (ReservationView, ListReservations),
    "operations": (OperationView, ListOperations),
    "windows": (WindowView, ListWindows),
}
EMPTY = {
    TaskView: "no tasks; start one with: quorate run -- echo hello",
    AgentView: "no agents; start one with: quorate agent",
    FrameworkView: "no frameworks; start one with: quorate run -- echo hello",
    OfferView: "no offers: no resources are free, or no framework needs any",
    PolicyView: "no policies; set one with: quorate policy set ROLE --min-offer cpus:1",
    QuotaView: "no quotas; set one with: quorate quota set ROLE --limit cpus:4",
    BookingView: "no bookings; create one with: quorate booking set NAME ROLE --share 20",
    VolumeView: "no volumes; create one with: quorate volume create AGENT RESERVATION 20GiB",
    ReservationView: "no reservations; add one with: quorate reservation create AGENT ROLE cpus:2",
    OperationView: "no operations: all have finished and been acknowledged",
    WindowView: "no windows; add one with: quorate maintenance schedule NAME AGENT… --start +2h",
    RoleView: "no roles: no framework has subscribed yet",
}


def show_list(
    subject: str,
    target: Target,
    form: str,
    is_all: bool = False,
    filters: Mapping[str, Sequence[str]] | None = None,
) -> None:
    """Print the objects of one kind that pass the filters.

    A filter by state also searches the tasks and frameworks that have ended.

    Raises: CommandError if no master responds; MisuseError for a filter that is not valid.
    """
    filters = dict(filters or {})
    kind = MasterView if subject == "masters" else REQUESTS[subject][0]
    is_selected = parse_filters(kind, filters)
    if "framework" in filters and kind is not TaskView:  # These views lack the framework's name.
        filters["framework"] = _add_framework_ids(target, filters["framework"])
        is_selected = parse_filters(kind, filters)
    is_all = is_all or ("state" in filters and kind in (TaskView, FrameworkView))
    _, found = run(fetch(subject, target, is_all))
    views = [view for view in found if is_selected(view)]
    is_table = form in ("table", "wide")
    if is_table and not views:
        sys.stderr.write(f"no {subject} match the filters\n" if filters else f"{EMPTY[kind]}\n")
    elif form == "name":
        sys.stdout.writelines(f"{escape(names_of(view)[0])}\n" for view in views)
    elif form == "wide":
        print_table(wide_columns(kind), views, now_ns(), STYLES)
    else:
        show(kind, views, form, now_ns())
    sys.stdout.flush()  # Notes on stderr follow the table.
    if kind is AgentView and is_table:
        print_guard_status(target)
    if kind is MasterView and is_table:
        _show_below(found)
    if kind is MasterView:
        require_leader(found)


def _add_framework_ids(target: Target, texts: Sequence[str]) -> list[str]:
    """Return the patterns, followed by the IDs of the frameworks whose names they match."""
    patterns = split_values(texts)
    views = run(fetch_list(target, ListFrameworks(), allow_stale=True))
    return patterns + [
        view.framework_id for view in views if any(matches(view.name, each) for each in patterns)
    ]


def _show_below(views: Sequence[MasterView]) -> None:
    """Print the cluster ID and the masters' errors below the table of masters.

    Different IDs mean that the addresses belong to more than one cluster.
    """
    ids = {view.cluster_id: view.address for view in views if view.cluster_id}
    # A member that has not received the whole ID reports only part of it.
    ours = max(ids, key=len, default="")
    is_one = not any(is_other(cluster_id, ours) for cluster_id in ids)
    if ids and is_one:
        sys.stdout.write(f"cluster id {ours}\n")
    for cluster_id, address in () if is_one else ids.items():
        sys.stderr.write(f"{address} is in another cluster: id {cluster_id}\n")
    print_master_errors(views)


async def fetch(subject: str, target: Target, is_all: bool = False) -> tuple[type, Sequence[Any]]:
    """Return the view type and the views for a kind of object."""
    if subject == "masters":
        return MasterView, await query_all_masters(target)
    kind, request_type = REQUESTS[subject]
    request = request_type(all=True) if is_all else request_type()
    views = await fetch_list(target, request, allow_stale=True)
    if kind is not TaskView:  # Tasks already arrive in launch order.
        views.sort(key=_natural_key)
    return kind, views


def _natural_key(view: Any) -> list[tuple[int, str]]:
    """Return a key that sorts fw-2 before fw-10."""
    if isinstance(view, BookingView):
        view = view.booking
    elif isinstance(view, OperationView):
        view = view.status
    key = next(getattr(view, name) for name in KEYS if hasattr(view, name))
    parts = re.split(r"(\d+)", key)
    return [(int(part), "") if part.isdecimal() else (-1, part) for part in parts]
