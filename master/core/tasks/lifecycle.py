"""Task launches, kills and reconciliation."""

from dataclasses import dataclass, replace

from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.effects import ContinueReconciliation
from master.core.events import KillRequested, TaskLaunched
from master.core.records import Framework, KillOrder, Task
from master.core.roles.accounting import charge_task
from master.core.settings import Settings
from master.core.state import State, find_framework
from master.core.tasks.agent_commands import reconciliation_status, send_kill
from master.core.tasks.status_transitions import estimate_status_bytes
from master.core.tasks.status_updates import count
from master.core.timers import TimerKind
from master.core.uploads.records import find_content
from master.core.validation import OPERATIONS_MAX, RECONCILED_MAX
from protocol.messages.framework import KillTask
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.model.bounds import check_count, check_duration
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import AgentId, FrameworkId, TaskId, task_key
from protocol.model.reasons import Reason
from protocol.model.task import TERMINAL
from protocol.support.decision import Refused

# Reconciliation is paged, because a framework's statuses may exceed the 16 MiB send buffer.
PAGE_BYTES_MAX = 256 << 10
PAGES_AT_ONCE = 2  # Further pages wait for a writable connection and behind other commands.


@dataclass(frozen=True, slots=True)
class KillTasks:
    """Kill tasks of the calling framework. An unknown task gets the status UNKNOWN."""

    framework_id: FrameworkId
    kills: tuple[KillTask, ...]


@dataclass(frozen=True, slots=True)
class KillByOperator:
    framework_id: FrameworkId
    task_id: TaskId
    grace_ns: int = 0


@dataclass(frozen=True, slots=True)
class ReconcileTasks:
    """Request the statuses of these tasks, or of all active tasks if none are listed.

    In the second case, only launch numbers greater than `after` are included.
    """

    framework_id: FrameworkId
    tasks: tuple[str, ...]
    after: int = 0


def decide_kill(state: State, command: KillTasks, now_ns: int, settings: Settings) -> Outcome:
    """Request the kills. They are retried until the tasks end.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, TOO_MANY, BAD_DURATION.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    if refused := check_kills(command.kills, settings):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    for kill in command.kills:
        kill_or_report(builder, state, framework, kill)
    return builder.decision()


def decide_kill_by_operator(
    state: State, command: KillByOperator, now_ns: int, settings: Settings
) -> Outcome:
    """Kill a task for an operator. Unlike `decide_kill`, this refuses an unknown or ended task.

    Refuses: UNKNOWN_FRAMEWORK, UNKNOWN_TASK, TASK_ENDED, BAD_DURATION.
    """
    framework = state.frameworks.get(command.framework_id)
    if framework is None:
        text = f"framework {command.framework_id!r} is not known"
        return Refused(Reason.UNKNOWN_FRAMEWORK, text)
    task = find_task(state, framework, command.task_id)
    name = f"task {command.framework_id}/{command.task_id}"
    if task is None:
        return Refused(Reason.UNKNOWN_TASK, f"{name} is not known")
    if task.is_ended:
        return Refused(Reason.TASK_ENDED, f"{name} has already ended: {task.status.state.name}")
    if refused := check_duration("kill grace", command.grace_ns, settings.grace_max_ns):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    request_kill(builder, state, task, TaskReason.KILLED_BY_OPERATOR, command.grace_ns)
    return builder.decision()


def decide_reconcile(
    state: State, command: ReconcileTasks, now_ns: int, settings: Settings
) -> Outcome:
    """Send each task's latest status. The state is replicated, so every result is authoritative.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, TOO_MANY.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    if refused := check_count("tasks to reconcile", len(command.tasks), RECONCILED_MAX):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    if command.tasks:
        for task_id in command.tasks:
            put(builder.updates, framework.id, status_of(state, framework, task_id, now_ns))
    else:
        builder.updates[framework.id] = reconcile_page(builder, state, framework, command.after)
    return builder.decision()


def check_kills(kills: tuple[KillTask, ...], settings: Settings) -> Refused | None:
    """Validate the number of kills and their grace periods."""
    if refused := check_count("kills", len(kills), OPERATIONS_MAX):
        return refused
    for kill in kills:
        subject = f"kill grace of task {kill.task_id[:140]}"
        if refused := check_duration(subject, kill.grace_ns, settings.grace_max_ns):
            return refused
    return None


