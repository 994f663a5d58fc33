"""Leader-local state of each framework's resource requests, backoff, holds and preemptions."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeAlias

from master.allocator.demand import Demand, Gang
from master.allocator.matcher import Hold
from master.core.records import Agent, BackOff, HoldPause, Offer, Preemption
from master.core.state import State, charge
from protocol.messages.framework import OfferFilter
from protocol.model.ids import AgentId, FrameworkId, TaskKey
from protocol.resources import Resources

TASKS = ""  # Key for the task count. No resource has this name.


@dataclass(frozen=True, slots=True)
class DemandStated:
    """The framework's request for a role replaces its previous one."""

    framework_id: FrameworkId
    role: str
    demand: Demand


@dataclass(frozen=True, slots=True)
class DemandServed:
    """The framework launched tasks with these resources."""

    framework_id: FrameworkId
    role: str
    tasks: tuple[Resources, ...]


@dataclass(frozen=True, slots=True)
class GangChanged:
    """The offers or the hold of a gang changed."""

    framework_id: FrameworkId
    role: str
    gang: Gang


@dataclass(frozen=True, slots=True)
class BackOffSet:
    framework_id: FrameworkId
    role: str
    back_off: BackOff


@dataclass(frozen=True, slots=True)
class BackOffCleared:
    """The framework used an offer."""

    framework_id: FrameworkId
    role: str


@dataclass(frozen=True, slots=True)
class PreemptionBegun:
    task: TaskKey
    preemption: Preemption


@dataclass(frozen=True, slots=True)
class PreemptionEnded:
    """The task ended, or its resources are no longer needed."""

    task: TaskKey


@dataclass(frozen=True, slots=True)
class HoldBegun:
    agent_id: AgentId
    hold: Hold


@dataclass(frozen=True, slots=True)
class HoldEnded:
    """The hold on an agent ended. `pause` is set if it expired."""

    agent_id: AgentId
    pause: HoldPause | None = None


@dataclass(frozen=True, slots=True)
class FiltersUpdated:
    """The framework replaced its offer filters and dropped the roles in `left`."""

    framework_id: FrameworkId
    filters: tuple[OfferFilter, ...]
    left: tuple[str, ...]


DemandEvent: TypeAlias = (
    DemandStated
    | DemandServed
    | GangChanged
    | BackOffSet
    | BackOffCleared
    | PreemptionBegun
    | PreemptionEnded
    | HoldBegun
    | HoldEnded
    | FiltersUpdated
)


def apply_demand_stated(state: State, event: DemandStated) -> None:
    state.soft.demands.setdefault(event.framework_id, {})[event.role] = event.demand
    _sync_allocator(state, event.framework_id, event.role)


def apply_demand_served(state: State, event: DemandServed) -> None:
    demand = demand_of(state, event.framework_id, event.role)
    if demand is not None:
        for each in event.tasks:
            demand.launched(each.quantities)
        _sync_allocator(state, event.framework_id, event.role)


def apply_gang_changed(state: State, event: GangChanged) -> None:
    demand = demand_of(state, event.framework_id, event.role)
    if demand is not None:
        demand.gang = event.gang


def apply_back_off_set(state: State, event: BackOffSet) -> None:
    """Keep it, unless the framework went by the same decision, before this."""
    if event.framework_id not in state.soft.framework_links:
        return
    state.soft.back_offs.setdefault(event.framework_id, {})[event.role] = event.back_off
    _sync_allocator(state, event.framework_id, event.role)


def apply_back_off_cleared(state: State, event: BackOffCleared) -> None:
    by_role = state.soft.back_offs.get(event.framework_id, {})
    by_role.pop(event.role, None)
    if not by_role:
        state.soft.back_offs.pop(event.framework_id, None)
    _sync_allocator(state, event.framework_id, event.role)


def apply_preemption_begun(state: State, event: PreemptionBegun) -> None:
    state.soft.reclaims[event.task] = event.preemption


def apply_preemption_ended(state: State, event: PreemptionEnded) -> None:
    state.soft.reclaims.pop(event.task, None)


def apply_hold_begun(state: State, event: HoldBegun) -> None:
    state.soft.holds[event.agent_id] = event.hold


def apply_hold_ended(state: State, event: HoldEnded) -> None:
    hold = state.soft.holds.pop(event.agent_id)
    framework_id = FrameworkId(hold.framework_id)
    if event.pause is None:
        state.soft.hold_pauses.get(framework_id, {}).pop(hold.role, None)
    elif framework_id in state.soft.framework_links:
        state.soft.hold_pauses.setdefault(framework_id, {})[hold.role] = event.pause


