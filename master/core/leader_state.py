"""Soft events: changes to leader-local state, which are applied at once and never logged."""

from collections.abc import Callable
from typing import Any, TypeAlias, TypeVar

from master.allocator.allocate import Allocator
from master.core.agents import inverse_offer_state
from master.core.allocation import demand_state, dirty_agents
from master.core.allocation.demand_state import DemandEvent
from master.core.allocation.dirty_agents import DirtyEvent
from master.core.clock_offset import ClockRead, apply_clock_read
from master.core.frameworks import call_dedup
from master.core.offers import accounting, observers
from master.core.offers.observers import ObserverEvent, forget_observer, record_agent_change
from master.core.records import REVOCABLE_SUFFIX, DeclineFilter, Offer, Zone
from master.core.state import LeaderState, State
from master.core.timers import TimerKind
from protocol.messages.framework import OfferFilter, Revocable
from protocol.model.ids import AgentId, FrameworkId, OfferId
from protocol.resources import EMPTY, Resources
from protocol.support.records import record
from rlog.core.timers import AlarmsTaken
from rlog.kv.commands import LeaseRuns

TAKEN_MAX = 10_000  # Lost shared offers kept on record, so that a late accept gets OFFER_TAKEN.

K = TypeVar("K")
E = TypeVar("E")
V = TypeVar("V")


@record
class LeadershipBegun:
    """This master is now the leader and maintains the leader-local state."""


@record
class OfferMade:
    offer: Offer


@record
class OfferClosed:
    """The offer was accepted, declined or rescinded, and its resources are released.

    `is_taken` is set if the offer was shared and another framework accepted it first.
    """

    offer_id: OfferId
    is_taken: bool = False


@record
class DeclineFilterSet:
    framework_id: FrameworkId
    role: str
    agent_id: AgentId
    refusal: DeclineFilter


@record
class DeclineFilterExpired:
    framework_id: FrameworkId
    role: str
    agent_id: AgentId


@record
class DeclineFiltersCleared:
    framework_id: FrameworkId
    roles: tuple[str, ...]


@record
class AgentAttached:
    agent_id: AgentId
    link: int
    can_resize: bool = False
    can_lend: bool = False
    keeps_volumes: bool = False
    estimates: bool = False  # The agent will report slack estimates.
    instance: int = 0


@record
class AgentDetached:
    agent_id: AgentId


@record
class FrameworkAttached:
    framework_id: FrameworkId
    link: int
    filters: tuple[OfferFilter, ...] = ()
    revocable: Revocable = Revocable.REFUSED
    is_region_aware: bool = False


@record
class HostShutdownReported:
    """An agent reported that its host is shutting down."""

    agent_id: AgentId


@record
class BusyPortsReported:
    """An agent reported the ports that programs outside its tasks hold."""

    agent_id: AgentId
    ports: Resources


@record
class UsageReported:
    """An agent reported the CPUs and memory that its containers use."""

    agent_id: AgentId
    used: Resources


@record
class SlackReported:
    """An agent reported its slack: resources that are allocated to tasks but unused."""

    agent_id: AgentId
    resources: Resources


@record
class FrameworkDetached:
    framework_id: FrameworkId


@record
class TimerSet:
    kind: TimerKind
    key: tuple[str, ...]
    at_ns: int


@record
class AgentOverdue:
    """The agent's timeout expired. It is queued to be marked unreachable or removed."""

    agent_id: AgentId


@record
class AgentHandled:
    """The agent left the queue of overdue agents."""

    agent_id: AgentId


@record
class AgentsHeld:
    """The mass-failure guard is holding back the removal of these agents."""

    agents: tuple[AgentId, ...]
    now_ns: int


@record
class ZonesHeld:
    """The mass-failure guard has tripped in these zones."""

    zones: tuple[Zone, ...]


@record
class RemovalsCounted:
    counted_ns: int


@record
class AllocatorCached:
    """Cache the allocator until a change invalidates it."""

    ledger: Allocator


SoftEvent: TypeAlias = (
    LeadershipBegun
    | OfferMade
    | OfferClosed
    | DeclineFilterSet
    | DeclineFilterExpired
    | DeclineFiltersCleared
    | AgentAttached
    | AgentDetached
    | AgentOverdue
    | AgentHandled
    | AgentsHeld
    | ZonesHeld
    | RemovalsCounted
    | FrameworkAttached
    | SlackReported
    | BusyPortsReported
    | HostShutdownReported
    | UsageReported
    | FrameworkDetached
    | TimerSet
    | AlarmsTaken
    | DemandEvent
    | DirtyEvent
    | ObserverEvent
    | call_dedup.CallMade
    | AllocatorCached
    | ClockRead
    | LeaseRuns
    | inverse_offer_state.InverseOfferEvent
)


