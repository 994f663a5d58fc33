"""The allocation pass, which turns free resources into offers.

A change that frees resources or adds demand marks agents as dirty (`soft.touched`), and a timer
then runs `run_allocation_pass`. A pass serves gangs first, because they need several agents at
once; if it makes or rescinds a gang's offers, it ends there. Otherwise it takes a bounded batch of
dirty agents, and a few agents on which quotas withheld resources. It passes their free resources to
the cached `Allocator` (`soft.ledger`), which grants them in fair-share order within quotas and
holds. Each grant becomes an offer, other frameworks join the offers that may be shared, and
revocable resources are offered last. `PassDone` records the agents that still have idle resources,
and the pass schedules another one while dirty agents remain.

`serve_request` answers a new resource request from those idle agents without waiting for a pass.
Offers and the lists of agents are the leader's soft state, so a new leader starts without them.
"""

from collections.abc import Container, Iterable, Sequence
from dataclasses import replace
from functools import partial
from itertools import islice

from master.allocator.allocate import AllocationResult, Allocator, AllocatorInput, Claimant
from master.allocator.demand import Demand
from master.allocator.random_sorter import RandomSorter
from master.allocator.role_tree import MakeOrder
from master.allocator.supply import Grant
from master.core.allocation.candidates import Candidates
from master.core.allocation.demand_state import is_paused
from master.core.allocation.dirty_agents import IdleAgentsDirty, PassDone
from master.core.allocation.gang_plans import GangRequest
from master.core.allocation.gangs import CHECK_NS, GangPass, gang_requests, incomplete_offers
from master.core.allocation.holds import begin_hold, end_served_holds, holds_in_force
from master.core.allocation.policies import open_among, policy_of
from master.core.allocation.supplies import active_supplies, limit_supplies, offerable_supplies
from master.core.decision_builder import DecisionBuilder, put
from master.core.leader_state import AllocatorCached, OfferMade
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import (
    duplicate_offer,
    find_sharers,
    group_of,
    may_share,
    room_of,
    shareable_offers,
)
from master.core.records import Agent, Offer
from master.core.reservations.booking_amounts import announcements_of, awaits_booking
from master.core.roles.revocable import (
    allocate_revocable,
    revocable_allocator_input,
    revocable_supplies,
    revoke_excess,
)
from master.core.roles.revocable_pool import revocable_available, takes_only_revocable
from master.core.settings import Settings
from master.core.state import (
    State,
    charge,
    charged_by_role,
    held_by_role,
    shared_capacity,
    unavailability_of,
    wall_time_of,
)
from master.core.timers import TimerKind
from protocol.messages import framework as wire
from protocol.messages.values import Draw, Reservation, Volume
from protocol.model.ids import AgentId, FrameworkId, OfferId
from protocol.resources import Resources


def run_allocation_pass(
    builder: DecisionBuilder, state: State, supplies_max: int | None = None
) -> None:
    """Offer the free resources of a batch of dirty agents. Further passes handle the rest.

    The batch ends after `supplies_max` agents that have something to offer.
    """
    soft, settings = state.soft, builder.settings
    if (gangs := gang_requests(state)) and _serve_gangs(builder, state, gangs):
        builder.set_timer(TimerKind.ALLOCATION, (), 0)  # The next pass sees the changed offers.
        return
    candidates = Candidates(state, settings, builder.now_ns)
    touched = tuple(islice(soft.touched, settings.pass_agents_max))
    if supplies_max is not None:
        touched = limit_supplies(state, touched, candidates, supplies_max)
    withheld_before = tuple(islice(soft.withheld, settings.pass_withheld_max))
    if soft.unbooked:
        touched = _postpone_booked(builder, state, touched)
        withheld_before = _postpone_booked(builder, state, withheld_before)
    agent_ids = tuple(dict.fromkeys((*touched, *withheld_before)))
    result = AllocationResult(())
    supplies = offerable_supplies(state, agent_ids, candidates)
    shared = list(shareable_offers(state, agent_ids))
    ledger = soft.ledger
    if supplies or shared:
        ledger = ledger or _cache_allocator(builder, state)
        result = ledger.allocate(supplies, candidates, holds=holds_in_force(state, builder.now_ns))
        end_served_holds(builder, state, result.grants)
        begin_hold(builder, state, ledger, result.grants)
        made = make_offers(builder, state, result.grants)
        shared += [(each, room_of(state, each)) for each in made if each.is_shared]
        make_shared_offers(builder, state, shared, (ledger, candidates))
    idle = _left_of(result)
    spare: tuple[AgentId, ...] = ()
    if revocable := revocable_supplies(state, agent_ids, result, candidates):
        ledger = ledger or _cache_allocator(builder, state)
        assert ledger.revocable is not None  # Some framework accepts revocable resources.
        grants, spare = allocate_revocable(ledger.revocable, revocable, candidates)
        make_offers(builder, state, grants, is_revocable=True)
    withheld = tuple(map(AgentId, result.withheld))
    builder.soft.append(PassDone(agent_ids, withheld, idle, spare))
    revoke_excess(builder, state, agent_ids)
    if soft.offers:
        _schedule_early_rescind(builder, state)
    is_more_withheld = len(withheld_before) < len(soft.withheld)
    is_left_for_gangs = gangs and touched and idle
    if (
        len(touched) < len(soft.touched)
        or (result.grants and is_more_withheld)
        or is_left_for_gangs
    ):
        builder.set_timer(TimerKind.ALLOCATION, (), 0)


