"""Builds task commands and status updates, and sets the timers that resend them."""

from dataclasses import replace

from master.core.decision_builder import Draft, put
from master.core.records import Framework, KillOrder, ResizeOrder, Task
from master.core.state import State
from master.core.timers import AlarmKind
from protocol.messages.agent import Kill, Launch, Resize, StatusAcknowledgement
from protocol.messages.values import TaskDescription, TaskReason, TaskStatus
from protocol.model.ids import TaskKey


def launch_of(state: State, task: Task) -> Launch:
    """Return the launch command for an existing task."""
    framework = state.frameworks[task.framework_id]
    return order_of(framework, task.launch, task.role, task.description)


def order_of(framework: Framework, launch: int, role: str, description: TaskDescription) -> Launch:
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


def answer_of(status: TaskStatus) -> TaskStatus:
    """Return the status as a reconciliation result, which has no sequence number."""
    return replace(status, sequence=0, reason=TaskReason.RECONCILIATION)


def order_launch(draft: Draft, state: State, task: Task) -> None:
    """Send the launch, and resend it until the agent reports on the task."""
    put(draft.launches, task.agent_id, launch_of(state, task))
    await_launch(draft, task.key)


def order_kill(draft: Draft, task: Task, kill: KillOrder) -> None:
    """Send the kill, and resend it until the task ends."""
    put(draft.kills, task.agent_id, kill_of(task, kill))
    await_kill(draft, task.key)


def order_resize(draft: Draft, task: Task, order: ResizeOrder) -> None:
    """Send the resize, and resend it until the agent completes or refuses it."""
    resize = Resize(task.framework_id, task.task_id, task.launch, order.number, order.resources)
    put(draft.resizes, task.agent_id, resize)
    draft.alarm(AlarmKind.RESIZE_UNANSWERED, (task.key,), draft.settings.kill_resend_ns)


def order_updates(draft: Draft, task: Task) -> None:
    """Send the task's pending updates, and resend them until the framework acknowledges them."""
    draft.updates.setdefault(task.framework_id, []).extend(task.pending)
    await_acknowledgement(draft, task.key)


def await_launch(draft: Draft, key: TaskKey) -> None:
    draft.alarm(AlarmKind.LAUNCH_UNANSWERED, (key,), draft.settings.launch_resend_ns)


def await_kill(draft: Draft, key: TaskKey) -> None:
    draft.alarm(AlarmKind.KILL_UNANSWERED, (key,), draft.settings.kill_resend_ns)


def await_acknowledgement(draft: Draft, key: TaskKey) -> None:
    draft.alarm(AlarmKind.UPDATE_UNANSWERED, (key,), draft.settings.update_resend_ns)