def apply_leadership_begun(state: State, event: LeadershipBegun) -> None:
    state.soft.is_leading = True


def apply_offer_made(state: State, event: OfferMade) -> None:
    soft, offer = state.soft, event.offer
    assert offer.id not in soft.offers
    soft.offers[offer.id] = offer
    soft.offers_made += 1
    soft.offers_by_agent.setdefault(offer.agent_id, {})[offer.id] = None
    soft.offers_by_framework.setdefault(offer.framework_id, {})[offer.id] = None
    if offer.rival_of:
        soft.rivals.setdefault(offer.rival_of, {})[offer.id] = None
    else:
        accounting.charge_offer(state, offer)
    demand_state.on_offer_made(state, offer)
    record_agent_change(soft, offer.agent_id, offer.made_ns)


def apply_offer_closed(state: State, event: OfferClosed) -> None:
    soft = state.soft
    offer = soft.offers.pop(event.offer_id)
    _drop(soft.offers_by_agent, offer.agent_id, offer.id)
    _drop(soft.offers_by_framework, offer.framework_id, offer.id)
    soft.alarms.cancel(TimerKind.OFFER_TIMEOUT, (offer.id,))
    if offer.rival_of:
        _drop(soft.rivals, offer.rival_of, offer.id)
    else:
        accounting.credit_offer(state, offer)
    demand_state.on_offer_closed(state, offer)
    if event.is_taken:
        soft.offers_taken += 1
        soft.taken[offer.id] = None
        if len(soft.taken) > TAKEN_MAX:
            del soft.taken[next(iter(soft.taken))]


def apply_decline_filter_set(state: State, event: DeclineFilterSet) -> None:
    refusals = state.soft.refusals.setdefault(event.framework_id, {})
    refusals[event.role, event.agent_id] = event.refusal
    key = (event.framework_id, event.role, event.agent_id)
    state.soft.alarms.set(TimerKind.FILTER_EXPIRY, key, event.refusal.until_ns)


def apply_decline_filter_expired(state: State, event: DeclineFilterExpired) -> None:
    soft = state.soft
    if (event.role, event.agent_id) in soft.refusals.get(event.framework_id, {}):
        _drop(soft.refusals, event.framework_id, (event.role, event.agent_id))
    key = (event.framework_id, event.role, event.agent_id)
    soft.alarms.cancel(TimerKind.FILTER_EXPIRY, key)


def apply_decline_filters_cleared(state: State, event: DeclineFiltersCleared) -> None:
    for role, agent_id in tuple(state.soft.refusals.get(event.framework_id, ())):
        if role.removesuffix(REVOCABLE_SUFFIX) in event.roles:
            apply_decline_filter_expired(
                state, DeclineFilterExpired(event.framework_id, role, agent_id)
            )


def apply_agent_attached(state: State, event: AgentAttached) -> None:
    state.soft.agent_links[event.agent_id] = event.link
    state.soft.agent_instances[event.agent_id] = event.instance
    state.soft.stopping.pop(event.agent_id, None)
    state.soft.resizers.pop(event.agent_id, None)
    if event.can_resize:
        state.soft.resizers[event.agent_id] = None
    state.soft.keepers.pop(event.agent_id, None)
    if event.keeps_volumes:
        state.soft.keepers[event.agent_id] = None
    state.soft.lenders.pop(event.agent_id, None)
    if event.can_lend:
        state.soft.lenders[event.agent_id] = None
    if not event.estimates:
        state.soft.slack[event.agent_id] = EMPTY
    state.soft.alarms.cancel(TimerKind.AGENT_TIMEOUT, (event.agent_id,))
    state.soft.alarms.cancel(TimerKind.AGENT_REMOVAL, (event.agent_id,))
    state.soft.overdue.pop(event.agent_id, None)


def apply_agent_detached(state: State, event: AgentDetached) -> None:
    state.soft.agent_links.pop(event.agent_id, None)
    state.soft.agent_instances.pop(event.agent_id, None)
    state.soft.stopping.pop(event.agent_id, None)
    state.soft.idle.pop(event.agent_id, None)
    state.soft.resizers.pop(event.agent_id, None)
    state.soft.keepers.pop(event.agent_id, None)
    state.soft.lenders.pop(event.agent_id, None)
    state.soft.spare.pop(event.agent_id, None)
    state.soft.used.pop(event.agent_id, None)
    record_agent_change(state.soft, event.agent_id, state.now_ns)


def apply_host_shutdown_reported(state: State, event: HostShutdownReported) -> None:
    state.soft.stopping[event.agent_id] = None
    state.soft.idle.pop(event.agent_id, None)
    state.soft.lenders.pop(event.agent_id, None)
    state.soft.spare.pop(event.agent_id, None)


