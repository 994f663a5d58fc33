"""Kills: tasks that are to end, with those that share their fate."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from agent.core import groups
from agent.core.effects import DestroyContainer, Effect, KillContainer, SendStatuses
from agent.core.events import CheckpointEvent, KillAccepted, StateChanged
from agent.core.state import KillIntent, Reason, State, TaskRecord
from agent.core.status_updates import Decided, Outcome, find_live, next_status, plan_retry
from protocol.messages.agent import Kill, Launch
from protocol.messages.values import TaskReason, TaskState, TaskStatus, Verdict
from protocol.model.ids import task_key
from protocol.model.task import members_of
from protocol.support.decision import Decision, Refused

GRACE_NS_MAX = 3600 * 1_000_000_000  # an hour: who needs longer should not call it a kill
# Ended for these: failed.
OWN_FAULTS = (TaskReason.COMPLETION_TIME, TaskReason.UNHEALTHY, TaskReason.DISK_LIMIT)


@dataclass(frozen=True, slots=True)
class AcceptKill:
    """A task is to end; `text` says why where the kill's reason says too little."""

    kill: Kill
    text: str = ""


@dataclass(frozen=True, slots=True)
class EndAll:
    """The masters have declared this agent gone: nothing may run here any more."""


@dataclass(frozen=True, slots=True)
class ShareFates:
    """Tasks may have ended while no agent was there: end who shares their fate."""


def decide_kill(state: State, command: AcceptKill, now_ns: int) -> Outcome:
    """Remember that a task must end, then end it; a shorter grace than before counts at once.

    Refuses: UNKNOWN_LAUNCH; the master learns what is here from the registration.
    """
    kill = command.kill
    record = state.tasks.get(kill.launch)
    if record is None or record.key != task_key(kill.framework_id, kill.task_id):
        return Refused(Reason.UNKNOWN_LAUNCH, f"launch {kill.launch}")
    if record.is_ended:
        return Decision(effects=(SendStatuses(tuple(record.pending)),))
    return kill_together(state, (command,), now_ns)


def decide_end_all(state: State, now_ns: int) -> Outcome:
    """Kill every task that is here."""
    live = (state.tasks[launch] for launch in state.live.values())
    kills = (kill_of(record, TaskReason.AGENT_GONE) for record in live)
    return kill_each(state, kills, now_ns)


def decide_settle(state: State, now_ns: int) -> Decided:
    """Do what the ends in the state would have led to, had they been seen one by one."""
    kills: dict[int, AcceptKill] = {}
    for record in state.tasks.values():
        if record.is_ended:
            for each in kills_after(state, record, record.newest):
                kills.setdefault(each.kill.launch, each)
    return kill_each(state, kills.values(), now_ns)


def kill_of(
    record: TaskRecord, reason: TaskReason, text: str = "", grace_ns: int = 0
) -> AcceptKill:
    """Return the command that ends a task of ours."""
    task_id = record.description.task_id
    return AcceptKill(Kill(record.framework_id, task_id, record.launch, grace_ns, reason), text)


def kill_together(state: State, commands: Iterable[AcceptKill], now_ns: int) -> Decided:
    """End tasks that have not ended, and those that are to end with them, each once."""
    kills = {command.kill.launch: command for command in commands}
    for command in tuple(kills.values()):
        kill, record = command.kill, state.tasks[command.kill.launch]
        is_own = kill.reason in OWN_FAULTS
        reason = TaskReason.GROUP_ENDED if is_own else kill.reason
        text = f"with task {kill.task_id} of its group" + (f": {command.text}" if is_own else "")
        chosen_ns = 0 if kill.grace_ns == record.description.kill_grace_ns else kill.grace_ns
        for other in groups.bereaved_of(state, record):
            kills.setdefault(other.launch, kill_of(other, reason, text, chosen_ns))
    return kill_each(state, kills.values(), now_ns)


def kills_after(state: State, record: TaskRecord, status: TaskStatus) -> Iterable[AcceptKill]:
    """Return who is to end when a task has this last status."""
    has_finished = status.state is TaskState.FINISHED
    text = f"task {status.task_id} of its group has {'finished' if has_finished else 'ended'}"
    text += f": {status.message}" if status.message and not has_finished else ""
    return [
        kill_of(other, TaskReason.GROUP_ENDED, text)
        for other in groups.bereaved_of(state, record, has_finished=has_finished)
        if not other.kill
    ]


def kills_of_waiting(state: State, launch: Launch, fault: str) -> Iterable[AcceptKill]:
    """Return who can never begin as a launch of their group was turned away."""
    text = f"task {launch.description.task_id} of its group cannot run: {fault}"
    return [
        kill_of(other, TaskReason.GROUP_ENDED, text)
        for other in groups.siblings_of(state, launch)
        if not groups.is_whole(state, other.order)
    ]


def kill_each(state: State, commands: Iterable[AcceptKill], now_ns: int) -> Decided:
    """End tasks that have not ended, no others; each may be named once."""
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
    grace_ns = kill.grace_ns or record.description.kill_grace_ns or state.grace_ns
    grace_ns = max(0, min(grace_ns, GRACE_NS_MAX))
    if record.kill and record.kill.deadline_ns <= now_ns + grace_ns:
        return  # the earlier kill is at least as strict, and the tick repeats it
    if not groups.is_whole(state, record.order):  # nobody has begun to start it
        text = command.text or "ended before its container started"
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
    """The effect that clears a launch's container away."""
    description = record.description
    members = members_of(record.launch, description.group) if description.group.size else ()
    return DestroyContainer(record.framework_id, description.task_id, record.launch, tuple(members))


def apply_kill(state: State, event: KillAccepted) -> None:
    """The task must end within the grace."""
    record = state.tasks[event.launch]
    assert not record.is_ended
    record.kill = KillIntent(
        event.grace_ns, state.now_ns + event.grace_ns, event.reason, event.text
    )
    state.dying[event.launch] = None
    state.timed.pop(event.launch, None)
    state.checked.pop(event.launch, None)
    state.awaited.pop(event.launch, None)


AT_ONCE_NS = 1  # whoever is asked politely goes on writing


@dataclass(frozen=True, slots=True)
class LimitExceeded:
    """A task was found to use more than it may."""

    launch: int
    reason: TaskReason
    message: str


def decide_exceeded(state: State, command: LimitExceeded, now_ns: int) -> Outcome:
    """End the task at once.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    kill = kill_of(record, command.reason, command.message, AT_ONCE_NS)
    return decide_kill(state, kill, now_ns)
