"""Define the table columns of each view and format their cells."""

import json
import sys
from collections.abc import Sequence
from typing import Any

from protocol.messages.operator import (
    AgentView,
    BookingView,
    FrameworkView,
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
from protocol.messages.values import Quantity, TaskReason, TaskState
from protocol.model.http_endpoint import GATEWAY
from protocol.model.metrics_endpoint import METRICS
from protocol.model.task import HEALTH, READINESS, TERMINAL
from protocol.model.task_files import TASK_FILES
from protocol.resources import Resources, format_amount, format_resources
from protocol.support.tables import Column, print_table
from quorate.cli.output.json_views import BYTES, PLAIN, is_exited

AMOUNT_CHARS_MAX = 7
STYLES = {
    "RUNNING": "green",
    "RUNNING healthy": "green",
    "RUNNING ready": "green",
    "RUNNING unready": "yellow",
    "FINISHED": "blue",
    "STAGING": "yellow",
    "STARTING": "yellow",
    "KILLING": "yellow",
    "FAILED": "red",
    "ERROR": "red",
    "DROPPED": "red",
    "GONE": "red",
    "UNREACHABLE": "red",
    "leader": "green",
    "learner": "yellow",
    "non-member": "red",
    "removed": "red",
    "connected": "green",
    "unreachable": "red",
    "disconnected": "yellow",
    "left": "blue",
    "draining": "yellow",
    "drained": "blue",
    "deactivated": "yellow",
    "ending": "yellow",
    "open": "green",
    "announced": "yellow",
    "READY": "green",
    "CREATING": "yellow",
    "RESIZING": "yellow",
    "DESTROYING": "yellow",
}

# Short labels for the EXIT column of tasks that ended without an exit code.
REASONS = {
    TaskReason.KILLED_BY_FRAMEWORK: "killed",
    TaskReason.KILLED_BY_OPERATOR: "killed",
    TaskReason.FRAMEWORK_REMOVED: "killed",
    TaskReason.LAUNCH_FAILED: "launch",
    TaskReason.FETCH_FAILED: "fetch",
    TaskReason.INVALID_TASK: "invalid",
    TaskReason.AGENT_UNREACHABLE: "lost",
    TaskReason.AGENT_FORGOT: "lost",
    TaskReason.SUPERVISOR_LOST: "lost",
    TaskReason.AGENT_RESTARTED: "reboot",
    TaskReason.AGENT_REMOVED: "removed",
    TaskReason.AGENT_DRAINING: "drain",
    TaskReason.AGENT_GONE: "gone",
    TaskReason.COMPLETION_TIME: "time",
    TaskReason.PREEMPTED: "preempt",
    TaskReason.UNHEALTHY: "unhealthy",
    TaskReason.REVOKED: "revoked",
    TaskReason.GROUP_ENDED: "group",
    TaskReason.DISK_LIMIT: "disk",
}

REASONS_BEFORE_EXIT_CODE = (
    TaskReason.PREEMPTED,
    TaskReason.UNHEALTHY,
    TaskReason.REVOKED,
    TaskReason.GROUP_ENDED,
)


def format_age(age_ns: int) -> str:
    """Return a duration with one unit: 42s, 17m, 3h, 12d."""
    seconds = max(age_ns, 0) // 1_000_000_000
    for size, unit in ((86_400, "d"), (3_600, "h"), (60, "m")):
        if seconds >= 2 * size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"


def format_when(from_now_ns: int) -> str:
    """Format a relative time, such as `in 3h` or `17m ago`."""
    age = format_age(abs(from_now_ns))
    return f"in {age}" if from_now_ns > 0 else f"{age} ago"


def size(size_bytes: int) -> str:
    """Format a number of bytes with a binary unit."""
    return amount(Resources({"disk": size_bytes}), "disk")


def amount(resources: Resources, name: str) -> str:
    """Format a scalar resource. A size that would be too long is rounded."""
    found = resources.scalars.get(name, 0)
    if not found:
        return "-"
    exact = format_amount(name, found)
    if name not in BYTES or len(exact) <= AMOUNT_CHARS_MAX:
        return exact
    for power, unit in ((40, "TiB"), (30, "GiB"), (20, "MiB")):
        if found >= 1 << power:
            return f"{found / (1 << power):.1f}{unit}"
    return exact


def format_cpus(resources: Resources, *, is_revocable: bool) -> str:
    """Format the CPUs, and mark them if they are revocable."""
    return amount(resources, "cpus") + (" revocable" if is_revocable else "")


def quantities(listed: Sequence[Quantity]) -> str:
    """Format quantities, one per line."""
    parts = (f"{each.name}:{format_amount(each.name, each.amount)}" for each in listed)
    return "\n".join(parts) or "-"


def items(resources: Resources) -> str:
    """Format resources, one per line."""
    return format_resources(resources).replace(";", "\n") or "-"


def ends(at_ns: int, now_ns: int) -> str:
    """Format the time until `at_ns`, where 0 means never."""
    return format_age(at_ns - now_ns) if at_ns else "never"


def next_change(view: BookingView, now_ns: int) -> str:
    """Format the time until a booking next starts or ends."""
    booking = view.booking
    return ends(booking.end_ns if booking.begin_ns <= now_ns else booking.begin_ns, now_ns)


def used(part: Resources, total: Resources, name: str) -> str:
    """Return "used/total" of one resource."""
    return f"{amount(part, name).replace('-', '0')}/{amount(total, name)}"


def progress_of(view: TaskView) -> str:
    """Return a task's state, followed by its readiness or health if it is running."""
    status = view.status
    if status.state != TaskState.RUNNING:
        return status.state.name
    word = READINESS.get(status.readiness) or HEALTH.get(status.health, "")
    return f"{status.state.name} {word}".rstrip()


def exit_of(view: TaskView) -> str:
    """Return a task's exit code or signal, or else a one-word reason for its end."""
    status = view.status
    if status.reason == TaskReason.MEMORY_LIMIT and status.state in TERMINAL:
        return "memory"
    if status.reason in REASONS_BEFORE_EXIT_CODE:
        return REASONS[status.reason]
    if status.signal:
        return f"sig {status.signal}"
    if is_exited(view):
        return str(status.exit_code)
    return REASONS.get(status.reason, "-") if status.state in TERMINAL else "-"


def state_of(view: AgentView) -> str:
    """Return an agent's connection state, or its drain state if it is connected but not active."""
    is_special = view.state == "connected" and view.duty not in ("", "active")
    return view.duty if is_special else view.state


def isolation_of(view: AgentView) -> str:
    """Return the names of an agent's isolation features, without their details."""
    features = (
        part for part in view.isolation if not part.startswith((METRICS, GATEWAY, TASK_FILES))
    )
    parts = [part.partition(":")[0] for part in features]
    return " ".join(dict.fromkeys(parts)) or "none"


def role_of(view: MasterView) -> str:
    """Return a master's Raft role, or its membership if it is a follower that does not vote."""
    if not view.is_reachable:
        return "unreachable"
    if view.role == "follower" and view.member != "voter":
        return view.member or "non-member"
    return view.role or "suspended"


def weight(milli: int) -> str:
    return f"{milli / 1000:.3f}".rstrip("0").rstrip(".")


def share(view: RoleView) -> str:
    percent = f"{view.dominant_share_millionths / 10_000:.1f}%"
    return f"{percent} {view.dominant_resource}" if view.dominant_resource else percent


COLUMNS: dict[type, tuple[Column, ...]] = {
    TaskView: (
        Column("TASK", lambda v, _: f"{v.status.framework_id}/{v.status.task_id}", shrinks=True),
        Column("STATE", lambda v, _: progress_of(v)),
        Column("EXIT", lambda v, _: exit_of(v), is_number=True),
        Column("AGENT", lambda v, _: v.status.agent_id, shrinks=True),
        Column("PID", lambda v, _: str(v.status.pid or "-"), is_number=True),
        Column(
            "CPUS",
            lambda v, _: format_cpus(
                v.description.resources, is_revocable=v.description.is_revocable
            ),
            is_number=True,
        ),
        Column("MEM", lambda v, _: amount(v.description.resources, "mem"), is_number=True),
        Column("AGE", lambda v, now: format_age(now - v.launched_ns), is_number=True),
    ),
    AgentView: (
        Column("AGENT", lambda v, _: v.agent_id, shrinks=True),
        Column("STATE", lambda v, _: state_of(v)),
        Column("TASKS", lambda v, _: str(v.tasks), is_number=True),
        Column("CPUS", lambda v, _: used(v.allocated, v.total, "cpus"), is_number=True),
        Column("MEM", lambda v, _: used(v.allocated, v.total, "mem"), is_number=True),
        Column("REVOCABLE", lambda v, _: amount(v.borrowed, "cpus"), is_number=True),
        Column("ISOLATION", lambda v, _: isolation_of(v), shrinks=True),
    ),
    FrameworkView: (
        Column("ID", lambda v, _: v.framework_id, shrinks=True),
        Column("NAME", lambda v, _: v.name, shrinks=True),
        Column("STATE", lambda v, _: v.state),
        Column("ROLES", lambda v, _: ",".join(v.roles), shrinks=True),
        Column("TASKS", lambda v, _: str(v.tasks), is_number=True),
        Column("OFFERS", lambda v, _: str(v.offers), is_number=True),
        Column("CPUS", lambda v, _: amount(v.allocated, "cpus"), is_number=True),
        Column("MEM", lambda v, _: amount(v.allocated, "mem"), is_number=True),
    ),
    OfferView: (
        Column("OFFER", lambda v, _: v.offer_id),
        Column("FRAMEWORK", lambda v, _: v.framework_id, shrinks=True),
        Column("ROLE", lambda v, _: v.role, shrinks=True),
        Column("AGENT", lambda v, _: v.agent_id, shrinks=True),
        Column(
            "CPUS",
            lambda v, _: format_cpus(v.resources, is_revocable=v.is_revocable),
            is_number=True,
        ),
        Column("MEM", lambda v, _: amount(v.resources, "mem"), is_number=True),
        Column("AGE", lambda v, now: format_age(now - v.made_ns), is_number=True),
    ),
    RoleView: (
        Column("ROLE", lambda v, _: v.role, shrinks=True),
        Column("WEIGHT", lambda v, _: weight(v.weight_milli), is_number=True),
        Column("SHARE", lambda v, _: share(v), is_number=True),
        Column("FRAMEWORKS", lambda v, _: str(v.frameworks), is_number=True),
        Column("CPUS", lambda v, _: amount(v.allocated, "cpus"), is_number=True),
        Column("MEM", lambda v, _: amount(v.allocated, "mem"), is_number=True),
        Column("WAITING", lambda v, _: str(v.wanted_tasks or "-"), is_number=True),
    ),
    QuotaView: (
        Column("ROLE", lambda v, _: v.role, shrinks=True),
        Column("GUARANTEE", lambda v, _: quantities(v.guarantee)),
        Column("LIMIT", lambda v, _: quantities(v.limit)),
        Column("USED", lambda v, _: quantities(v.used)),
    ),
    ReservationView: (
        Column("AGENT", lambda v, _: v.agent_id, shrinks=True),
        Column("NAME", lambda v, _: v.reservation.id, shrinks=True),
        Column("ROLE", lambda v, _: v.reservation.role, shrinks=True),
        Column("STATE", lambda v, _: v.state),
        Column("RESERVED", lambda v, _: items(v.reservation.resources)),
        Column("IN USE", lambda v, _: items(v.allocated)),
        Column("ENDS", lambda v, now: ends(v.reservation.expires_ns, now), is_number=True),
    ),
    PolicyView: (
        Column("ROLE", lambda v, _: v.role, shrinks=True),
        Column("MIN OFFER", lambda v, _: quantities(v.least)),
        Column("PREEMPTS", lambda v, _: "yes" if v.reclaims else "-"),
        Column("SHARERS", lambda v, _: "open" if v.is_open else str(v.sharers), is_number=True),
    ),
    BookingView: (
        Column("BOOKING", lambda v, _: v.booking.id, shrinks=True),
        Column("ROLE", lambda v, _: v.booking.role, shrinks=True),
        Column("STATE", lambda v, _: v.state),
        Column("AGENTS", lambda v, _: str(v.agents), is_number=True),
        Column("CPUS", lambda v, _: used(v.reserved, v.wanted, "cpus"), is_number=True),
        Column("MEM", lambda v, _: used(v.reserved, v.wanted, "mem"), is_number=True),
        Column("CHANGES IN", next_change, is_number=True),
    ),
    VolumeView: (
        Column("AGENT", lambda v, _: v.agent_id, shrinks=True),
        Column("VOLUME", lambda v, _: v.volume.id, shrinks=True),
        Column("ROLE", lambda v, _: v.volume.role, shrinks=True),
        Column("STATE", lambda v, _: v.volume.state.name),
        Column("SIZE", lambda v, _: size(v.volume.size_bytes), is_number=True),
        Column("SHARED", lambda v, _: "yes" if v.volume.is_shared else "no"),
        Column("USED BY", lambda v, _: "\n".join(v.tasks) or "-", shrinks=True),
    ),
    OperationView: (
        Column("OPERATION", lambda v, _: v.status.operation_id, shrinks=True),
        Column("FRAMEWORK", lambda v, _: v.status.framework_id, shrinks=True),
        Column("STATE", lambda v, _: v.status.state.name),
        Column("AGENT", lambda v, _: v.status.agent_id, shrinks=True),
        Column("WAITS FOR", lambda v, _: f"volume {v.volume}" if v.volume else "its framework"),
        Column("AGE", lambda v, now: format_age(now - v.status.stamp_ns), is_number=True),
        Column("ERROR", lambda v, _: v.status.message or "-", shrinks=True),
    ),
    WindowView: (
        Column("WINDOW", lambda v, _: v.name, shrinks=True),
        Column("STATE", lambda v, _: "open" if v.is_begun else "scheduled"),
        Column("START", lambda v, now: format_when(v.start_ns - now), is_number=True),
        Column(
            "END", lambda v, now: format_when(v.end_ns - now) if v.end_ns else "-", is_number=True
        ),
        Column("DRAINED", lambda v, _: f"{v.drained}/{v.agents}", is_number=True),
        Column("TASKS", lambda v, _: str(v.tasks), is_number=True),
        Column("ASKED", lambda v, _: str(v.asked), is_number=True),
        Column("YES", lambda v, _: str(v.accepted), is_number=True),
        Column("NO", lambda v, _: str(v.declined), is_number=True),
    ),
    MasterView: (
        Column("MASTER", lambda v, _: v.address, shrinks=True),
        Column("ROLE", lambda v, _: role_of(v)),
        Column("TERM", lambda v, _: _known(v, v.term), is_number=True),
        Column("COMMITTED", lambda v, _: _known(v, v.committed), is_number=True),
        Column("APPLIED", lambda v, _: _known(v, v.applied), is_number=True),
        Column("LAG", lambda v, _: str(v.lag) if v.member else "-", is_number=True),
        Column("VERSION", lambda v, _: v.version or "-", shrinks=True),
    ),
}


def _known(view: MasterView, number: int) -> str:
    return str(number) if view.is_reachable else "-"


def show(kind: type, views: Sequence[Any], form: str, now_ns: int) -> None:
    """Print views of one kind as `form`: "table" or "json"."""
    if form == "json":
        sys.stdout.write(json.dumps([PLAIN[kind](view) for view in views], indent=2) + "\n")
    else:
        print_table(COLUMNS[kind], views, now_ns, STYLES)
