"""Names the drain, maintenance window or booking for which the master killed a task."""

from master.allocator.role_tree import is_within
from master.core.records import Task
from master.core.reservations.booking_amounts import (
    OPEN,
    booked_of,
    concerns,
    name_of,
    phase_of,
    wanted_of,
)
from master.core.state import State, wall_time_of
from protocol.messages.values import TaskReason, TaskStatus
from protocol.model.task import BOOKING_CAUSE


def describe_kill(state: State, task: Task, status: TaskStatus, now_ns: int) -> str:
    """Return the message for a status from the agent, with the cause if the task was killed."""
    if task.kill is None or status.reason != task.kill.reason:
        return status.message
    cause = ""
    if status.reason is TaskReason.AGENT_DRAINING:
        cause = _drain_of(state, task)
    elif status.reason is TaskReason.PREEMPTED:
        cause = _booking_of(state, task, wall_time_of(state, now_ns))
    return f"{cause} ({status.message})" if cause and status.message else cause or status.message


def _drain_of(state: State, task: Task) -> str:
    drain = state.agents[task.agent_id].drain
    if drain is not None and drain.window:
        return f"agent {task.agent_id} was drained for the maintenance window {drain.window}"
    by = f" by {drain.by}" if drain is not None and drain.by else ""
    return f"agent {task.agent_id} was drained{by}"


def _booking_of(state: State, task: Task, wall_ns: int) -> str:
    """Name a booking that kills tasks and lacks resources on the agent, if there is one."""
    agent = state.agents[task.agent_id]
    for booking in state.bookings.values():
        is_killing = booking.is_killing and phase_of(booking, wall_ns) == OPEN
        if not is_killing or is_within(task.role, booking.role) or not concerns(booking, agent):
            continue
        if not booked_of(agent, name_of(booking)).contains(wanted_of(booking, agent)):
            return f"{BOOKING_CAUSE} {booking.id} of role {booking.role}"
    return ""