def apply_busy_ports_reported(state: State, event: BusyPortsReported) -> None:
    state.soft.busy_ports.pop(event.agent_id, None)
    if ports := event.ports.ranges.get("ports"):
        state.soft.busy_ports[event.agent_id] = Resources(ranges={"ports": ports})


def apply_usage_reported(state: State, event: UsageReported) -> None:
    state.soft.used[event.agent_id] = event.used


def apply_slack_reported(state: State, event: SlackReported) -> None:
    state.soft.slack[event.agent_id] = event.resources


def apply_agent_overdue(state: State, event: AgentOverdue) -> None:
    state.soft.overdue.setdefault(event.agent_id, 0)


def apply_agent_handled(state: State, event: AgentHandled) -> None:
    state.soft.overdue.pop(event.agent_id, None)


def apply_agents_held(state: State, event: AgentsHeld) -> None:
    for agent_id in event.agents:
        state.soft.overdue[agent_id] = event.now_ns


def apply_zones_held(state: State, event: ZonesHeld) -> None:
    state.soft.held = event.zones


def apply_removals_counted(state: State, event: RemovalsCounted) -> None:
    state.soft.removals_counted_ns = event.counted_ns


def apply_framework_attached(state: State, event: FrameworkAttached) -> None:
    state.soft.framework_links[event.framework_id] = event.link
    state.soft.ledger = None
    demand_state.clear_framework(state, event.framework_id)
    forget_observer(state.soft, event.framework_id)
    if event.filters:
        state.soft.filters[event.framework_id] = event.filters
    if event.revocable:
        state.soft.takers[event.framework_id] = event.revocable
    if event.is_region_aware:
        state.soft.travellers[event.framework_id] = None
    state.soft.alarms.cancel(TimerKind.FAILOVER_TIMEOUT, (event.framework_id,))


def apply_framework_detached(state: State, event: FrameworkDetached) -> None:
    state.soft.framework_links.pop(event.framework_id, None)
    apply_inverse_offer_event(
        state, inverse_offer_state.InverseSupportSet(event.framework_id, takes_inverse=False)
    )
    state.soft.ledger = None
    demand_state.clear_framework(state, event.framework_id)
    forget_observer(state.soft, event.framework_id)


def apply_timer_set(state: State, event: TimerSet) -> None:
    state.soft.alarms.set(event.kind, event.key, event.at_ns)


def apply_timers_taken(state: State, event: AlarmsTaken) -> None:
    state.soft.alarms.take(event.count, event.now_ns)


def apply_allocator_cached(state: State, event: AllocatorCached) -> None:
    state.soft.ledger = event.ledger


def apply_lease_runs(state: State, event: LeaseRuns) -> None:
    state.soft.alarms.set(TimerKind.LEASE_EXPIRY, (event.space, event.name), event.until_ns)


def apply_inverse_offer_event(state: State, event: inverse_offer_state.InverseOfferEvent) -> None:
    inverse_offer_state.APPLY[type(event)](state.soft.asked, event)


def drop_soft(state: State) -> None:
    """Discard the leader-local state when leadership is gained or lost."""
    state.soft = LeaderState()


def _drop(index: dict[K, dict[E, V]], key: K, entry: E) -> None:
    """Remove an entry from an index, and remove its key if no entries remain."""
    del index[key][entry]
    if not index[key]:
        del index[key]


APPLY: dict[type, Callable[[State, Any], None]] = {
    **demand_state.APPLY,
    **observers.APPLY,
    **call_dedup.APPLY,
    **dirty_agents.APPLY,
    LeadershipBegun: apply_leadership_begun,
    OfferMade: apply_offer_made,
    OfferClosed: apply_offer_closed,
    DeclineFilterSet: apply_decline_filter_set,
    DeclineFilterExpired: apply_decline_filter_expired,
    DeclineFiltersCleared: apply_decline_filters_cleared,
    AgentAttached: apply_agent_attached,
    AgentDetached: apply_agent_detached,
    AgentOverdue: apply_agent_overdue,
    AgentHandled: apply_agent_handled,
    AgentsHeld: apply_agents_held,
    ZonesHeld: apply_zones_held,
    RemovalsCounted: apply_removals_counted,
    FrameworkAttached: apply_framework_attached,
    SlackReported: apply_slack_reported,
    UsageReported: apply_usage_reported,
    BusyPortsReported: apply_busy_ports_reported,
    HostShutdownReported: apply_host_shutdown_reported,
    FrameworkDetached: apply_framework_detached,
    TimerSet: apply_timer_set,
    AlarmsTaken: apply_timers_taken,
    AllocatorCached: apply_allocator_cached,
    ClockRead: apply_clock_read,
    LeaseRuns: apply_lease_runs,
    **dict.fromkeys(inverse_offer_state.APPLY, apply_inverse_offer_event),
}