def _postpone_booked(
    builder: DecisionBuilder, state: State, agent_ids: tuple[AgentId, ...]
) -> tuple[AgentId, ...]:
    """Return the agents without those whose free resources a booking must take first.

    A framework could otherwise accept the resources before the booking rescinds the offer, and a
    booking that kills would kill one task after another without ever getting them.
    """
    rest = tuple(
        each
        for each in agent_ids
        if each not in state.agents or not awaits_booking(state, state.agents[each], builder.now_ns)
    )
    if len(rest) < len(agent_ids):
        builder.set_timer(TimerKind.BOOKINGS_DUE, (), 0)
        builder.set_timer(TimerKind.ALLOCATION, (), 0)
    return rest


def _serve_gangs(builder: DecisionBuilder, state: State, requests: Sequence[GangRequest]) -> bool:
    """Rescind incomplete sets of offers, or make the offers for one gang. Returns if it did."""
    builder.set_timer(TimerKind.ALLOCATION, (), CHECK_NS)
    if incomplete := incomplete_offers(requests):
        close_offers(builder, state, incomplete, send_rescind=True)
        return True
    gangs = GangPass(builder, state, requests, partial(active_supplies, state))
    ledger = state.soft.ledger or build_allocator(state, builder.settings)
    found = gangs.find_grant(ledger, holds_in_force(state, builder.now_ns))
    if found is None:
        gangs.update_holds()
        return False
    offer_ids = []
    for part, counts in found.parts:
        offer = _new_offer(builder, state, Grant(*found.request.claim, part))
        _add_offer(builder, state, offer, counts)
        builder.mark_dirty(offer.agent_id)
        offer_ids.append(offer.id)
    gangs.record_offers(found.request, offer_ids)
    return True


def serve_request(
    builder: DecisionBuilder,
    state: State,
    framework_id: FrameworkId,
    stated: tuple[str, Demand],
    skipped: Container[AgentId] = (),
) -> bool:
    """Serve a new request immediately from the resources that the last pass left idle.

    The search is bounded, and the next pass continues it. Returns whether the request is fully met.
    The regular resources of the `skipped` agents are left for a pass.
    """
    soft, settings, (role, demand) = state.soft, builder.settings, stated
    if soft.ledger is None:
        builder.soft.append(IdleAgentsDirty(builder.now_ns))
        return demand.is_met
    candidates = Candidates(state, settings, builder.now_ns)
    left = candidates.state_demand(framework_id, role, demand)
    is_more = False
    offered: tuple[AgentId, ...] = ()
    if not takes_only_revocable(state, framework_id):
        is_more, offered = _serve_from_idle(
            builder, state, (framework_id, role), (demand, candidates), skipped
        )
    if framework_id in soft.takers and any(left):
        claim = framework_id, role
        is_more |= _serve_from_revocable(builder, state, claim, (demand, candidates), offered)
    if any(left) and is_more:
        builder.soft.append(IdleAgentsDirty(builder.now_ns + settings.allocation_delay_ns))
    return not any(left)


def _serve_from_idle(
    builder: DecisionBuilder,
    state: State,
    claim: tuple[FrameworkId, str],
    request: tuple[Demand, Candidates],
    skipped: Container[AgentId],
) -> tuple[bool, tuple[AgentId, ...]]:
    """Offer idle agents. Returns whether more remain to be examined, and the agents offered."""
    soft, settings, (demand, candidates) = state.soft, builder.settings, request
    examined = tuple(islice(soft.idle.items(), settings.request_agents_max))
    fitting = (
        agent_id
        for agent_id, rest in examined
        if agent_id not in soft.touched
        and agent_id not in skipped
        and demand.may_use(rest.quantities)
    )
    agent_ids = tuple(islice(fitting, settings.request_offers_max))
    supplies = offerable_supplies(state, agent_ids, candidates)
    assert soft.ledger is not None
    holds = holds_in_force(state, builder.now_ns)
    result = soft.ledger.allocate(supplies, candidates, claim, holds)
    end_served_holds(builder, state, result.grants)
    begin_hold(builder, state, soft.ledger, result.grants)
    make_offers(builder, state, result.grants)
    _join_shared_offers(builder, state, claim, candidates)
    withheld = tuple(each for each in agent_ids if each in soft.withheld or each in result.withheld)
    spare = tuple(each for each in agent_ids if each in soft.spare)
    idle = _left_of(result)
    builder.soft.append(PassDone(agent_ids, withheld, idle, spare))
    is_more = len(examined) < len(soft.idle) or len(agent_ids) == settings.request_offers_max
    is_more |= any(each in holds for each in agent_ids)  # The request may precede the holder.
    return is_more, tuple(AgentId(grant.supply.agent_id) for grant in result.grants)