def apply_filters_updated(state: State, event: FiltersUpdated) -> None:
    soft, framework_id = state.soft, event.framework_id
    soft.filters.pop(framework_id, None)
    if event.filters:
        soft.filters[framework_id] = event.filters
    for role in event.left:
        soft.demands.get(framework_id, {}).pop(role, None)
        soft.turns.get(framework_id, {}).pop(role, None)
        soft.observers.pop((framework_id, role), None)
        if back_off_of(state, framework_id, role) is not None:
            apply_back_off_cleared(state, BackOffCleared(framework_id, role))


def cover_offers(state: State, framework_id: FrameworkId, role: str, demand: Demand) -> None:
    """Count the framework's open offers towards a new request."""
    for offer_id in state.soft.offers_by_framework.get(framework_id, ()):
        offer = state.soft.offers[offer_id]
        if offer.role == role:
            demand.cover(offer.id, _agent_of(state, offer), offer.resources)


def on_offer_made(state: State, offer: Offer) -> None:
    """Count a new offer towards its framework's request."""
    demand = demand_of(state, offer.framework_id, offer.role)
    if demand is not None:
        demand.cover(offer.id, _agent_of(state, offer), offer.resources)
        _sync_allocator(state, offer.framework_id, offer.role)


def on_offer_closed(state: State, offer: Offer) -> None:
    """Stop counting a closed offer towards its framework's request."""
    demand = demand_of(state, offer.framework_id, offer.role)
    if demand is not None:
        demand.uncover(offer.id)
        _sync_allocator(state, offer.framework_id, offer.role)


def clear_framework(state: State, framework_id: FrameworkId) -> None:
    """Discard a framework's per-subscription state, which a new scheduler must restate."""
    state.soft.demands.pop(framework_id, None)
    state.soft.turns.pop(framework_id, None)
    state.soft.back_offs.pop(framework_id, None)
    state.soft.hold_pauses.pop(framework_id, None)
    state.soft.filters.pop(framework_id, None)
    state.soft.takers.pop(framework_id, None)
    state.soft.travellers.pop(framework_id, None)
    state.soft.made.pop(framework_id, None)


def demand_of(state: State, framework_id: FrameworkId, role: str) -> Demand | None:
    """Return the framework's request for a role, or None if it has made none."""
    by_role = state.soft.demands.get(framework_id)
    return None if by_role is None else by_role.get(role)


def back_off_of(state: State, framework_id: FrameworkId, role: str) -> BackOff | None:
    """Return the framework's backoff state in a role, or None if it used its last offers."""
    by_role = state.soft.back_offs.get(framework_id)
    return None if by_role is None else by_role.get(role)


def wanted_by_role(state: State) -> dict[str, dict[str, int]]:
    """Return each role's requested but unoffered amounts, with the task count under `TASKS`."""
    wanted: dict[str, dict[str, int]] = {}
    for by_role in state.soft.demands.values():
        for role, demand in by_role.items():
            account = wanted.setdefault(role, {})
            for want, left in zip(demand.wants, demand.left, strict=True):
                sums = {name: left * amount for name, amount in want.amounts.items()}
                charge(account, sums | {TASKS: left} if left else {})
    return wanted


def is_paused(state: State, framework_id: FrameworkId, role: str) -> bool:
    """Return whether the allocator skips the framework: its request is met, or it is backed off."""
    demand = demand_of(state, framework_id, role)
    back_off = back_off_of(state, framework_id, role)
    return (demand is not None and demand.is_met) or (back_off is not None and back_off.is_paused)


def _sync_allocator(state: State, framework_id: FrameworkId, role: str) -> None:
    """Pause or resume the framework in the cached allocator."""
    if state.soft.ledger is not None:
        paused = is_paused(state, framework_id, role)
        state.soft.ledger.set_paused(framework_id, role, is_paused=paused)
        if state.soft.ledger.revocable is not None:
            state.soft.ledger.revocable.set_paused(framework_id, role, is_paused=paused)


def _agent_of(state: State, offer: Offer) -> tuple[AgentId, Agent]:
    return offer.agent_id, state.agents[offer.agent_id]


APPLY: dict[type, Callable[[State, Any], None]] = {
    DemandStated: apply_demand_stated,
    DemandServed: apply_demand_served,
    GangChanged: apply_gang_changed,
    BackOffSet: apply_back_off_set,
    BackOffCleared: apply_back_off_cleared,
    PreemptionBegun: apply_preemption_begun,
    PreemptionEnded: apply_preemption_ended,
    HoldBegun: apply_hold_begun,
    HoldEnded: apply_hold_ended,
    FiltersUpdated: apply_filters_updated,
}
