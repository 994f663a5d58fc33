"""Entry points of the agent's state machine: `decide` and `apply` dispatch by type."""

from agent.core import (
    deadlines,
    executors,
    health_checks,
    kills,
    recovery,
    resizes,
    status_updates,
    tasks,
    volumes,
)
from agent.core.deadlines import MasterLostSince, SetMasterConnected
from agent.core.events import (
    AgentNamed,
    BootNoted,
    CheckpointEvent,
    ClusterJoined,
    KillAccepted,
    StateChanged,
    StatusAcknowledged,
    TaskAccepted,
    TaskForgotten,
    VolumeDropped,
    VolumeKept,
    VolumeWiped,
)
from agent.core.executors import (
    ExecutorConnected,
    ExecutorDisconnected,
    ExecutorReported,
    SubscriptionDeadlineSet,
)
from agent.core.health_checks import CheckCompleted, CheckStatesChanged
from agent.core.host_shutdown import ShutDownHost, decide_shutdown
from agent.core.kills import AcceptKill, KillAll, LimitExceeded, PropagateExits
from agent.core.recovery import JoinCluster, KillExcessTasks, NameAgent, Recover
from agent.core.resizes import AcceptResize, ContainerResized
from agent.core.state import State
from agent.core.status_updates import (
    AcknowledgeStatus,
    ChildOutOfMemory,
    GetInventory,
    Outcome,
    RetryPlanned,
    TakeOver,
    TaskThrottled,
    Tick,
    decide_notice,
)
from agent.core.tasks import (
    AcceptLaunch,
    ContainerEnded,
    ContainerStarted,
    LaunchFailed,
    LaunchProgressed,
)
from agent.core.volumes import (
    KeepVolume,
    RemoveVolume,
    VolumeDeleted,
    VolumeMade,
    VolumeNotMade,
)

Command = (
    NameAgent
    | JoinCluster
    | Recover
    | AcceptLaunch
    | AcceptKill
    | KillAll
    | ShutDownHost
    | KillExcessTasks
    | LimitExceeded
    | PropagateExits
    | SetMasterConnected
    | ExecutorConnected
    | ExecutorDisconnected
    | ExecutorReported
    | AcceptResize
    | ContainerResized
    | TaskThrottled
    | ChildOutOfMemory
    | LaunchProgressed
    | CheckCompleted
    | ContainerStarted
    | LaunchFailed
    | ContainerEnded
    | AcknowledgeStatus
    | GetInventory
    | TakeOver
    | Tick
    | KeepVolume
    | RemoveVolume
    | VolumeMade
    | VolumeNotMade
    | VolumeDeleted
)


def decide(state: State, command: Command, now_ns: int) -> Outcome:
    """Return the events and effects of a command, or a refusal. The state is not modified."""
    match command:
        case KeepVolume() | RemoveVolume() | VolumeMade() | VolumeNotMade() | VolumeDeleted():
            return _decide_volume(state, command)
        case AcceptLaunch():
            return tasks.decide_launch(state, command, now_ns)
        case AcceptKill():
            return kills.decide_kill(state, command, now_ns)
        case TaskThrottled() | ChildOutOfMemory():
            return decide_notice(state, command, now_ns)
        case AcceptResize():
            return resizes.decide_resize(state, command)
        case ContainerResized():
            return resizes.decide_resized(state, command, now_ns)
        case CheckCompleted():
            return health_checks.decide_completed(state, command, now_ns)
        case LimitExceeded():
            return kills.decide_exceeded(state, command, now_ns)
        case KillExcessTasks():
            return recovery.decide_kill_excess(state, command, now_ns)
        case KillAll():
            return kills.decide_kill_all(state, now_ns)
        case ShutDownHost():
            return decide_shutdown(state, now_ns)
        case SetMasterConnected():
            return deadlines.decide_master_connected(state, command, now_ns)
        case PropagateExits():
            return executors.decide_propagate_exits(state, now_ns)
        case ExecutorConnected() | ExecutorReported() | ExecutorDisconnected():
            return executors.decide(state, command, now_ns)
        case LaunchProgressed():
            return tasks.decide_progressed(state, command, now_ns)
        case ContainerStarted():
            return tasks.decide_started(state, command, now_ns)
        case LaunchFailed():
            return tasks.decide_failed(state, command, now_ns)
        case ContainerEnded():
            return tasks.decide_ended(state, command, now_ns)
        case AcknowledgeStatus():
            return status_updates.decide_acknowledge(state, command)
        case GetInventory():
            return status_updates.decide_inventory(state)
        case Tick():
            return deadlines.decide_tick(state, now_ns)
        case TakeOver():
            return status_updates.decide_take_over(state, now_ns)
        case NameAgent():
            return recovery.decide_name(state, command)
        case JoinCluster():
            return recovery.decide_join(state, command)
        case Recover():
            return recovery.decide_recover(state, command, now_ns)


def _decide_volume(
    state: State,
    command: KeepVolume | RemoveVolume | VolumeMade | VolumeNotMade | VolumeDeleted,
) -> Outcome:
    match command:
        case KeepVolume():
            return volumes.decide_keep(state, command)
        case RemoveVolume():
            return volumes.decide_remove(state, command)
        case VolumeMade():
            return volumes.decide_made(state, command)
        case VolumeNotMade():
            return volumes.decide_not_made(state, command)
        case VolumeDeleted():
            return volumes.decide_deleted(state, command)


def apply(state: State, event: CheckpointEvent) -> None:
    """Apply a durable event to the state."""
    match event:
        case TaskAccepted():
            tasks.apply_accepted(state, event)
        case StateChanged():
            status_updates.apply_state_changed(state, event)
        case StatusAcknowledged():
            status_updates.apply_acknowledged(state, event)
        case KillAccepted():
            kills.apply_kill(state, event)
        case TaskForgotten():
            status_updates.apply_forgotten(state, event)
        case VolumeKept():
            volumes.apply_kept(state, event)
        case VolumeDropped():
            volumes.apply_dropped(state, event)
        case VolumeWiped():
            volumes.apply_wiped(state, event)
        case AgentNamed():
            recovery.apply_named(state, event)
        case ClusterJoined():
            recovery.apply_joined(state, event)
        case BootNoted():
            recovery.apply_boot(state, event)


def apply_soft(state: State, event: object) -> None:
    """Apply a soft event, which is not logged, to the head state."""
    match event:
        case RetryPlanned():
            status_updates.apply_retry_planned(state, event)
        case SubscriptionDeadlineSet():
            executors.apply_subscription_deadline(state, event)
        case MasterLostSince():
            deadlines.apply_master_lost(state, event)
        case CheckStatesChanged():
            health_checks.apply_changed(state, event)
        case _:
            raise AssertionError(event)


def drop_soft(state: State) -> None:
    """Reset the soft state. Checks resume from each task's last checkpointed status."""
    state.retry_ns = 0
    state.checked, state.awaited = {}, {}
    for launch in state.live.values():
        record = state.tasks[launch]
        status_updates.watch_checks(state, record)
        if record.description.execution.is_executor and record.is_started and not record.kill:
            state.awaited[launch] = 0
