"""Decisions that kill tasks, including the other members of their task groups."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from agent.core import groups
from agent.core.effects import DestroyContainer, Effect, KillContainer, SendStatuses
from agent.core.events import CheckpointEvent, KillAccepted, StateChanged
from agent.core.state import KillIntent, Reason, State, TaskRecord
from agent.core.status_updates import Decided, Outcome, find_live, next_status, plan_retry
from protocol.messages.agent import Kill, Launch
from protocol.messages.values import TaskDescription, TaskReason, TaskState, TaskStatus, Verdict
from protocol.model.ids import task_key
from protocol.model.task import members_of
from protocol.support.decision import Decision, Refused

GRACE_NS_MAX = 3600 * 1_000_000_000  # Grace periods are capped at one hour.
# These reasons for a kill are the task's own failure.
FAILURE_REASONS = (TaskReason.COMPLETION_TIME, TaskReason.UNHEALTHY, TaskReason.DISK_LIMIT)


@dataclass(frozen=True, slots=True)
class AcceptKill:
    """Kill a task. `text` adds detail to the kill's reason."""

    kill: Kill
    text: str = ""


@dataclass(frozen=True, slots=True)
class KillAll:
    """Kill all tasks, because the master marked this agent as gone."""


@dataclass(frozen=True, slots=True)
class PropagateExits:
    """Kill the tasks that depend on tasks that exited while the agent was down."""


def decide_kill(state: State, command: AcceptKill, now_ns: int) -> Outcome:
    """Checkpoint the kill, then signal the task. A shorter grace period replaces an earlier one.

    Refuses: UNKNOWN_LAUNCH. The master learns the agent's launches from the registration.
    """
    kill = command.kill
    record = state.tasks.get(kill.launch)
    if record is None or record.key != task_key(kill.framework_id, kill.task_id):
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {kill.launch}")
    if record.is_ended:
        return Decision(effects=(SendStatuses(tuple(record.pending)),))
    return kill_together(state, (command,), now_ns)


def decide_kill_all(state: State, now_ns: int) -> Outcome:
    """Kill every live task."""
    live = (state.tasks[launch] for launch in state.live.values())
    kills = (kill_of(record, TaskReason.AGENT_GONE) for record in live)
    return kill_each(state, kills, now_ns)


def decide_kill_dependents(state: State, now_ns: int) -> Decided:
    """Kill the group members of terminal tasks, as if each exit had been seen when it happened."""
    kills: dict[int, AcceptKill] = {}
    for record in state.tasks.values():
        if record.is_ended:
            for each in kills_after(state, record, record.newest):
                kills.setdefault(each.kill.launch, each)
    return kill_each(state, kills.values(), now_ns)


def kill_of(
    record: TaskRecord, reason: TaskReason, text: str = "", grace_ns: int = 0
) -> AcceptKill:
    """Build the command that kills the task of `record`."""
    task_id = record.description.task_id
    return AcceptKill(Kill(record.framework_id, task_id, record.launch, grace_ns, reason), text)


def grace_of(state: State, description: TaskDescription, requested_ns: int = 0) -> int:
    """Return the grace period of a kill: the requested one, the task's own or the default."""
    grace_ns = requested_ns or description.kill_grace_ns or state.grace_ns
    return max(0, min(grace_ns, GRACE_NS_MAX))


def state_after_kill(reason: TaskReason) -> TaskState:
    """Return the terminal state of a killed task. A shutdown gives the same state as a reboot."""
    has_failed = reason in FAILURE_REASONS or reason is TaskReason.AGENT_RESTARTED
    return TaskState.FAILED if has_failed else TaskState.KILLED


def kill_together(state: State, commands: Iterable[AcceptKill], now_ns: int) -> Decided:
    """Kill live tasks and the group members that end with them. Each task is killed once."""
    kills = {command.kill.launch: command for command in commands}
    for command in tuple(kills.values()):
        kill, record = command.kill, state.tasks[command.kill.launch]
        is_own = kill.reason in FAILURE_REASONS
        reason = TaskReason.GROUP_ENDED if is_own else kill.reason
        text = f"killed with task {kill.task_id} of its group" + (
            f": {command.text}" if is_own else ""
        )
        chosen_ns = 0 if kill.grace_ns == record.description.kill_grace_ns else kill.grace_ns
        for other in groups.dependents_of(state, record):
            kills.setdefault(other.launch, kill_of(other, reason, text, chosen_ns))
    return kill_each(state, kills.values(), now_ns)


