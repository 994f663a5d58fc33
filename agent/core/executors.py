"""Decisions about custom executors: subscription, status updates and timeouts."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from agent.core.effects import Effect, KillContainer, ResizeExecutor, SendStatuses, SendToExecutor
from agent.core.events import CheckpointEvent, StateChanged
from agent.core.executor_tasks import end_executor_tasks, executor_of, tasks_of
from agent.core.kills import AcceptKill, decide_kill_dependents, kill_of, state_after_kill
from agent.core.state import Reason, State, TaskRecord
from agent.core.status_updates import Outcome, next_status, plan_retry
from agent.core.tasks import end_task
from protocol.messages.executor import ExecutorAcknowledge, ExecutorStatus, LaunchInExecutor
from protocol.messages.values import TaskDescription, TaskReason, TaskState, TaskStatus
from protocol.support.decision import Decision, Refused

SUBSCRIBE_TIMEOUT_NS = 60_000_000_000  # An executor that stays unsubscribed this long is killed.
# A killed task that outlives its grace period by this much is overdue (see `_overdue`).
OVERDUE_NS = 500_000_000
NO_GRACE_NS = 1  # The shortest grace period. A value of 0 would select the default.
# With this many unacknowledged updates of a task, its executor's next status has to wait. The
# master's limit on pending updates depends on this number.
PENDING_MAX = 8
# These kills concern only the framework itself, so they do not justify killing its other tasks.
IGNORABLE_REASONS = (
    TaskReason.KILLED_BY_FRAMEWORK,
    TaskReason.UNHEALTHY,
    TaskReason.COMPLETION_TIME,
)


@dataclass(frozen=True, slots=True)
class ExecutorConnected:
    """An executor subscribed and listed the launches that it runs."""

    executor: int
    launches: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class ExecutorDisconnected:
    """An executor's connection closed. The executor may reconnect."""

    executor: int


@dataclass(frozen=True, slots=True)
class ExecutorReported:
    """An executor sent a status update for one of its tasks."""

    executor: int
    status: ExecutorStatus


@dataclass(frozen=True, slots=True)
class SubscriptionDeadlineSet:
    """Soft event: the executor must subscribe by `until_ns`, or has subscribed if it is 0."""

    executor: int
    until_ns: int


def decide(
    state: State, command: ExecutorConnected | ExecutorReported | ExecutorDisconnected, now_ns: int
) -> Outcome:
    """Handle an executor's subscription, status update or disconnect."""
    match command:
        case ExecutorConnected():
            return decide_connected(state, command, now_ns)
        case ExecutorReported():
            return decide_reported(state, command, now_ns)
        case ExecutorDisconnected():  # Allow time to reconnect.
            until_ns = now_ns + SUBSCRIBE_TIMEOUT_NS
            return Decision(soft=(SubscriptionDeadlineSet(command.executor, until_ns),))


def decide_connected(state: State, command: ExecutorConnected, now_ns: int) -> Outcome:
    """Send the executor its undelivered tasks, and end the tasks that it no longer has.

    Refuses: UNKNOWN_LAUNCH if the executor is not known to be running. The executor retries.
    """
    executor = state.tasks.get(command.executor)
    if executor is None or executor.is_ended or not executor.is_started:
        return Refused(Reason.UNKNOWN_LAUNCH, f"executor {command.executor}")
    events: list[CheckpointEvent] = []
    effects: list[Effect] = []
    for record in tasks_of(state, executor):
        if record.launch in command.launches:
            effects += _kills_again(record, now_ns)
        elif not record.is_started and not record.kill:
            effects.append(send_task(executor, record))
        else:
            text = "killed before it started" if record.kill else "unknown to its executor"
            status = _last_status(record, executor, TaskState.FAILED, text, now_ns)
            ended = end_task(state, record, status, now_ns)
            events += ended.events
            effects += ended.effects
    effects += _kills_again(executor, now_ns)
    soft = (SubscriptionDeadlineSet(command.executor, 0), *plan_retry(state, now_ns))
    return Decision(tuple(events), soft, tuple(effects))


def decide_reported(state: State, command: ExecutorReported, now_ns: int) -> Outcome:
    """Checkpoint a new status update from an executor and acknowledge it.

    Refuses: UNKNOWN_LAUNCH; BACKLOGGED if the update must be submitted again later.
    """
    update = command.status
    acknowledgement = SendToExecutor(
        command.executor, ExecutorAcknowledge(update.launch, update.sequence)
    )
    record = state.tasks.get(update.launch)
    if record is None or record.is_ended or update.sequence <= record.told:
        return Decision(effects=(acknowledgement,))
    executor = executor_of(state, record.launch_message)
    if executor is None or executor.launch != command.executor:
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {update.launch} belongs to another executor")
    if is_backlogged(record, update):
        return Refused(Reason.BACKLOGGED, f"launch {update.launch}")
    if update.state not in (TaskState.RUNNING, TaskState.STARTING):
        status = _last_status(record, executor, update.state, update.message, now_ns)
        ended = end_task(state, record, _with_details(status, update), now_ns)
        fitted = ResizeExecutor(executor.launch)
        return replace(ended, effects=(*ended.effects, acknowledgement, fitted))
    kind = TaskState.KILLING if record.kill else TaskState.RUNNING
    reason = record.kill.reason if record.kill else TaskReason.NONE
    status = next_status(record, kind, reason, update.message, now_ns)
    status = _with_details(replace(status, pid=executor.newest.pid), update)
    return Decision(
        events=(StateChanged(status, executor.start_ticks, update.sequence),),
        effects=(SendStatuses((status,)), acknowledgement),
        soft=plan_retry(state, now_ns),
    )


