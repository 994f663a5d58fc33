"""The status update stream of each launch. Updates are retried until the master acknowledges."""

from dataclasses import dataclass, replace

from agent.core.effects import Effect, KillContainer, SendStatuses
from agent.core.events import CheckpointEvent, StateChanged, StatusAcknowledged, TaskForgotten
from agent.core.state import FORGOTTEN_MAX, Reason, State, TaskRecord, initial_check_states
from protocol.messages.agent import StatusAcknowledgement
from protocol.messages.values import TaskReason, TaskState, TaskStatus, Volume
from protocol.model.status_details import without_details
from protocol.support.decision import Decision, Refused
from protocol.support.text import escape

RETRY_NS = 5_000_000_000
MESSAGE_CHARS_MAX = 500  # Keeps a registration with the maximum number of tasks within one frame.


@dataclass(frozen=True, slots=True)
class AcknowledgeStatus:
    """The master committed a launch's status updates up to a sequence number."""

    acknowledgement: StatusAcknowledgement


@dataclass(frozen=True, slots=True)
class Inventory:
    """The tasks and volumes that the agent reports when it registers."""

    tasks: tuple[TaskStatus, ...]
    volumes: tuple[Volume, ...]


Decided = Decision[CheckpointEvent, Effect, Inventory]
Outcome = Decided | Refused


@dataclass(frozen=True, slots=True)
class GetInventory:
    """Request the `Inventory` for a registration.

    This is a command instead of a read so that it is ordered after all earlier launches. A launch
    that is missing from a registration therefore never starts.
    """


@dataclass(frozen=True, slots=True)
class Tick:
    """A timer fired."""


@dataclass(frozen=True, slots=True)
class TakeOver:
    """The checkpoint log is open and accepts commands."""


@dataclass(frozen=True, slots=True)
class RetryPlanned:
    """Soft event: unacknowledged updates and overdue kills are retried at `at_ns`."""

    at_ns: int


def find_live(state: State, launch: int) -> TaskRecord | Refused:
    """Return the record of a non-terminal launch.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = state.tasks.get(launch)
    if record is None:
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {launch}")
    if record.is_ended:
        return Refused(Reason.ENDED_LAUNCH, f"launch {launch}")
    return record


def next_status(
    record: TaskRecord, state: TaskState, reason: TaskReason, message: str, now_ns: int
) -> TaskStatus:
    """Return the next status update of a launch. It keeps the pid and has no exit status.

    The message is escaped and truncated, because it may come from an untrusted source such as a
    remote server and is shown in logs and terminals.
    """
    return replace(
        without_details(record.newest),
        sequence=record.newest.sequence + 1,
        state=state,
        reason=reason,
        message=escape(message)[:MESSAGE_CHARS_MAX],
        stamp_ns=now_ns,
    )


def plan_retry(state: State, now_ns: int) -> tuple[RetryPlanned, ...]:
    """Return the soft event that schedules a retry, unless one is already scheduled."""
    return (RetryPlanned(now_ns + RETRY_NS),) if state.retry_ns <= now_ns else ()


def decide_acknowledge(state: State, command: AcknowledgeStatus) -> Outcome:
    """Drop acknowledged updates, and forget the launch once its terminal update is acknowledged.

    Refuses: UNKNOWN_LAUNCH for a forgotten launch; UNKNOWN_STATUS for an update that was never
    sent.
    """
    ack = command.acknowledgement
    record = state.tasks.get(ack.launch)
    if record is None:
        return Refused(Reason.UNKNOWN_LAUNCH)
    names = (record.framework_id, record.description.task_id)
    if names != (ack.framework_id, ack.task_id) or ack.sequence > record.newest.sequence:
        return Refused(Reason.UNKNOWN_STATUS, f"launch {ack.launch} sequence {ack.sequence}")
    if not record.pending or ack.sequence < record.pending[0].sequence:
        return Decision()  # Duplicate acknowledgement.
    acknowledged = StatusAcknowledged(*names, ack.launch, ack.sequence)
    if not record.is_ended or ack.sequence < record.newest.sequence:
        return Decision(events=(acknowledged,))
    return Decision(
        events=(acknowledged, TaskForgotten(*names, ack.launch)),
    )


def decide_inventory(state: State) -> Outcome:
    """Reply with the latest status of every known launch, and with every volume."""
    tasks = tuple(record.newest for record in state.tasks.values())
    return Decision(reply=Inventory(tasks, tuple(state.volumes.values())))


def decide_take_over(state: State, now_ns: int) -> Outcome:
    """Delay the first retry to leave time for recovery and registration."""
    return Decision(soft=(RetryPlanned(now_ns + RETRY_NS),))


def decide_tick(state: State, now_ns: int) -> Outcome:
    """Retry unacknowledged status updates and overdue kills if the retry time has come."""
    if now_ns < state.retry_ns:
        return Decision()
    effects = reconcile(state, now_ns)
    return Decision(effects=effects, soft=(RetryPlanned(now_ns + RETRY_NS),))


def reconcile(state: State, now_ns: int) -> tuple[Effect, ...]:
    """Return effects for all unacknowledged status updates and all overdue kills."""
    kills = [
        KillContainer(launch, 0)
        for launch in state.dying
        if (kill := state.tasks[launch].kill) and kill.deadline_ns <= now_ns
    ]
    statuses = tuple(
        status for launch in state.unacknowledged for status in state.tasks[launch].pending
    )
    return (*kills, SendStatuses(statuses)) if statuses else tuple(kills)


def due(state: State) -> int | None:
    """Return the time of the next retry, or None if nothing is outstanding."""
    return state.retry_ns if state.unacknowledged or state.dying else None


def apply_state_changed(state: State, event: StateChanged) -> None:
    """Make the update the launch's latest status and queue it for acknowledgement."""
    status = event.status
    record = state.tasks[status.launch]
    assert not record.is_ended
    is_start = status.pid and not record.is_started
    assert status.sequence == record.newest.sequence + 1
    record.newest = status
    record.told = max(record.told, event.told)
    if event.resources:
        record.description = replace(record.description, resources=event.resources)
    if is_start:
        if record.description.execution.is_executor and not record.kill:
            state.awaited[record.launch] = 0
        record.started_ns = status.stamp_ns
        if record.description.completion_ns and not record.kill:
            state.timed[status.launch] = status.stamp_ns + record.description.completion_ns
        watch_checks(state, record)
    record.start_ticks = event.start_ticks
    record.pending.append(status)
    state.unacknowledged[record.launch] = None
    if record.is_ended:
        del state.live[record.key]
        state.dying.pop(record.launch, None)
        state.timed.pop(record.launch, None)
        state.checked.pop(record.launch, None)
        state.awaited.pop(record.launch, None)