def kills_after(state: State, record: TaskRecord, status: TaskStatus) -> Iterable[AcceptKill]:
    """Return the kills of group members that follow from this terminal status."""
    has_finished = status.state is TaskState.FINISHED
    text = f"task {status.task_id} of its group has {'finished' if has_finished else 'ended'}"
    text += f": {status.message}" if status.message and not has_finished else ""
    is_interrupted = status.reason is TaskReason.AGENT_RESTARTED
    return [
        kill_of(other, status.reason if is_interrupted else TaskReason.GROUP_ENDED, text)
        for other in groups.dependents_of(state, record, has_finished=has_finished)
        if not other.kill
    ]


def kills_of_waiting(state: State, launch: Launch, error: str) -> Iterable[AcceptKill]:
    """Return kills for the members that cannot start because this launch was rejected."""
    text = f"task {launch.description.task_id} of its group cannot run: {error}"
    return [
        kill_of(other, TaskReason.GROUP_ENDED, text)
        for other in groups.siblings_of(state, launch)
        if not groups.is_complete(state, other.launch_message)
    ]


def kill_each(state: State, commands: Iterable[AcceptKill], now_ns: int) -> Decided:
    """Kill exactly the given live tasks. Each task may appear only once."""
    events: list[CheckpointEvent] = []
    effects: list[Effect] = []
    for command in commands:
        _kill(state, command, now_ns, events, effects)
    soft = plan_retry(state, now_ns) if effects else ()
    return Decision(tuple(events), soft, tuple(effects))


def _kill(
    state: State,
    command: AcceptKill,
    now_ns: int,
    events: list[CheckpointEvent],
    effects: list[Effect],
) -> None:
    kill = command.kill
    record = state.tasks[kill.launch]
    grace_ns = grace_of(state, record.description, kill.grace_ns)
    if record.kill and record.kill.deadline_ns <= now_ns + grace_ns:
        return  # The earlier kill has the same or an earlier deadline, and the tick retries it.
    if not groups.is_complete(state, record.launch_message):  # Its container was never requested.
        text = command.text or "killed before its container started"
        status = next_status(record, TaskState.KILLED, kill.reason, text, now_ns)
        events.append(StateChanged(status, record.start_ticks))
        effects += (SendStatuses((status,)), destroy(record))
        return
    accepted = KillAccepted(
        framework_id=kill.framework_id,
        task_id=kill.task_id,
        launch=kill.launch,
        grace_ns=grace_ns,
        reason=record.kill.reason if record.kill else kill.reason,
        text=record.kill.text if record.kill else command.text,
    )
    events.append(accepted)
    effects.append(KillContainer(kill.launch, grace_ns))
    if not record.is_started or record.newest.state is TaskState.KILLING:
        return
    status = next_status(record, TaskState.KILLING, accepted.reason, accepted.text, now_ns)
    if accepted.reason is TaskReason.UNHEALTHY:
        status = replace(status, health=Verdict.FAILING)
    events.append(StateChanged(status, record.start_ticks))
    effects.append(SendStatuses((status,)))


def destroy(record: TaskRecord) -> DestroyContainer:
    """Return the effect that cleans up a launch's container."""
    description = record.description
    members = members_of(record.launch, description.group) if description.group.size else ()
    return DestroyContainer(record.framework_id, description.task_id, record.launch, tuple(members))


def apply_kill(state: State, event: KillAccepted) -> None:
    """Record the kill deadline and cancel the task's other timers."""
    record = state.tasks[event.launch]
    assert not record.is_ended
    record.kill = KillIntent(
        event.grace_ns, state.now_ns + event.grace_ns, event.reason, event.text
    )
    state.dying[event.launch] = None
    state.timed.pop(event.launch, None)
    state.checked.pop(event.launch, None)
    state.awaited.pop(event.launch, None)


NO_GRACE_NS = 1  # No grace period: a task over its disk limit would keep writing during it.


@dataclass(frozen=True, slots=True)
class LimitExceeded:
    """A task exceeded a resource limit."""

    launch: int
    reason: TaskReason
    message: str


def decide_exceeded(state: State, command: LimitExceeded, now_ns: int) -> Outcome:
    """Kill the task immediately.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    kill = kill_of(record, command.reason, command.message, NO_GRACE_NS)
    return decide_kill(state, kill, now_ns)