def _serve_from_revocable(
    builder: DecisionBuilder,
    state: State,
    claim: tuple[FrameworkId, str],
    request: tuple[Demand, Candidates],
    offered: tuple[AgentId, ...],
) -> bool:
    """Offer revocable resources. Returns whether more agents remain to be examined.

    Agents in `offered` were just offered, so the next pass computes their remainder.
    """
    soft, settings, (demand, candidates) = state.soft, builder.settings, request
    assert soft.ledger is not None
    assert soft.ledger.revocable is not None  # Some framework accepts revocable resources.
    examined = tuple(islice(soft.spare, settings.request_agents_max))
    fitting = (
        agent_id
        for agent_id in examined
        if agent_id not in soft.touched
        and agent_id not in offered
        and demand.may_use(revocable_available(state, agent_id).quantities)
    )
    agent_ids = tuple(islice(fitting, settings.request_offers_max))
    supplies = revocable_supplies(state, agent_ids, AllocationResult(()), candidates)
    grants, _ = allocate_revocable(soft.ledger.revocable, supplies, candidates, only=claim)
    make_offers(builder, state, grants, is_revocable=True)
    is_full = len(agent_ids) == settings.request_offers_max
    return bool(offered) or is_full or len(examined) < len(soft.spare)


def make_offers(
    builder: DecisionBuilder, state: State, grants: Iterable[Grant], *, is_revocable: bool = False
) -> list[Offer]:
    """Create and return an offer for each grant."""
    made = []
    for grant in grants:
        offer = _new_offer(builder, state, grant)
        if is_revocable:
            offer = replace(offer, is_revocable=True)
        elif grant.supply.resources and policy_of(state, grant.role).sharers > 1:
            offer = replace(offer, is_shared=True)
        _add_offer(builder, state, offer)
        made.append(offer)
    _schedule_early_rescind(builder, state)
    return made


def _new_offer(builder: DecisionBuilder, state: State, grant: Grant) -> Offer:
    supply = grant.supply
    offer = Offer(
        id=_next_id(builder, state),
        framework_id=FrameworkId(grant.framework_id),
        agent_id=AgentId(supply.agent_id),
        role=grant.role,
        resources=supply.everything,
        made_ns=builder.now_ns,
    )
    if not supply.reserved:
        return offer
    return replace(
        offer,
        draws=tuple(
            Draw(each.reservation, each.resources) for each in supply.reserved if each.resources
        ),
        volumes=tuple(name for each in supply.reserved for name in each.volumes),
    )


def _schedule_early_rescind(builder: DecisionBuilder, state: State) -> None:
    """Schedule a check for frameworks that are waiting for resources in other offers."""
    soft, after_ns = state.soft, builder.settings.offer_yield_ns
    wanted_ns = soft.alarms.wanted.get((TimerKind.EARLY_RESCIND, ()))
    is_late = wanted_ns is None or wanted_ns > builder.now_ns + after_ns
    if is_late and (soft.demands or len(soft.framework_links) > 1):
        builder.set_timer(TimerKind.EARLY_RESCIND, (), after_ns)


def make_shared_offers(
    builder: DecisionBuilder,
    state: State,
    offers: Iterable[tuple[Offer, int]],
    context: tuple[Allocator, Candidates],
) -> None:
    """Duplicate each shared offer for up to its number of free slots."""
    ledger, candidates = context
    for offer, room in offers:
        for claim in find_sharers(state, ledger, candidates, offer, room):
            _add_offer(
                builder,
                state,
                duplicate_offer(offer, _next_id(builder, state), claim, builder.now_ns),
            )


