"""The task lifecycle: accepting a launch, starting its container and recording its exit."""

from dataclasses import dataclass, replace

from agent.core import executor_tasks, groups
from agent.core.effects import (
    Effect,
    KillContainer,
    ResizeExecutor,
    SendStatuses,
    SendToExecutor,
    StartContainer,
)
from agent.core.events import (
    StateChanged,
    TaskAccepted,
    TaskForgotten,
)
from agent.core.kills import destroy, kill_each, kills_after, kills_of_waiting, state_after_kill
from agent.core.state import TASKS_MAX, Reason, State, TaskRecord
from agent.core.status_updates import Decided, Outcome, find_live, next_status, plan_retry
from agent.core.volumes import validate_volume_mounts
from protocol.messages.agent import Launch
from protocol.messages.executor import LaunchInExecutor
from protocol.messages.values import (
    TASK_TOTALS_UNSET,
    TaskReason,
    TaskState,
    TaskStatus,
    TaskTotals,
)
from protocol.model.container_validation import validate_container, validate_mount_paths
from protocol.model.ids import check_id, task_key
from protocol.model.port_mappings import validate_network
from protocol.model.start_deadline import explain_late_start
from protocol.support.decision import Decision, Refused

SIGNAL_MAX = 64


@dataclass(frozen=True, slots=True)
class AcceptLaunch:
    """The master requests that a task run on this agent."""

    launch: Launch
    is_host_stopping: bool = False


@dataclass(frozen=True, slots=True)
class ContainerStarted:
    """A container started. `pid` and `start_ticks` identify its first process within this boot."""

    launch: int
    pid: int
    start_ticks: int


@dataclass(frozen=True, slots=True)
class LaunchFailed:
    """A container could not be started."""

    launch: int
    reason: TaskReason
    message: str


@dataclass(frozen=True, slots=True)
class ContainerEnded:
    """A container exited. `is_lost` means that its exit status is unknown.

    `is_interrupted` means that the host's init system stopped it, so no exit code means success.
    """

    launch: int
    exit_code: int = 0
    signal: int = 0
    is_out_of_memory: bool = False
    is_lost: bool = False
    message: str = ""
    totals: TaskTotals = TASK_TOTALS_UNSET
    is_interrupted: bool = False


def decide_launch(state: State, command: AcceptLaunch, now_ns: int) -> Outcome:
    """Checkpoint a launch and start its container. A duplicate gets the pending status updates.

    A launch that cannot run gets a terminal status and is never started later, because a duplicate
    may already be in flight. A duplicate of a finished launch also gets a terminal status: the
    master either missed the first one or ignores the second.
    """
    launch = command.launch
    known = state.tasks.get(launch.launch)
    if known is not None:
        return Decision(effects=(SendStatuses(tuple(known.pending)),) if known.pending else ())
    if error := _validate_description(launch):
        return _reject(state, launch, TaskState.ERROR, error)
    if launch.launch in state.forgotten:
        return _reject(
            state, launch, TaskState.DROPPED, "the launch has already ended on this agent"
        )
    if command.is_host_stopping:
        return _reject(state, launch, TaskState.DROPPED, "the host is shutting down")
    if launch.launch < 1 or len(state.tasks) >= TASKS_MAX:
        return _reject(state, launch, TaskState.DROPPED, f"the agent has {TASKS_MAX} tasks")
    if live := state.live.get(task_key(launch.framework_id, launch.description.task_id)):
        return _reject(state, launch, TaskState.DROPPED, f"the task already runs as launch {live}")
    if error := (
        groups.validate_launch(state, launch)
        or executor_tasks.validate_launch(state, launch)
        or validate_volume_mounts(state, launch)
        or explain_late_start(launch.description, now_ns)
    ):
        return _reject(state, launch, TaskState.DROPPED, error)
    accepted = TaskAccepted(
        launch=launch.launch,
        framework_id=launch.framework_id,
        role=launch.role,
        description=launch.description,
        user=launch.user,
        principal=launch.principal,
    )
    if executor := executor_tasks.executor_of(state, launch):
        handed = LaunchInExecutor(launch.launch, launch.description)
        fitted = ResizeExecutor(executor.launch)
        return Decision((accepted,), effects=(fitted, SendToExecutor(executor.launch, handed)))
    begun = [StartContainer(each.launch_message) for each in groups.siblings_of(state, launch)]
    starts = (StartContainer(launch), *begun) if groups.is_complete(state, launch) else ()
    return Decision(events=(accepted,), effects=starts)


