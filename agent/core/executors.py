"""Decisions about custom executors: subscription, status updates and timeouts."""

from dataclasses import dataclass, replace

from agent.core.effects import Effect, FitExecutor, KillContainer, SendStatuses, TellExecutor
from agent.core.events import CheckpointEvent, StateChanged
from agent.core.executor_tasks import executor_of, orphan, tasks_of
from agent.core.kills import OWN_FAULTS, AcceptKill, decide_settle, kill_of
from agent.core.state import Reason, State, TaskRecord
from agent.core.status_updates import Outcome, next_status, plan_retry
from agent.core.tasks import end_task
from protocol.messages.executor import ExecutorAcknowledge, ExecutorStatus, LaunchInExecutor
from protocol.messages.values import TaskReason, TaskState, TaskStatus
from protocol.support.decision import Decision, Refused

SILENCE_NS_MAX = 60_000_000_000  # An executor that stays unsubscribed this long is killed.
# If a killed task outlives its grace period by this much, its executor is killed immediately.
OVERDUE_NS = 500_000_000
AT_ONCE_NS = 1  # The shortest grace period. A value of 0 would select the default.
# With this many unacknowledged updates of a task, further non-terminal updates are dropped.
PENDING_MAX = 8


@dataclass(frozen=True, slots=True)
class ExecutorLinked:
    """An executor subscribed and listed the launches that it runs."""

    executor: int
    launches: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class ExecutorUnlinked:
    """An executor's connection closed. The executor may reconnect."""

    executor: int


@dataclass(frozen=True, slots=True)
class ExecutorTold:
    """An executor sent a status update for one of its tasks."""

    executor: int
    status: ExecutorStatus


@dataclass(frozen=True, slots=True)
class ExecutorAwaited:
    """Soft event: the executor must subscribe by `until_ns`, or has subscribed if it is 0."""

    executor: int
    until_ns: int


def decide(
    state: State, command: ExecutorLinked | ExecutorTold | ExecutorUnlinked, now_ns: int
) -> Outcome:
    """Handle an executor's subscription, status update or disconnect."""
    match command:
        case ExecutorLinked():
            return decide_linked(state, command, now_ns)
        case ExecutorTold():
            return decide_told(state, command, now_ns)
        case ExecutorUnlinked():  # Allow time to reconnect.
            until_ns = now_ns + SILENCE_NS_MAX
            return Decision(soft=(ExecutorAwaited(command.executor, until_ns),))


def decide_linked(state: State, command: ExecutorLinked, now_ns: int) -> Outcome:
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
            effects.append(hand_over(executor, record))
        else:
            text = "killed before it started" if record.kill else "unknown to its executor"
            status = _last_status(record, executor, TaskState.FAILED, text, now_ns)
            ended = end_task(state, record, status, now_ns)
            events += ended.events
            effects += ended.effects
    effects += _kills_again(executor, now_ns)
    soft = (ExecutorAwaited(command.executor, 0), *plan_retry(state, now_ns))
    return Decision(tuple(events), soft, tuple(effects))


def decide_told(state: State, command: ExecutorTold, now_ns: int) -> Outcome:
    """Checkpoint a new status update from an executor and acknowledge it."""
    told = command.status
    heard = TellExecutor(command.executor, ExecutorAcknowledge(told.launch, told.sequence))
    record = state.tasks.get(told.launch)
    if record is None or record.is_ended or told.sequence <= record.told:
        return Decision(effects=(heard,))
    executor = executor_of(state, record.order)
    if executor is None or executor.launch != command.executor:
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {told.launch} belongs to another executor")
    if told.state not in (TaskState.RUNNING, TaskState.STARTING):
        status = _last_status(record, executor, told.state, told.message, now_ns)
        ended = end_task(state, record, status, now_ns)
        fitted = FitExecutor(executor.launch)
        return replace(ended, effects=(*ended.effects, heard, fitted))
    if len(record.pending) >= PENDING_MAX:
        return Decision(effects=(heard,))
    kind = TaskState.KILLING if record.kill else TaskState.RUNNING
    reason = record.kill.reason if record.kill else TaskReason.NONE
    status = next_status(record, kind, reason, told.message, now_ns)
    status = replace(status, pid=executor.newest.pid)
    return Decision(
        events=(StateChanged(status, executor.start_ticks, told.sequence),),
        effects=(SendStatuses((status,)), heard),
        soft=plan_retry(state, now_ns),
    )