def _join_shared_offers(
    builder: DecisionBuilder, state: State, claim: tuple[FrameworkId, str], candidates: Candidates
) -> None:
    """Give a framework duplicates of other frameworks' offers, where policies allow sharing."""
    framework_id, _ = claim
    examined = tuple(islice(state.soft.offers_by_agent, builder.settings.request_agents_max))
    made = 0
    for offer, _ in shareable_offers(state, examined):
        is_its = any(each.framework_id == framework_id for each in group_of(state, offer))
        if not is_its and may_share(state, candidates, offer, claim):
            _add_offer(
                builder,
                state,
                duplicate_offer(offer, _next_id(builder, state), claim, builder.now_ns),
            )
            made += 1
            if made == builder.settings.request_offers_max:
                return


def _cache_allocator(builder: DecisionBuilder, state: State) -> Allocator:
    """Build the allocator and cache it."""
    ledger = build_allocator(state, builder.settings)
    builder.soft.append(AllocatorCached(ledger))
    return ledger


def build_allocator(state: State, settings: Settings) -> Allocator:
    """Build an allocator from the current state."""
    make_order: MakeOrder | None = None
    if settings.sorter == "random":
        make_order = partial(RandomSorter, f"{state.leaderships} {state.soft.offers_made}")
    ledger = Allocator(allocator_input(state, settings.fairness_excludes), make_order)
    if state.soft.takers:
        ledger.revocable = Allocator(revocable_allocator_input(state, settings.fairness_excludes))
    return ledger


def allocator_input(state: State, excludes: frozenset[str] = frozenset()) -> AllocatorInput:
    """Collect the allocator's input: allocations, quotas and the frameworks that want offers."""
    claimants: list[Claimant] = []
    for framework_id in state.soft.framework_links:
        framework = state.frameworks[framework_id]
        if framework.has_left or takes_only_revocable(state, framework_id):
            continue
        offered = state.soft.offered.get(framework_id, {})
        turns = state.soft.turns.get(framework_id, {})
        for role in framework.roles:
            if role not in framework.suppressed:
                amounts = dict(framework.allocated.get(role, {}))
                charge(amounts, offered.get(role, {}))
                paused = is_paused(state, framework_id, role)
                turn = turns.get(role, 0)
                claimants.append(Claimant(framework_id, role, amounts, paused, turn))
    return AllocatorInput(
        total=shared_capacity(state, excludes),
        held=held_by_role(state),
        weights_milli=state.weights,
        quotas=state.quotas,
        capacity=state.capacity,
        charged=charged_by_role(state) if state.quotas else None,
        claimants=tuple(claimants),
        open=open_among(state, {each.role for each in claimants}),
    )


def _left_of(result: AllocationResult) -> tuple[tuple[AgentId, Resources], ...]:
    """Return the resources that a pass left idle, by agent."""
    return tuple((AgentId(rest.agent_id), rest.everything) for rest in result.left)


def _next_id(builder: DecisionBuilder, state: State) -> OfferId:
    """Return a unique offer id. It uses the takeover count, because a term can have several."""
    builder.offers_made += 1
    return OfferId(f"o{state.leaderships}-{state.soft.offers_made + builder.offers_made}")


def _add_offer(
    builder: DecisionBuilder, state: State, offer: Offer, gang_counts: tuple[int, ...] = ()
) -> None:
    builder.soft.append(OfferMade(offer))
    builder.set_timer(TimerKind.OFFER_TIMEOUT, (offer.id,), builder.settings.offer_timeout_ns)
    put(builder.offers, offer.framework_id, offer_of(state, offer, gang_counts))


def offer_of(state: State, offer: Offer, gang_counts: tuple[int, ...] = ()) -> wire.Offer:
    """Convert an offer to its wire form."""
    agent = state.agents[offer.agent_id]
    absence = unavailability_of(state, agent)
    return wire.Offer(
        offer_id=offer.id,
        agent_id=agent.id,
        hostname=agent.hostname,
        address=agent.address,
        role=offer.role,
        resources=offer.resources,
        attributes=agent.attributes,
        reserved=_reserved_parts(state, agent, offer) if offer.draws else (),
        bookings=announcements_of(state, agent, offer.role) if state.bookings else (),
        volumes=_volumes(agent, offer) if offer.volumes else (),
        is_shared=offer.is_shared,
        is_revocable=offer.is_revocable,
        unavailable_ns=absence.from_ns if absence else 0,
        available_ns=absence.until_ns if absence else 0,
        gang_counts=gang_counts,
    )


def _reserved_parts(state: State, agent: Agent, offer: Offer) -> tuple[Reservation, ...]:
    parts = (agent.reservations[draw.reservation].to_wire(draw.resources) for draw in offer.draws)
    return tuple(replace(part, expires_ns=wall_time_of(state, part.expires_ns)) for part in parts)


def _volumes(agent: Agent, offer: Offer) -> tuple[Volume, ...]:
    volumes = (agent.volumes[name] for name in offer.volumes)
    return tuple(each.to_wire(agent.reservations[each.reservation].role) for each in volumes)
