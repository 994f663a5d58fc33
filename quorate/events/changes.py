"""The items of an `EventStream`, and their derivation from the events of the masters' log."""

from dataclasses import dataclass

from master.core import events as logged
from protocol.messages.operator import AgentView, FrameworkView, TaskView
from protocol.messages.values import TaskDescription, TaskStatus


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The agents, frameworks and active tasks. It replaces everything that the stream sent before.

    It reflects the log up to entry `index` at least. The next events may repeat later changes that
    it already contains.
    """

    index: int
    agents: tuple[AgentView, ...]
    frameworks: tuple[FrameworkView, ...]
    tasks: tuple[TaskView, ...]


@dataclass(frozen=True, slots=True)
class TaskAdded:
    """A task was launched. In every event, `index` is the number of the log entry."""

    index: int
    stamp_ns: int
    framework_id: str
    agent_id: str
    role: str
    launch: int
    description: TaskDescription


@dataclass(frozen=True, slots=True)
class TaskChanged:
    """A task has a new status."""

    index: int
    stamp_ns: int
    status: TaskStatus


@dataclass(frozen=True, slots=True)
class FrameworkChanged:
    """A framework entered the `state` connected, disconnected, left or removed.

    `framework` is set if it subscribed. It has the subscription's fields but no totals.
    """

    index: int
    stamp_ns: int
    framework_id: str
    state: str
    framework: FrameworkView | None = None


@dataclass(frozen=True, slots=True)
class AgentChanged:
    """An agent changed.

    `change` is registered, unreachable, deactivated, activated, draining, gone or removed. `agent`
    is set if it registered. It has the registration's fields but no totals.
    """

    index: int
    stamp_ns: int
    agent_id: str
    change: str
    agent: AgentView | None = None


Change = TaskAdded | TaskChanged | FrameworkChanged | AgentChanged

_FRAMEWORK_STATES = {
    logged.FrameworkDisconnected: "disconnected",
    logged.FrameworkLeft: "left",
    logged.FrameworkRemoved: "removed",
}
_AGENT_CHANGES = {
    logged.AgentUnreachable: "unreachable",
    logged.AgentDeactivated: "deactivated",
    logged.AgentActivated: "activated",
    logged.DrainBegun: "draining",
    logged.AgentDeclaredGone: "gone",
    logged.AgentRemoved: "removed",
}


def change_of(index: int, stamp_ns: int, event: logged.Event) -> Change | None:
    """Return the change that a logged event stands for, or None if the stream omits it."""
    match event:
        case logged.TaskLaunched():
            placement = event.framework_id, event.agent_id, event.role
            return TaskAdded(index, stamp_ns, *placement, event.launch, event.description)
        case logged.TaskUpdated():
            return TaskChanged(index, stamp_ns, event.status)
        case logged.FrameworkSubscribed():
            view = _view_framework(event)
            return FrameworkChanged(index, stamp_ns, event.framework_id, view.state, view)
        case logged.AgentAdmitted():
            return AgentChanged(index, stamp_ns, event.agent_id, "registered", _view_agent(event))
    if state := _FRAMEWORK_STATES.get(type(event)):
        return FrameworkChanged(index, stamp_ns, getattr(event, "framework_id", ""), state)
    if change := _AGENT_CHANGES.get(type(event)):
        return AgentChanged(index, stamp_ns, getattr(event, "agent_id", ""), change)
    return None


def _view_framework(event: logged.FrameworkSubscribed) -> FrameworkView:
    return FrameworkView(
        framework_id=event.framework_id,
        name=event.name,
        principal=event.principal,
        user=event.user,
        roles=event.roles,
        state="connected",
        failover_timeout_ns=event.failover_timeout_ns,
        hostname=event.hostname,
        labels=event.labels,
        capabilities=event.capabilities,
        web_url=event.web_url,
    )


def _view_agent(event: logged.AgentAdmitted) -> AgentView:
    return AgentView(
        agent_id=event.agent_id,
        hostname=event.hostname,
        address=event.address,
        state="connected",
        total=event.resources,
        attributes=event.attributes,
        version=event.version,
        isolation=event.isolation,
    )
