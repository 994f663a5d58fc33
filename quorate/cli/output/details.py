"""The columns that `-o wide` adds to a list, and the fields that `status` adds to those."""

import shlex
from collections.abc import Callable, Iterable
from typing import Any

from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
    MasterView,
    OfferView,
    OperationView,
    QuotaView,
    ReservationView,
    RoleView,
    TaskView,
    VolumeView,
    WindowView,
)
from protocol.messages.values import TaskReason, TaskTotals
from protocol.resources import format_resources
from protocol.support.tables import Column
from protocol.support.text import escape
from quorate.cli.output.json_views import plain_ports
from quorate.cli.output.tables import COLUMNS, format_age, format_when, quantities, size

LABELS = {
    "ID": "ID",
    "PID": "PID",
    "CPUS": "CPUs",
    "CPU TIME": "CPU time",
    "OOM KILLS": "OOM kills",
}


def _pairs(pairs: Iterable[Any]) -> str:
    return ",".join(f"{each.name}={each.value}" for each in pairs)


def _when(at_ns: int, now_ns: int) -> str:
    return format_when(at_ns - now_ns) if at_ns else ""


def _reason(view: TaskView) -> str:
    reason = view.status.reason
    return "" if reason == TaskReason.NONE else reason.name.lower().replace("_", " ")


def _addresses(view: TaskView) -> str:
    return ",".join(str(port["address"]) for port in plain_ports(view))


def _seconds(duration_ns: int) -> str:
    return f"{duration_ns / 1e9:.2f}s"


def _waited(view: TaskView) -> str:
    waited_ns = view.waited_ns or view.status.usage.waited_ns
    return _seconds(waited_ns) if waited_ns else ""


def _measured(title: str, show: Callable[[TaskTotals], str]) -> Column:
    """Return a field that only an ended task with recorded usage has."""
    return Column(title, lambda v, _: show(v.status.usage) if v.status.usage.is_measured else "")


WIDE: dict[type, tuple[Column, ...]] = {
    TaskView: (
        Column("FRAMEWORK", lambda v, _: v.framework_name),
        Column("ROLE", lambda v, _: v.role),
        Column("HOST", lambda v, _: v.agent_hostname),
        Column("PORTS", lambda v, _: _addresses(v)),
        Column("REASON", lambda v, _: _reason(v)),
        Column("COMMAND", lambda v, _: escape(shlex.join(v.description.command))),
    ),
    AgentView: (
        Column("HOST", lambda v, _: v.hostname),
        Column("ADDRESS", lambda v, _: v.address),
        Column("VERSION", lambda v, _: v.version),
        Column("AGE", lambda v, now: format_age(now - v.registered_ns), is_number=True),
        Column("ATTRIBUTES", lambda v, _: _pairs(v.attributes)),
    ),
    FrameworkView: (
        Column("PRINCIPAL", lambda v, _: v.principal),
        Column("USER", lambda v, _: v.user),
        Column("HOST", lambda v, _: v.hostname),
        Column("SUBSCRIBED", lambda v, now: _when(v.subscribed_ns, now)),
        Column("FAILOVER", lambda v, _: format_age(v.failover_timeout_ns), is_number=True),
    ),
    MasterView: (
        Column("MEMBER", lambda v, _: v.member),
        Column("CLUSTER", lambda v, _: v.cluster_id),
    ),
    OfferView: (
        Column("HOST", lambda v, _: v.hostname),
        Column("RESOURCES", lambda v, _: format_resources(v.resources)),
    ),
    OperationView: (Column("HOST", lambda v, _: v.hostname),),
    RoleView: (
        Column("ALLOCATED", lambda v, _: format_resources(v.allocated)),
        Column("WANTED", lambda v, _: quantities(v.wanted)),
    ),
    QuotaView: (Column("OFFERED", lambda v, _: quantities(v.offered)),),
    ReservationView: (
        Column("HOST", lambda v, _: v.hostname),
        Column("PARENT", lambda v, _: v.reservation.parent),
        Column("PRINCIPAL", lambda v, _: v.reservation.principal),
        Column("LABELS", lambda v, _: _pairs(v.reservation.labels)),
    ),
    BookingView: (
        Column("CRON", lambda v, _: v.booking.cron),
        Column("PRINCIPAL", lambda v, _: v.booking.principal),
        Column("ATTRIBUTES", lambda v, _: _pairs(v.booking.attributes)),
        Column("LABELS", lambda v, _: _pairs(v.booking.labels)),
    ),
    VolumeView: (
        Column("HOST", lambda v, _: v.hostname),
        Column("RESERVATION", lambda v, _: v.volume.reservation),
        Column("PRINCIPAL", lambda v, _: v.volume.principal),
        Column("ERROR", lambda v, _: v.fault),
    ),
    WindowView: (
        Column("PRINCIPAL", lambda v, _: v.by),
        Column("AGENTS", lambda v, _: ",".join(v.members)),
    ),
}
STATUS: dict[type, tuple[Column, ...]] = {
    TaskView: (
        Column("MESSAGE", lambda v, _: v.status.message),
        Column("UPDATED", lambda v, now: _when(v.status.stamp_ns, now)),
        Column("RESOURCES", lambda v, _: format_resources(v.description.resources)),
        Column("LIMITS", lambda v, _: format_resources(v.description.limits)),
        Column("WAITED", lambda v, _: _waited(v)),
        _measured("RUN TIME", lambda totals: _seconds(totals.run_ns)),
        _measured("CPU TIME", lambda totals: _seconds(totals.cpu_ns)),
        _measured("PEAK MEMORY", lambda totals: size(totals.memory_peak_bytes)),
        _measured("OOM KILLS", lambda totals: str(totals.oom_kills)),
        Column("GROUP", lambda v, _: v.description.group.name),
        Column("LABELS", lambda v, _: _pairs(v.description.labels)),
    ),
    AgentView: (
        Column("TOTAL", lambda v, _: format_resources(v.total)),
        Column("ALLOCATED", lambda v, _: format_resources(v.allocated)),
        Column("OFFERED", lambda v, _: format_resources(v.offered)),
        Column("DRAINED BY", lambda v, _: v.by),
        Column("DRAIN DEADLINE", lambda v, now: _when(v.kill_ns, now)),
    ),
    FrameworkView: (
        Column("ALLOCATED", lambda v, _: format_resources(v.allocated)),
        Column("LABELS", lambda v, _: _pairs(v.labels)),
    ),
    MasterView: (Column("ERROR", lambda v, _: v.trouble),),
}


def wide_columns(kind: type) -> list[Column]:
    """Return the columns of `-o wide`. No cell is shortened, and an empty cell shows a dash."""

    def widen(column: Column) -> Column:
        return Column(column.title, lambda v, now: column.cell(v, now) or "-", column.is_number)

    return [widen(column) for column in (*COLUMNS[kind], *WIDE.get(kind, ()))]


def format_details(view: Any, now_ns: int) -> str:
    """Return one line for each field of an object that has a value."""
    kind = type(view)
    columns = (*COLUMNS[kind], *WIDE.get(kind, ()), *STATUS.get(kind, ()))
    cells = {column.title: column.cell(view, now_ns) for column in columns}
    fields = {title: cell for title, cell in cells.items() if cell not in ("", "-")}
    width = max(map(len, fields), default=0)
    lines = []
    for title, cell in fields.items():
        label = LABELS.get(title, title.capitalize())
        value = escape(cell.replace("\n", "; "))
        lines.append(f"{label:<{width}}  {value}\n")
    return "".join(lines)