def watch_checks(state: State, record: TaskRecord) -> None:
    """Schedule the checks of a task that is running and is not being killed."""
    checks = record.description.checks
    if checks and record.is_started and not record.is_ended and not record.kill:
        state.checked[record.launch] = initial_check_states(
            checks, record.started_ns, record.newest.health, record.newest.readiness
        )


def apply_acknowledged(state: State, event: StatusAcknowledged) -> None:
    """Remove the updates up to the acknowledged sequence number from the retry queue."""
    record = state.tasks[event.launch]
    record.pending = [status for status in record.pending if status.sequence > event.sequence]
    if not record.pending:
        del state.unacknowledged[event.launch]


def apply_forgotten(state: State, event: TaskForgotten) -> None:
    """Remove a finished or rejected launch. Its number is kept to detect duplicates."""
    record = state.tasks.pop(event.launch, None)
    assert record is None or (record.is_ended and not record.pending)
    state.forgotten[event.launch] = None
    if len(state.forgotten) > FORGOTTEN_MAX:
        del state.forgotten[next(iter(state.forgotten))]


def apply_retry_planned(state: State, event: RetryPlanned) -> None:
    """Store the time of the next retry."""
    state.retry_ns = event.at_ns


PENDING_MAX = 8  # With this many unacknowledged updates of a launch, notices are not reported.


@dataclass(frozen=True, slots=True)
class TaskThrottled:
    """Throttling of a running task started or stopped."""

    launch: int
    text: str


@dataclass(frozen=True, slots=True)
class ChildOutOfMemory:
    """The kernel killed a process of a task that keeps running."""

    launch: int
    text: str


def decide_notice(state: State, command: TaskThrottled | ChildOutOfMemory, now_ns: int) -> Outcome:
    """Report throttling or an OOM kill in a status update, unless too many are unacknowledged."""
    record = state.tasks.get(command.launch)
    if record is None or record.is_ended or not record.is_started:
        return Decision()
    if record.kill or len(record.pending) >= PENDING_MAX:
        return Decision()
    reason = TaskReason.THROTTLED if isinstance(command, TaskThrottled) else TaskReason.MEMORY_LIMIT
    status = next_status(record, record.newest.state, reason, command.text, now_ns)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=plan_retry(state, now_ns),
    )
