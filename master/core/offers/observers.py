"""Tracks the agent changes that must be sent to frameworks which observe the cluster."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from master.core.records import Observer
from master.core.state import LeaderState, State
from master.core.timers import TimerKind
from protocol.model.ids import AgentId, FrameworkId


@dataclass(frozen=True, slots=True)
class ObserverSet:
    """The framework starts observing, beginning with a full view."""

    framework_id: FrameworkId
    role: str


@dataclass(frozen=True, slots=True)
class ViewSent:
    """The current state of these agents was sent to the framework."""

    framework_id: FrameworkId
    role: str
    agent_ids: tuple[AgentId, ...]


@dataclass(frozen=True, slots=True)
class PlacementsCounted:
    """Counts the committed and the conflicting placements of a transaction."""

    made: int
    lost: int


ObserverEvent: TypeAlias = ObserverSet | ViewSent | PlacementsCounted


def apply_observer_set(state: State, event: ObserverSet) -> None:
    observer = Observer(pending=dict.fromkeys(state.soft.agent_links))
    state.soft.observers[event.framework_id, event.role] = observer


def apply_view_sent(state: State, event: ViewSent) -> None:
    observer = state.soft.observers.get((event.framework_id, event.role))
    if observer is not None:
        observer.is_first = False
        for agent_id in event.agent_ids:
            observer.pending.pop(agent_id, None)


def apply_placements_counted(state: State, event: PlacementsCounted) -> None:
    state.soft.placements_made += event.made
    state.soft.placements_lost += event.lost


def record_agent_change(soft: LeaderState, agent_id: AgentId, at_ns: int) -> None:
    """Increment the agent's version and queue it for every observer."""
    if not soft.observers:
        return
    soft.versions[agent_id] = soft.versions.get(agent_id, 1) + 1
    for observer in soft.observers.values():
        observer.pending[agent_id] = None
    subject = (TimerKind.VIEWS_DUE, ())
    soft.alarms.set(*subject, min(at_ns, soft.alarms.wanted.get(subject, at_ns)))


def forget_observer(soft: LeaderState, framework_id: FrameworkId) -> None:
    """Stop sending cluster views to a framework."""
    for key in [key for key in soft.observers if key[0] == framework_id]:
        del soft.observers[key]


APPLY: dict[type, Callable[[State, Any], None]] = {
    ObserverSet: apply_observer_set,
    ViewSent: apply_view_sent,
    PlacementsCounted: apply_placements_counted,
}