def decide_started(state: State, command: ContainerStarted, now_ns: int) -> Outcome:
    """Report the task as RUNNING, or as KILLING if a kill arrived before the container started.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH; KNOWN_LAUNCH for a duplicate.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    if record.is_started:
        return Refused(Reason.KNOWN_LAUNCH, f"launch {command.launch}")
    kill = record.kill
    if kill is None:
        status = next_status(record, TaskState.RUNNING, TaskReason.NONE, "", now_ns)
    else:
        status = next_status(record, TaskState.KILLING, kill.reason, kill.text, now_ns)
    status = replace(status, pid=command.pid)
    then: list[Effect] = [KillContainer(record.launch, kill.grace_ns)] if kill else []
    if record.description.execution.is_executor:
        then.append(ResizeExecutor(record.launch))
    return Decision(
        events=(StateChanged(status, command.start_ticks),),
        effects=(SendStatuses((status,)), *then),
        soft=plan_retry(state, now_ns),
    )


def decide_failed(state: State, command: LaunchFailed, now_ns: int) -> Outcome:
    """Report a task that never started as FAILED, or as KILLED if a kill was pending.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    if record.kill:
        message = "killed before its container started"
        status = next_status(record, TaskState.KILLED, record.kill.reason, message, now_ns)
    else:
        status = next_status(record, TaskState.FAILED, command.reason, command.message, now_ns)
    return end_task(state, record, status, now_ns)


