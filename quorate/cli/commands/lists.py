"""The commands that list what the cluster knows."""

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
    ask_every_master,
    ask_for_list,
    now_ns,
    require_leader,
    run,
    tell_troubles,
)
from quorate.cli.output.tables import show
from quorate.cli.target import Target
from rlog.raft.cluster_id import is_other

KEYS = ("offer_id", "framework_id", "agent_id", "role", "name")  # the first of these names it
QUESTIONS: dict[str, tuple[type, Any]] = {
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
    OfferView: "no offers: nothing is free, or no framework wants more",
    PolicyView: "no policies; set one with: quorate policy set ROLE --least cpus:1",
    QuotaView: "no quotas; set one with: quorate quota set ROLE --limit cpus:4",
    BookingView: "no bookings; make one with: quorate booking set NAME ROLE --share 20",
    VolumeView: "no volumes; make one with: quorate volume create AGENT RESERVATION 20GiB",
    ReservationView: "no reservations; make one with: quorate reserve AGENT ROLE cpus:2",
    OperationView: "no operations: all have ended, and their frameworks know how",
    WindowView: "no windows; announce one: quorate maintenance schedule NAME AGENT… --start +2h",
    RoleView: "no roles: no framework has subscribed yet",
}


def show_list(what: str, target: Target, form: str, is_all: bool = False) -> None:
    """Print one kind of thing.

    Raises: CommandError when no master answers.
    """
    kind, views = run(fetch(what, target, is_all))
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
    """Print the cluster's id and who takes no part.

    Several ids are two clusters that know each other's addresses.
    """
    ids = {view.cluster_id: view.address for view in views if view.cluster_id}
    ours = max(ids, key=len, default="")  # of members that have not heard all of it, a part
    is_one = not any(is_other(cluster_id, ours) for cluster_id in ids)
    if ids and is_one:
        sys.stdout.write(f"cluster id {ours}\n")
    for cluster_id, address in () if is_one else ids.items():
        sys.stderr.write(f"{address} is in another cluster: id {cluster_id}\n")
    tell_troubles(views)


async def fetch(what: str, target: Target, is_all: bool = False) -> tuple[type, Sequence[Any]]:
    """Return the kind and the views of what a list command names."""
    if what == "masters":
        return MasterView, await ask_every_master(target)
    kind, question = QUESTIONS[what]
    if is_all:
        question = replace(question, all=True)
    views = await ask_for_list(target, question, is_old_welcome=True)
    if kind is not TaskView:  # those come in the order of their launches
        views.sort(key=_natural_key)
    return kind, views


def _natural_key(view: Any) -> list[tuple[int, str]]:
    """Order fw-2 before fw-10."""
    if isinstance(view, BookingView):
        view = view.booking
    elif isinstance(view, OperationView):
        view = view.status
    key = next(getattr(view, name) for name in KEYS if hasattr(view, name))
    parts = re.split(r"(\d+)", key)
    return [(int(part), "") if part.isdecimal() else (-1, part) for part in parts]
