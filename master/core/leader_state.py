"""Soft events: changes to leader-local state, which are applied at once and never logged."""

from collections.abc import Callable
from typing import Any, TypeAlias, TypeVar

from master.allocator.allocate import Ledger
from master.core.agents import inverse_offer_state
from master.core.allocation import demand_state, dirty_agents
from master.core.allocation.demand_state import StandingEvent
from master.core.allocation.dirty_agents import LookEvent
from master.core.frameworks import call_dedup
from master.core.offers import accounting, observers
from master.core.offers.observers import ObserverEvent, forget_observer, note_change
from master.core.records import LENDING, Offer, Refusal, Zone
from master.core.state import Soft, State
from master.core.timers import AlarmKind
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
class AgentRefused:
    framework_id: FrameworkId
    role: str
    agent_id: AgentId
    refusal: Refusal


@record
class RefusalEnded:
    framework_id: FrameworkId
    role: str
    agent_id: AgentId


@record
class RefusalsCleared:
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
class SlackKnown:
    """An agent reported its slack: resources that are allocated to tasks but unused."""

    agent_id: AgentId
    resources: Resources


@record
class FrameworkDetached:
    framework_id: FrameworkId


@record
class AlarmSet:
    kind: AlarmKind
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
class LedgerOpened:
    """Cache the allocator until a change invalidates it."""

    ledger: Ledger


SoftEvent: TypeAlias = (
    LeadershipBegun
    | OfferMade
    | OfferClosed
    | AgentRefused
    | RefusalEnded
    | RefusalsCleared
    | AgentAttached
    | AgentDetached
    | AgentOverdue
    | AgentHandled
    | AgentsHeld
    | ZonesHeld
    | RemovalsCounted
    | FrameworkAttached
    | SlackKnown
    | FrameworkDetached
    | AlarmSet
    | AlarmsTaken
    | StandingEvent
    | LookEvent
    | ObserverEvent
    | call_dedup.CallMade
    | LedgerOpened
    | LeaseRuns
    | inverse_offer_state.AskedEvent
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
        accounting.lend(state, offer)
    demand_state.note_made(state, offer)
    note_change(soft, offer.agent_id, offer.made_ns)


def apply_offer_closed(state: State, event: OfferClosed) -> None:
    soft = state.soft
    offer = soft.offers.pop(event.offer_id)
    _drop(soft.offers_by_agent, offer.agent_id, offer.id)
    _drop(soft.offers_by_framework, offer.framework_id, offer.id)
    soft.alarms.cancel(AlarmKind.OFFER_OLD, (offer.id,))
    if offer.rival_of:
        _drop(soft.rivals, offer.rival_of, offer.id)
    else:
        accounting.take_back(state, offer)
    demand_state.note_closed(state, offer)
    if event.is_taken:
        soft.offers_taken += 1
        soft.taken[offer.id] = None
        if len(soft.taken) > TAKEN_MAX:
            del soft.taken[next(iter(soft.taken))]


def apply_agent_refused(state: State, event: AgentRefused) -> None:
    refusals = state.soft.refusals.setdefault(event.framework_id, {})
    refusals[event.role, event.agent_id] = event.refusal
    key = (event.framework_id, event.role, event.agent_id)
    state.soft.alarms.set(AlarmKind.REFUSAL_ENDS, key, event.refusal.until_ns)


def apply_refusal_ended(state: State, event: RefusalEnded) -> None:
    soft = state.soft
    if (event.role, event.agent_id) in soft.refusals.get(event.framework_id, {}):
        _drop(soft.refusals, event.framework_id, (event.role, event.agent_id))
    key = (event.framework_id, event.role, event.agent_id)
    soft.alarms.cancel(AlarmKind.REFUSAL_ENDS, key)


def apply_refusals_cleared(state: State, event: RefusalsCleared) -> None:
    for role, agent_id in tuple(state.soft.refusals.get(event.framework_id, ())):
        if role.removesuffix(LENDING) in event.roles:
            apply_refusal_ended(state, RefusalEnded(event.framework_id, role, agent_id))


def apply_agent_attached(state: State, event: AgentAttached) -> None:
    state.soft.agent_links[event.agent_id] = event.link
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
    state.soft.alarms.cancel(AlarmKind.AGENT_SILENT, (event.agent_id,))
    state.soft.alarms.cancel(AlarmKind.AGENT_REMOVAL, (event.agent_id,))
    state.soft.overdue.pop(event.agent_id, None)


def apply_agent_detached(state: State, event: AgentDetached) -> None:
    state.soft.agent_links.pop(event.agent_id, None)
    state.soft.idle.pop(event.agent_id, None)
    state.soft.resizers.pop(event.agent_id, None)
    state.soft.keepers.pop(event.agent_id, None)
    state.soft.lenders.pop(event.agent_id, None)
    state.soft.spare.pop(event.agent_id, None)
    note_change(state.soft, event.agent_id, state.now_ns)


def apply_slack_known(state: State, event: SlackKnown) -> None:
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
    demand_state.forget(state, event.framework_id)
    forget_observer(state.soft, event.framework_id)
    if event.filters:
        state.soft.filters[event.framework_id] = event.filters
    if event.revocable:
        state.soft.takers[event.framework_id] = event.revocable
    if event.is_region_aware:
        state.soft.travellers[event.framework_id] = None
    state.soft.alarms.cancel(AlarmKind.FRAMEWORK_ABSENT, (event.framework_id,))


def apply_framework_detached(state: State, event: FrameworkDetached) -> None:
    state.soft.framework_links.pop(event.framework_id, None)
    apply_asked(state, inverse_offer_state.TakerKnown(event.framework_id, takes_inverse=False))
    state.soft.ledger = None
    demand_state.forget(state, event.framework_id)
    forget_observer(state.soft, event.framework_id)


def apply_alarm_set(state: State, event: AlarmSet) -> None:
    state.soft.alarms.set(event.kind, event.key, event.at_ns)


def apply_alarms_taken(state: State, event: AlarmsTaken) -> None:
    state.soft.alarms.take(event.count, event.now_ns)


def apply_ledger_opened(state: State, event: LedgerOpened) -> None:
    state.soft.ledger = event.ledger


def apply_lease_runs(state: State, event: LeaseRuns) -> None:
    state.soft.alarms.set(AlarmKind.LEASE_ENDS, (event.space, event.name), event.until_ns)


def apply_asked(state: State, event: inverse_offer_state.AskedEvent) -> None:
    inverse_offer_state.APPLY[type(event)](state.soft.asked, event)


def drop_soft(state: State) -> None:
    """Discard the leader-local state when leadership is gained or lost."""
    state.soft = Soft()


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
    AgentRefused: apply_agent_refused,
    RefusalEnded: apply_refusal_ended,
    RefusalsCleared: apply_refusals_cleared,
    AgentAttached: apply_agent_attached,
    AgentDetached: apply_agent_detached,
    AgentOverdue: apply_agent_overdue,
    AgentHandled: apply_agent_handled,
    AgentsHeld: apply_agents_held,
    ZonesHeld: apply_zones_held,
    RemovalsCounted: apply_removals_counted,
    FrameworkAttached: apply_framework_attached,
    SlackKnown: apply_slack_known,
    FrameworkDetached: apply_framework_detached,
    AlarmSet: apply_alarm_set,
    AlarmsTaken: apply_alarms_taken,
    LedgerOpened: apply_ledger_opened,
    LeaseRuns: apply_lease_runs,
    **dict.fromkeys(inverse_offer_state.APPLY, apply_asked),
}