def kill_or_report(
    builder: DecisionBuilder, state: State, framework: Framework, kill: KillTask
) -> None:
    """Kill a framework's task, or send its status if it is unknown or has ended."""
    task = find_task(state, framework, kill.task_id)
    if task is None or task.is_ended:
        status = status_of(state, framework, kill.task_id, builder.now_ns)
        put(builder.updates, framework.id, status)
    else:
        request_kill(builder, state, task, TaskReason.KILLED_BY_FRAMEWORK, kill.grace_ns)


def find_task(state: State, framework: Framework, task_id: str) -> Task | None:
    """Look up a task among the framework's current tasks and in its history."""
    task = state.tasks.get(task_key(framework.id, task_id))
    return task or framework.history.get(TaskId(task_id))


def status_of(state: State, framework: Framework, task_id: str, now_ns: int) -> TaskStatus:
    """Return the reconciliation result for one task."""
    task = find_task(state, framework, task_id)
    if task is not None:
        if task.pending and task.status.state in (TaskState.FAILED, TaskState.KILLED):
            # The answer may overtake the unacknowledged update. Only the reason tells the framework
            # whether the task failed, was cancelled or was interrupted.
            return replace(task.status, sequence=0)
        return reconciliation_status(task.status)
    return TaskStatus(
        framework_id=framework.id,
        task_id=task_id,
        state=TaskState.UNKNOWN,
        reason=TaskReason.RECONCILIATION,
        message="the task is not known to the master",
        stamp_ns=now_ns,
    )


def reconcile_page(
    builder: DecisionBuilder, state: State, framework: Framework, after: int = 0, page: int = 1
) -> list[TaskStatus]:
    """Return one page of reconciliation results for the active tasks launched after `after`.

    The first pages follow in the next ticks, and the rest when the connection is writable.
    """
    answers: list[TaskStatus] = []
    size = last = 0
    for task_id, launch in framework.tasks.items():
        if launch <= after:
            continue
        status = state.tasks[task_key(framework.id, task_id)].status
        if status.state in TERMINAL:
            continue
        if size >= PAGE_BYTES_MAX:
            if page < PAGES_AT_ONCE:
                key = (framework.id, str(last), str(page + 1))
                builder.set_timer(TimerKind.RECONCILE_PAGE, key, 0)
            else:
                builder.unfinished.append(ContinueReconciliation(framework.id, last))
            break
        size += estimate_status_bytes(status)
        answers.append(reconciliation_status(status))
        last = launch
    return answers


def apply_task_launched(state: State, event: TaskLaunched) -> None:
    framework = state.frameworks[FrameworkId(event.framework_id)]
    agent = state.agents[AgentId(event.agent_id)]
    description = event.description
    key = task_key(framework.id, description.task_id)
    task = Task(
        task_id=TaskId(description.task_id),
        framework_id=framework.id,
        agent_id=agent.id,
        role=event.role,
        launch=event.launch,
        description=description,
        status=TaskStatus(
            framework_id=framework.id,
            task_id=description.task_id,
            agent_id=agent.id,
            launch=event.launch,
            state=TaskState.STAGING,
            stamp_ns=state.now_ns,
        ),
        launched_ns=state.now_ns,
        draws=event.draws,
        waited_ns=event.waited_ns,
        constraints=event.constraints,
    )
    assert key not in state.tasks
    assert event.launch == state.launches_next
    state.launches_next += 1
    state.tasks[key] = task
    framework.tasks[task.task_id] = agent.tasks[key] = task.launch
    framework.live += 1
    framework.description_bytes += estimate_description_bytes(description)
    charge_task(state, task)
    for file in description.container.files:  # A short task may end between two sweeps.
        if found := find_content(state.uploads, task.role, file.digest):
            found.used_ns = state.now_ns
    count(state.task_counts, task)


def apply_kill_requested(state: State, event: KillRequested) -> None:
    task = state.tasks[task_key(event.framework_id, event.task_id)]
    assert not task.is_ended
    task.kill = KillOrder(event.reason, event.grace_ns, state.now_ns)


def request_kill(
    builder: DecisionBuilder, state: State, task: Task, reason: TaskReason, grace_ns: int
) -> None:
    """Record and send a kill. A repeated kill is logged only if its grace period differs."""
    kill = KillOrder(reason, grace_ns, builder.now_ns)
    before = task.kill
    if before is None or before.grace_ns != grace_ns:
        kill = KillOrder(before.reason if before else reason, grace_ns, builder.now_ns)
        builder.events.append(
            KillRequested(task.framework_id, task.task_id, kill.grace_ns, kill.reason)
        )
    if task.agent_id in state.soft.agent_links:
        send_kill(builder, task, kill)
