"""Startup decisions: the agent's identity, container recovery and reduced resources."""

from dataclasses import dataclass, replace

from agent.core import groups
from agent.core.effects import Effect, KillContainer, StartContainer
from agent.core.events import (
    AgentNamed,
    BootNoted,
    CheckpointEvent,
    ClusterJoined,
    StateChanged,
)
from agent.core.kills import destroy, kill_of, kill_together
from agent.core.state import Reason, State, TaskRecord
from agent.core.status_updates import Outcome, next_status
from agent.core.tasks import ContainerEnded, ContainerStarted, decide_started, ended_status
from agent.core.volumes import unfinished
from protocol.messages.values import TaskReason, TaskState
from protocol.resources import Resources, format_resources, sum_resources
from protocol.support.decision import Decision, Refused

SHUTDOWN_SIGNALS = (9, 15)  # SIGKILL and SIGTERM


@dataclass(frozen=True, slots=True)
class NameAgent:
    """Assign the id of a new agent."""

    agent_id: str


@dataclass(frozen=True, slots=True)
class JoinCluster:
    """A master of the cluster `origin` accepted the agent's registration."""

    origin: str


@dataclass(frozen=True, slots=True)
class Recover:
    """The containers found at startup. A launch that is not in `found` has no container."""

    boot_id: str
    found: tuple[ContainerStarted | ContainerEnded, ...] = ()


def decide_name(state: State, command: NameAgent) -> Outcome:
    """Assign the agent's permanent id.

    Refuses: ALREADY_NAMED.
    """
    if state.agent_id:
        return Refused(Reason.ALREADY_NAMED, f"the agent is {state.agent_id}")
    return Decision(events=(AgentNamed(command.agent_id),))


def decide_join(state: State, command: JoinCluster) -> Outcome:
    """Bind the agent permanently to a cluster.

    Refuses: OTHER_CLUSTER.
    """
    if state.origin == command.origin or not command.origin:
        return Decision()
    if state.origin:
        return Refused(Reason.OTHER_CLUSTER, f"the agent belongs to cluster {state.origin}")
    return Decision(events=(ClusterJoined(command.origin),))


def decide_recover(state: State, command: Recover, now_ns: int) -> Outcome:
    """Adopt running containers, record exits, and start launches that were only accepted."""
    is_same_boot = state.boot_id == command.boot_id
    found = {finding.launch: finding for finding in command.found}
    events: list[CheckpointEvent] = [] if is_same_boot else [BootNoted(command.boot_id)]
    effects: list[Effect] = []
    for record in state.tasks.values():
        if record.is_ended:
            effects.append(destroy(record))
            continue
        finding = found.get(record.launch)
        if not is_same_boot:
            finding = _end_before_reboot(finding)
        changed, wanted = _recover_task(state, record, finding, is_same_boot, now_ns)
        events += changed
        effects += wanted
    effects += unfinished(state)
    return Decision(events=tuple(events), effects=tuple(effects))


def _end_before_reboot(finding: ContainerStarted | ContainerEnded | None) -> ContainerEnded | None:
    """Return the recorded exit, if any. It remains valid after a reboot, which ends all processes.

    A supervisor of release 0.2.0 or earlier does not record a shutdown, only the fatal signal.
    """
    if not isinstance(finding, ContainerEnded) or finding.is_lost:
        return None
    return replace(finding, is_interrupted=True) if finding.signal in SHUTDOWN_SIGNALS else finding


def _recover_task(
    state: State,
    record: TaskRecord,
    finding: ContainerStarted | ContainerEnded | None,
    is_same_boot: bool,
    now_ns: int,
) -> tuple[list[CheckpointEvent], list[Effect]]:
    """Recover one non-terminal launch. The registration reports its status later."""
    kill = record.kill
    if isinstance(finding, ContainerStarted):
        again: list[Effect] = [KillContainer(record.launch, kill.grace_ns)] if kill else []
        started = None if record.is_started else decide_started(state, finding, now_ns)
        return list(started.events) if isinstance(started, Decision) else [], again
    if isinstance(finding, ContainerEnded):
        status = ended_status(record, finding, now_ns)
    elif not is_same_boot:
        kind, reason = TaskState.FAILED, TaskReason.AGENT_RESTARTED
        status = next_status(record, kind, reason, "the host rebooted", now_ns)
    elif record.description.execution.executor:
        return [], []  # The executor reports the status when it subscribes.
    elif record.is_started:
        status = ended_status(record, ContainerEnded(record.launch, is_lost=True), now_ns)
    elif kill:
        message = "killed before its container started"
        status = next_status(record, TaskState.KILLED, kill.reason, message, now_ns)
    else:
        is_complete = groups.is_complete(state, record.launch_message)
        return [], [StartContainer(record.launch_message)] if is_complete else []
    return [StateChanged(status, record.start_ticks)], [destroy(record)]


def apply_named(state: State, event: AgentNamed) -> None:
    """Store the agent's id."""
    assert not state.agent_id
    state.agent_id = event.agent_id


def apply_joined(state: State, event: ClusterJoined) -> None:
    """Store the identity of the agent's cluster."""
    assert not state.origin
    state.origin = event.origin


def apply_boot(state: State, event: BootNoted) -> None:
    """Store the boot id that later pids and start times belong to."""
    state.boot_id = event.boot_id


TASKS_NAMED_MAX = 10


@dataclass(frozen=True, slots=True)
class KillExcessTasks:
    """Kill the tasks that do not fit into `resources`."""

    resources: Resources


def find_excess_tasks(state: State, resources: Resources) -> tuple[TaskRecord, ...]:
    """Return the tasks to kill so that the rest fit into `resources`. Older tasks are kept first.

    Revocable tasks are not counted, because they use resources that other tasks leave idle.
    """
    rest, excess = resources, []
    for launch in sorted(state.live.values()):
        record = state.tasks[launch]
        allocated = record.description.resources
        if record.description.is_revocable:
            continue
        if rest.contains(allocated):
            rest = rest - allocated
        else:
            excess.append(record)
    return tuple(excess)


def describe_excess_tasks(
    state: State, resources: Resources, excess: tuple[TaskRecord, ...]
) -> str:
    """Return an error message that lists the excess tasks and the remedies."""
    live = [state.tasks[launch].description for launch in state.live.values()]
    allocated = sum_resources(each.resources for each in live if not each.is_revocable)
    names = ", ".join(
        f"{record.framework_id}/{record.description.task_id}" for record in excess[:TASKS_NAMED_MAX]
    )
    more = f" and {len(excess) - TASKS_NAMED_MAX} more" if len(excess) > TASKS_NAMED_MAX else ""
    return (
        f"resources: {format_resources(resources)} is less than the running tasks' total of "
        f"{format_resources(allocated)}; these tasks do not fit: {names}{more}. "
        "Restore the previous resources, or pass --drain to kill these tasks"
    )


def decide_kill_excess(state: State, command: KillExcessTasks, now_ns: int) -> Outcome:
    """Kill the excess tasks and their group members, each with its own grace period."""
    text = "the agent's resources were reduced"
    excess = find_excess_tasks(state, command.resources)
    kills = [kill_of(record, TaskReason.AGENT_DRAINING, text) for record in excess]
    return kill_together(state, kills, now_ns)
