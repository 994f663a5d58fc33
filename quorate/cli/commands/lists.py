"""Implementation of the commands that list cluster objects, such as `quorate ps`."""

import re
import sys
from collections.abc import Sequence
from dataclasses import replace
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
from protocol.support.tables import open_console
from quorate.cli.client import (
    fetch_list,
    now_ns,
    print_master_errors,
    query_all_masters,
    require_leader,
    run,
)
from quorate.cli.output.tables import show
from quorate.cli.target import Target
from rlog.raft.cluster_id import is_other

# A view is sorted by the first of these fields that it has.
KEYS = ("offer_id", "framework_id", "agent_id", "role", "name")
REQUESTS: dict[str, tuple[type, Any]] = {
    "tasks": (TaskView, ListTasks()),
    "agents": (AgentView, ListAgents()),
    "frameworks": (FrameworkView, ListFrameworks()),
    "offers": (OfferView, ListOffers()),
    "roles": (RoleView, ListRoles()),
    "policies": (PolicyView, ListPolicies()),
    "quotas": (QuotaView, ListQuotas()),
    "bookings": (BookingView, ListBookings()),
    "volumes": (VolumeView, ListVolumes()),
    "reservations": (ReservationView, ListReservations()),
    "operations": (OperationView, ListOperations()),
    "windows": (WindowView, ListWindows()),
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
    ReservationView: "no reservations; create one with: quorate reserve AGENT ROLE cpus:2",
    OperationView: "no operations: all have finished and been acknowledged",
    WindowView: "no windows; add one with: quorate maintenance schedule NAME AGENT… --start +2h",
    RoleView: "no roles: no framework has subscribed yet",
}


def show_list(subject: str, target: Target, form: str, is_all: bool = False) -> None:
    """Print all objects of one kind.

    Raises: CommandError if no master responds.
    """
    kind, views = run(fetch(subject, target, is_all))
    console = open_console()
    if not views and form == "table":
        sys.stderr.write(f"{EMPTY[kind]}\n")
        return
    show(console, kind, views, form, now_ns())
    if kind is MasterView and form == "table":
        _show_below(views)
    if kind is MasterView:
        require_leader(views)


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
    kind, request = REQUESTS[subject]
    if is_all:
        request = replace(request, all=True)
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