def decide_share(state: State, now_ns: int) -> Outcome:
    """Propagate the exits that happened while the agent was down to groups and executor tasks."""
    settled = decide_settle(state, now_ns)
    events, effects = list(settled.events), list(settled.effects)
    for record in state.tasks.values():
        if record.is_ended and record.description.execution.is_executor:
            lost = orphan(state, record, record.newest, now_ns)
            events += lost[0]
            effects += lost[1]
    return Decision(tuple(events), settled.soft, tuple(effects))


def find_failing(state: State, now_ns: int) -> dict[int, AcceptKill]:
    """Return kills for executors that did not subscribe or did not kill a task in time."""
    found = {}
    for launch, until_ns in state.awaited.items():
        if 0 < until_ns <= now_ns:
            text = f"the executor did not subscribe within {SILENCE_NS_MAX // 10**9} s"
            found[launch] = kill_of(state.tasks[launch], TaskReason.EXECUTOR_SILENT, text)
    for record, overdue_ns in _overdue(state):
        executor = executor_of(state, record.order)
        if overdue_ns <= now_ns and executor is not None and not executor.kill:
            text = f"did not kill task {record.description.task_id} within the grace period"
            found[executor.launch] = kill_of(executor, TaskReason.EXECUTOR_SILENT, text, AT_ONCE_NS)
    return found


def await_silent(state: State, now_ns: int) -> list[ExecutorAwaited]:
    """Return subscription deadlines for the executors that have none yet, as after a restart."""
    fresh = [launch for launch, until_ns in state.awaited.items() if not until_ns]
    return [ExecutorAwaited(launch, now_ns + SILENCE_NS_MAX) for launch in fresh]


def due(state: State) -> list[int]:
    """Return the executors' subscription deadlines and task kill deadlines."""
    overdue = [
        overdue_ns
        for record, overdue_ns in _overdue(state)
        if (executor := executor_of(state, record.order)) is not None and not executor.kill
    ]
    return [*state.awaited.values(), *overdue]


def hand_over(executor: TaskRecord, record: TaskRecord) -> TellExecutor:
    """Return the effect that sends a task to its executor."""
    return TellExecutor(executor.launch, LaunchInExecutor(record.launch, record.description))


def apply_awaited(state: State, event: ExecutorAwaited) -> None:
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


def _overdue(state: State) -> list[tuple[TaskRecord, int]]:
    """Return the executor tasks being killed, each with the time to kill its executor instead."""
    dying = (state.tasks[launch] for launch in state.dying)
    return [
        (record, record.kill.deadline_ns + OVERDUE_NS)
        for record in dying
        if record.kill and record.is_started and record.description.execution.executor
    ]


def _last_status(
    record: TaskRecord, executor: TaskRecord, told: TaskState, text: str, now_ns: int
) -> TaskStatus:
    """Return a task's terminal status from its executor's report and any pending kill."""
    kill = record.kill or executor.kill
    if told is TaskState.FINISHED:
        return next_status(record, told, TaskReason.NONE, text, now_ns)
    if kill is None:
        return next_status(record, TaskState.FAILED, TaskReason.NONE, text, now_ns)
    kind = TaskState.FAILED if kill.reason in OWN_FAULTS else TaskState.KILLED
    words = "; ".join(filter(None, (kill.text, text)))
    return next_status(record, kind, kill.reason, words, now_ns)