def decide_ended(state: State, command: ContainerEnded, now_ns: int) -> Outcome:
    """Report the terminal status, which follows from a pending kill or else from the exit status.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    return end_task(state, record, ended_status(record, command, now_ns), now_ns)


def ended_status(record: TaskRecord, ended: ContainerEnded, now_ns: int) -> TaskStatus:
    """Return the terminal status of a launch whose container exited as `ended` describes."""
    text = ended.message or _exit_text(ended)
    if record.kill:
        reason = record.kill.reason
        kind = state_after_kill(reason)
        text = "; ".join(filter(None, (record.kill.text, text)))
    elif ended.is_out_of_memory:
        kind, reason = TaskState.FAILED, TaskReason.MEMORY_LIMIT
    elif ended.is_interrupted:
        kind, reason = TaskState.FAILED, TaskReason.AGENT_RESTARTED
        text = "; ".join(filter(None, ("the host shut down or stopped the supervisor", text)))
    elif ended.is_lost:
        kind, reason = TaskState.FAILED, TaskReason.SUPERVISOR_LOST
    elif ended.exit_code == 0 and ended.signal == 0:
        kind, reason = TaskState.FINISHED, TaskReason.COMMAND_EXITED
    else:
        kind, reason = TaskState.FAILED, TaskReason.COMMAND_EXITED
    status = next_status(record, kind, reason, text, now_ns)
    totals = ended.totals
    if totals.is_measured and record.started_ns:
        totals = replace(totals, run_ns=max(0, now_ns - record.started_ns))
    return replace(status, exit_code=ended.exit_code, signal=ended.signal, usage=totals)


def end_task(state: State, record: TaskRecord, status: TaskStatus, now_ns: int) -> Decided:
    """Record a terminal status, clean up the container and end the dependent tasks."""
    others = kill_each(state, kills_after(state, record, status), now_ns)
    orphans, orphan_effects = executor_tasks.end_executor_tasks(state, record, status, now_ns)
    return Decision(
        events=(StateChanged(status, record.start_ticks), *orphans, *others.events),
        effects=(SendStatuses((status,)), destroy(record), *orphan_effects, *others.effects),
        soft=plan_retry(state, now_ns),
    )


def _exit_text(ended: ContainerEnded) -> str:
    if ended.is_out_of_memory:
        return "used more memory than its limit"
    if ended.is_lost:
        return "exit status unknown: the supervisor was lost"
    if ended.signal:
        return f"ended by signal {ended.signal}"
    return f"exited with status {ended.exit_code}" if ended.exit_code else ""


def _validate_description(launch: Launch) -> str:
    """Return the reason why the launch is invalid, or "" if it is valid."""
    description = launch.description
    for owner, text in (("framework", launch.framework_id), ("task", description.task_id)):
        if error := check_id(text):
            return f"{owner} id: {error}"
    has_program = description.execution.executor or description.container.image.name
    if not any(description.command[:1]) and not has_program:
        return "the task has no command"
    if any("\0" in argument for argument in description.command):
        return "the command contains a NUL byte"
    if description.kill_signal > SIGNAL_MAX:
        return f"invalid kill signal {description.kill_signal}"
    if error := validate_container(description.container) or validate_mount_paths(description):
        return error
    if error := validate_network(description.container.network, description.resources):
        return f"invalid network: {error}"
    for variable in description.environment:
        if not variable.name or "=" in variable.name or "\0" in variable.name + variable.value:
            return f"the environment variable {variable.name!r} is not valid"
    return ""


def _reject(state: State, launch: Launch, kind: TaskState, text: str) -> Outcome:
    """Reject a launch permanently with a terminal status. A duplicate is rejected as well.

    Group members that are waiting for this launch are killed.
    """
    status = TaskStatus(
        framework_id=launch.framework_id,
        task_id=launch.description.task_id,
        agent_id=state.agent_id,
        launch=launch.launch,
        sequence=1,
        state=kind,
        reason=TaskReason.INVALID_TASK if kind is TaskState.ERROR else TaskReason.LAUNCH_FAILED,
        message=text,
        stamp_ns=state.now_ns,
    )
    is_known = launch.launch in state.forgotten
    ended = TaskForgotten(launch.framework_id, launch.description.task_id, launch.launch)
    kills = kills_of_waiting(state, launch, text)
    others = kill_each(state, kills, state.now_ns)
    return Decision(
        events=(*(() if is_known else (ended,)), *others.events),
        effects=(SendStatuses((status,)), *others.effects),
        soft=others.soft,
    )


def apply_accepted(state: State, event: TaskAccepted) -> None:
    """Add the launch's record, which stays until its terminal status is acknowledged."""
    record = TaskRecord(
        launch=event.launch,
        framework_id=event.framework_id,
        role=event.role,
        user=event.user,
        principal=event.principal,
        description=event.description,
        newest=TaskStatus(
            framework_id=event.framework_id,
            task_id=event.description.task_id,
            agent_id=state.agent_id,
            launch=event.launch,
            state=TaskState.STAGING,
            stamp_ns=state.now_ns,
        ),
    )
    assert event.launch not in state.tasks
    assert record.key not in state.live
    state.tasks[event.launch] = record
    state.live[record.key] = event.launch


@dataclass(frozen=True, slots=True)
class LaunchProgressed:
    """A launch that is fetching files or pulling an image made progress."""

    launch: int
    text: str


def decide_progressed(state: State, command: LaunchProgressed, now_ns: int) -> Outcome:
    """Report launch progress as a STARTING status update.

    Refuses: UNKNOWN_LAUNCH, ENDED_LAUNCH; KNOWN_LAUNCH if the task has started or is being killed.
    """
    record = find_live(state, command.launch)
    if isinstance(record, Refused):
        return record
    if record.is_started or record.kill:
        return Refused(Reason.KNOWN_LAUNCH, f"launch {command.launch}")
    status = next_status(record, TaskState.STARTING, TaskReason.NONE, command.text, now_ns)
    return Decision(
        events=(StateChanged(status, record.start_ticks),),
        effects=(SendStatuses((status,)),),
        soft=plan_retry(state, now_ns),
    )