def is_backlogged(record: TaskRecord, update: ExecutorStatus) -> bool:
    """Return whether a new update must wait until the master has acknowledged earlier ones."""
    is_new = update.sequence > record.told and not record.is_ended
    return is_new and len(record.pending) >= PENDING_MAX


def decide_propagate_exits(state: State, now_ns: int) -> Outcome:
    """Propagate the exits that happened while the agent was down to groups and executor tasks."""
    settled = decide_kill_dependents(state, now_ns)
    events, effects = list(settled.events), list(settled.effects)
    for record in state.tasks.values():
        if record.is_ended and record.description.execution.is_executor:
            lost = end_executor_tasks(state, record, record.newest, now_ns)
            events += lost[0]
            effects += lost[1]
    return Decision(tuple(events), settled.soft, tuple(effects))


def find_failing(state: State, now_ns: int) -> dict[int, AcceptKill]:
    """Return kills for executors that did not subscribe or did not kill a task in time."""
    found = {}
    for launch, until_ns in state.awaited.items():
        if 0 < until_ns <= now_ns:
            text = f"the executor did not subscribe within {SUBSCRIBE_TIMEOUT_NS // 10**9} s"
            found[launch] = kill_of(state.tasks[launch], TaskReason.EXECUTOR_SILENT, text)
    for executor, record, overdue_ns in _overdue(state):
        if overdue_ns <= now_ns:
            text = f"did not kill task {record.description.task_id} within the grace period"
            found[executor.launch] = kill_of(
                executor, TaskReason.EXECUTOR_SILENT, text, NO_GRACE_NS
            )
    return found


def start_subscription_timers(state: State, now_ns: int) -> list[SubscriptionDeadlineSet]:
    """Return subscription deadlines for the executors that have none yet, as after a restart."""
    fresh = [launch for launch, until_ns in state.awaited.items() if not until_ns]
    return [SubscriptionDeadlineSet(launch, now_ns + SUBSCRIBE_TIMEOUT_NS) for launch in fresh]


def due(state: State) -> list[int]:
    """Return the executors' subscription deadlines and task kill deadlines."""
    return [*state.awaited.values(), *(overdue_ns for _, _, overdue_ns in _overdue(state))]


def send_task(executor: TaskRecord, record: TaskRecord) -> SendToExecutor:
    """Return the effect that sends a task to its executor."""
    return SendToExecutor(executor.launch, LaunchInExecutor(record.launch, record.description))


def apply_subscription_deadline(state: State, event: SubscriptionDeadlineSet) -> None:
    """Set or clear an executor's subscription deadline."""
    record = state.tasks.get(event.executor)
    is_running = (
        record is not None
        and record.description.execution.is_executor
        and record.is_started
        and not record.is_ended
        and not record.kill
    )
    if event.until_ns and is_running:
        state.awaited[event.executor] = event.until_ns
    else:
        state.awaited.pop(event.executor, None)


def _kills_again(record: TaskRecord, now_ns: int) -> list[Effect]:
    if record.kill is None:
        return []
    return [KillContainer(record.launch, max(0, record.kill.deadline_ns - now_ns))]


def _overdue(state: State) -> Iterator[tuple[TaskRecord, TaskRecord, int]]:
    """Yield an executor, a task of it that is being killed, and the time to kill the executor.

    An ignorable kill is enforced only when the executor has no other task to lose.
    """
    last_deadlines: dict[int, int | None] = {}
    for launch in state.dying:
        record = state.tasks[launch]
        if not (record.kill and record.is_started and record.description.execution.executor):
            continue
        executor = executor_of(state, record.launch_message)
        if executor is None or executor.kill:
            continue
        deadline_ns: int | None = record.kill.deadline_ns
        if _is_ignorable(record.description, record.kill.reason):
            if executor.launch not in last_deadlines:
                last_deadlines[executor.launch] = _last_deadline(state, executor)
            deadline_ns = last_deadlines[executor.launch]
        if deadline_ns is not None:
            yield executor, record, deadline_ns + OVERDUE_NS


def _is_ignorable(description: TaskDescription, reason: TaskReason) -> bool:
    """A kill keeps its first reason, so it must not hide a later preemption or cut-off."""
    must_stop = description.cut_off_ns or description.is_preemptible or description.is_revocable
    return reason in IGNORABLE_REASONS and not must_stop


def _last_deadline(state: State, executor: TaskRecord) -> int | None:
    """Return the latest kill deadline of an executor's tasks, or None if one is not killed."""
    kills = [record.kill for record in tasks_of(state, executor)]
    return max(kill.deadline_ns for kill in kills if kill) if all(kills) else None


def _with_details(status: TaskStatus, update: ExecutorStatus) -> TaskStatus:
    return replace(status, data=update.data, labels=update.labels, opaque=update.opaque)


def _last_status(
    record: TaskRecord, executor: TaskRecord, reported: TaskState, text: str, now_ns: int
) -> TaskStatus:
    """Return a task's terminal status from its executor's report and any pending kill."""
    kill = record.kill or executor.kill
    # A task that exits cleanly when its host shuts down has not finished its work.
    is_interrupted = kill is not None and kill.reason is TaskReason.AGENT_RESTARTED
    if reported is TaskState.FINISHED and not is_interrupted:
        return next_status(record, reported, TaskReason.NONE, text, now_ns)
    if kill is None:
        return next_status(record, TaskState.FAILED, TaskReason.NONE, text, now_ns)
    message = "; ".join(filter(None, (kill.text, text)))
    return next_status(record, state_after_kill(kill.reason), kill.reason, message, now_ns)
