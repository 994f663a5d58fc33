"""Builds task commands and status updates, and sets the timers that resend them."""

from dataclasses import replace

from master.core.decision_builder import DecisionBuilder, put
from master.core.records import Framework, KillOrder, ResizeOrder, Task
from master.core.restore_offset import offset_of, outgoing_status
from master.core.state import State
from master.core.timers import TimerKind
from protocol.messages.agent import Kill, Launch, Resize, StatusAcknowledgement
from protocol.messages.values import TaskDescription, TaskReason, TaskStatus
from protocol.model.ids import TaskKey


def launch_of(state: State, task: Task) -> Launch:
    """Return the launch command for an existing task."""
    framework = state.frameworks[task.framework_id]
    return build_launch(framework, task.launch, task.role, task.description)


def build_launch(
    framework: Framework, launch: int, role: str, description: TaskDescription
) -> Launch:
    """Build a launch command, including the framework's user and principal."""
    return Launch(
        launch=launch,
        framework_id=framework.id,
        role=role,
        description=description,
        user=description.user or framework.user,
        principal=framework.principal,
    )


def kill_of(task: Task, kill: KillOrder) -> Kill:
    """Return the kill command for a task. A grace period of 0 selects the agent's default."""
    grace_ns = kill.grace_ns or task.description.kill_grace_ns
    return Kill(task.framework_id, task.task_id, task.launch, grace_ns, kill.reason)


def acknowledgement_of(status: TaskStatus) -> StatusAcknowledgement:
    """Return the acknowledgement that stops the agent from resending the status."""
    return StatusAcknowledgement(
        status.framework_id, status.task_id, status.launch, status.sequence
    )


def reconciliation_status(status: TaskStatus) -> TaskStatus:
    """Return the status as a reconciliation result, which has no sequence number."""
    return replace(status, sequence=0, reason=TaskReason.RECONCILIATION)


def send_launch(builder: DecisionBuilder, state: State, task: Task) -> None:
    """Send the launch, and resend it until the agent reports on the task."""
    put(builder.launches, task.agent_id, launch_of(state, task))
    schedule_launch_retry(builder, task.key)


def send_kill(builder: DecisionBuilder, task: Task, kill: KillOrder) -> None:
    """Send the kill, and resend it until the task ends."""
    put(builder.kills, task.agent_id, kill_of(task, kill))
    schedule_kill_retry(builder, task.key)


def send_resize(builder: DecisionBuilder, state: State, task: Task, order: ResizeOrder) -> None:
    """Send the resize, and resend it until the agent completes or refuses it."""
    number = order.number + offset_of(state, task)
    resize = Resize(task.framework_id, task.task_id, task.launch, number, order.resources)
    put(builder.resizes, task.agent_id, resize)
    builder.set_timer(TimerKind.RESIZE_RETRY, (task.key,), builder.settings.kill_resend_ns)


def send_updates(builder: DecisionBuilder, state: State, task: Task) -> None:
    """Send the task's pending updates, and resend them until the framework acknowledges them."""
    updates = builder.updates.setdefault(task.framework_id, [])
    updates.extend(outgoing_status(state, task, status) for status in task.pending)
    schedule_update_retry(builder, task.key)


def schedule_launch_retry(builder: DecisionBuilder, key: TaskKey) -> None:
    builder.set_timer(TimerKind.LAUNCH_RETRY, (key,), builder.settings.launch_resend_ns)


def schedule_kill_retry(builder: DecisionBuilder, key: TaskKey) -> None:
    builder.set_timer(TimerKind.KILL_RETRY, (key,), builder.settings.kill_resend_ns)


def schedule_update_retry(builder: DecisionBuilder, key: TaskKey) -> None:
    builder.set_timer(TimerKind.UPDATE_RETRY, (key,), builder.settings.update_resend_ns)
