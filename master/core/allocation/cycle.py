"""The allocation pass, which turns free resources into offers."""

from collections.abc import Iterable
from functools import partial
from itertools import islice

from master.allocator.allocate import Allotment, Claimant, Grant, Ledger, Standings, Stock, Supply
from master.allocator.demand import Demand
from master.allocator.random_sorter import Lottery
from master.allocator.role_tree import MakeOrder
from master.core.allocation.candidates import Wishes
from master.core.allocation.demand_state import is_resting
from master.core.allocation.dirty_agents import AllIdleTouched, PassDone
from master.core.allocation.policies import open_among, policy_of
from master.core.decision_builder import Draft, put
from master.core.leader_state import LedgerOpened, OfferMade
from master.core.offers.shared_offers import (
    find_rivals,
    group_of,
    may_share,
    open_to_rivals,
    rival_of,
    room_of,
)
from master.core.records import Agent, Offer
from master.core.reservations.booking_amounts import announcements_of
from master.core.reservations.volume_events import users_of
from master.core.roles.revocable import (
    find_spare,
    lend_spare,
    revoke_excess,
    standings_of_borrowers,
)
from master.core.roles.revocable_pool import spare_of, takes_only_lent
from master.core.settings import Settings
from master.core.state import (
    State,
    charge,
    charged_by_role,
    free_of,
    held_by_role,
    idle_of,
    shared_capacity,
    unavailability_of,
)
from master.core.timers import AlarmKind
from protocol.messages import framework as wire
from protocol.messages.values import Draw
from protocol.model.ids import AgentId, FrameworkId, OfferId
from protocol.resources import EMPTY, Resources


def draft_pass(draft: Draft, state: State) -> None:
    """Offer the free resources of a batch of dirty agents. Further passes handle the rest."""
    soft, settings = state.soft, draft.settings
    touched = tuple(islice(soft.touched, settings.pass_agents_max))
    withheld_before = tuple(islice(soft.withheld, settings.pass_withheld_max))
    agent_ids = tuple(dict.fromkeys((*touched, *withheld_before)))
    allotment = Allotment(())
    wishes = Wishes(state, settings, draft.now_ns)
    supplies = _supplies(state, agent_ids, wishes)
    shared = list(open_to_rivals(state, agent_ids))
    ledger = soft.ledger
    if supplies or shared:
        ledger = ledger or _open(draft, state)
        allotment = ledger.allocate(supplies, wishes)
        made = draft_offers(draft, state, allotment.grants)
        shared += [(each, room_of(state, each)) for each in made if each.is_shared]
        draft_rivals(draft, state, shared, (ledger, wishes))
    idle = _left_of(supplies, allotment.grants, wishes)
    spare: tuple[AgentId, ...] = ()
    if lendable := find_spare(state, agent_ids, allotment, wishes):
        ledger = ledger or _open(draft, state)
        assert ledger.lent is not None  # Some framework accepts revocable resources.
        lent, spare = lend_spare(ledger.lent, lendable, wishes)
        draft_offers(draft, state, lent, is_revocable=True)
    withheld = tuple(map(AgentId, allotment.withheld))
    draft.soft.append(PassDone(agent_ids, withheld, idle, spare))
    revoke_excess(draft, state, agent_ids)
    if soft.offers:
        _await_waiting(draft, state)
    is_more_withheld = len(withheld_before) < len(soft.withheld)
    if len(touched) < len(soft.touched) or (allotment.grants and is_more_withheld):
        draft.alarm(AlarmKind.ALLOCATION, (), 0)


def draft_answer(
    draft: Draft, state: State, framework_id: FrameworkId, stated: tuple[str, Demand]
) -> bool:
    """Serve a new request immediately from the resources that the last pass left idle.

    The search is bounded, and the next pass continues it. Returns whether the request is fully met.
    """
    soft, settings, (role, demand) = state.soft, draft.settings, stated
    if soft.ledger is None:
        draft.soft.append(AllIdleTouched(draft.now_ns))
        return demand.is_met
    wishes = Wishes(state, settings, draft.now_ns)
    left = wishes.state_demand(framework_id, role, demand)
    is_more = False
    offered: tuple[AgentId, ...] = ()
    if not takes_only_lent(state, framework_id):
        is_more, offered = _answer_from_idle(draft, state, (framework_id, role), (demand, wishes))
    if framework_id in soft.takers and any(left):
        taker = framework_id, role
        is_more |= _answer_from_spare(draft, state, taker, (demand, wishes), offered)
    if any(left) and is_more:
        draft.soft.append(AllIdleTouched(draft.now_ns + settings.allocation_delay_ns))
    return not any(left)


def _answer_from_idle(
    draft: Draft, state: State, taker: tuple[FrameworkId, str], asked: tuple[Demand, Wishes]
) -> tuple[bool, tuple[AgentId, ...]]:
    """Offer idle agents. Returns whether more remain to be examined, and the agents offered."""
    soft, settings, (demand, wishes) = state.soft, draft.settings, asked
    looked_at = tuple(islice(soft.idle.items(), settings.request_agents_max))
    fitting = (
        agent_id
        for agent_id, rest in looked_at
        if agent_id not in soft.touched and demand.may_use(rest.quantities)
    )
    agent_ids = tuple(islice(fitting, settings.request_offers_max))
    supplies = _supplies(state, agent_ids, wishes)
    assert soft.ledger is not None
    allotment = soft.ledger.allocate(supplies, wishes, only=taker)
    draft_offers(draft, state, allotment.grants)
    _draft_shares(draft, state, taker, wishes)
    withheld = tuple(each for each in agent_ids if each in soft.withheld)
    spare = tuple(each for each in agent_ids if each in soft.spare)
    idle = _left_of(supplies, allotment.grants, wishes)
    draft.soft.append(PassDone(agent_ids, withheld, idle, spare))
    is_more = len(looked_at) < len(soft.idle) or len(agent_ids) == settings.request_offers_max
    return is_more, tuple(AgentId(grant.supply.agent_id) for grant in allotment.grants)


def _answer_from_spare(
    draft: Draft,
    state: State,
    taker: tuple[FrameworkId, str],
    asked: tuple[Demand, Wishes],
    offered: tuple[AgentId, ...],
) -> bool:
    """Offer revocable resources. Returns whether more agents remain to be examined.

    Agents in `offered` were just offered, so the next pass computes their remainder.
    """
    soft, settings, (demand, wishes) = state.soft, draft.settings, asked
    assert soft.ledger is not None
    assert soft.ledger.lent is not None  # Some framework accepts revocable resources.
    looked_at = tuple(islice(soft.spare, settings.request_agents_max))
    fitting = (
        agent_id
        for agent_id in looked_at
        if agent_id not in soft.touched
        and agent_id not in offered
        and demand.may_use(spare_of(state, agent_id).quantities)
    )
    agent_ids = tuple(islice(fitting, settings.request_offers_max))
    supplies = find_spare(state, agent_ids, Allotment(()), wishes)
    grants, _ = lend_spare(soft.ledger.lent, supplies, wishes, only=taker)
    draft_offers(draft, state, grants, is_revocable=True)
    is_full = len(agent_ids) == settings.request_offers_max
    return bool(offered) or is_full or len(looked_at) < len(soft.spare)


def draft_offers(
    draft: Draft, state: State, grants: Iterable[Grant], *, is_revocable: bool = False
) -> list[Offer]:
    """Create and return an offer for each grant."""
    made = []
    for grant in grants:
        supply = grant.supply
        offer = Offer(
            id=_next_id(draft, state),
            framework_id=FrameworkId(grant.framework_id),
            agent_id=AgentId(supply.agent_id),
            role=grant.role,
            resources=supply.everything,
            made_ns=draft.now_ns,
            draws=tuple(
                Draw(each.reservation, each.resources) for each in supply.reserved if each.resources
            ),
            volumes=tuple(name for each in supply.reserved for name in each.volumes),
            is_shared=bool(supply.resources)
            and not is_revocable
            and policy_of(state, grant.role).sharers > 1,
            is_revocable=is_revocable,
        )
        _draft_offer(draft, state, offer)
        made.append(offer)
    _await_waiting(draft, state)
    return made


def _await_waiting(draft: Draft, state: State) -> None:
    """Schedule a check for frameworks that are waiting for resources in other offers."""
    soft, after_ns = state.soft, draft.settings.offer_yield_ns
    wanted_ns = soft.alarms.wanted.get((AlarmKind.DEMAND_WAITS, ()))
    is_late = wanted_ns is None or wanted_ns > draft.now_ns + after_ns
    if is_late and (soft.demands or len(soft.framework_links) > 1):
        draft.alarm(AlarmKind.DEMAND_WAITS, (), after_ns)


def draft_rivals(
    draft: Draft,
    state: State,
    offers: Iterable[tuple[Offer, int]],
    means: tuple[Ledger, Wishes],
) -> None:
    """Duplicate each shared offer for up to its number of free slots."""
    ledger, wishes = means
    for offer, room in offers:
        for taker in find_rivals(state, ledger, wishes, offer, room):
            _draft_offer(draft, state, rival_of(offer, _next_id(draft, state), taker, draft.now_ns))


def _draft_shares(
    draft: Draft, state: State, taker: tuple[FrameworkId, str], wishes: Wishes
) -> None:
    """Give a framework duplicates of other frameworks' offers, where policies allow sharing."""
    framework_id, _ = taker
    looked_at = tuple(islice(state.soft.offers_by_agent, draft.settings.request_agents_max))
    made = 0
    for offer, _ in open_to_rivals(state, looked_at):
        is_its = any(each.framework_id == framework_id for each in group_of(state, offer))
        if not is_its and may_share(state, wishes, offer, taker):
            _draft_offer(draft, state, rival_of(offer, _next_id(draft, state), taker, draft.now_ns))
            made += 1
            if made == draft.settings.request_offers_max:
                return


def _open(draft: Draft, state: State) -> Ledger:
    """Build the allocator and cache it."""
    ledger = open_ledger(state, draft.settings)
    draft.soft.append(LedgerOpened(ledger))
    return ledger


def open_ledger(state: State, settings: Settings) -> Ledger:
    """Build an allocator from the current state."""
    make_order: MakeOrder | None = None
    if settings.sorter == "random":
        make_order = partial(Lottery, f"{state.leaderships} {state.soft.offers_made}")
    ledger = Ledger(standings(state, settings.fairness_excludes), make_order)
    if state.soft.takers:
        ledger.lent = Ledger(standings_of_borrowers(state, settings.fairness_excludes))
    return ledger


def standings(state: State, excludes: frozenset[str] = frozenset()) -> Standings:
    """Collect the allocator's input: allocations, quotas and the frameworks that want offers."""
    claimants: list[Claimant] = []
    for framework_id in state.soft.framework_links:
        framework = state.frameworks[framework_id]
        if framework.has_left or takes_only_lent(state, framework_id):
            continue
        offered = state.soft.offered.get(framework_id, {})
        turns = state.soft.turns.get(framework_id, {})
        for role in framework.roles:
            if role not in framework.suppressed:
                amounts = dict(framework.allocated.get(role, {}))
                charge(amounts, offered.get(role, {}))
                resting = is_resting(state, framework_id, role)
                turn = turns.get(role, 0)
                claimants.append(Claimant(framework_id, role, amounts, resting, turn))
    return Standings(
        total=shared_capacity(state, excludes),
        held=held_by_role(state),
        weights_milli=state.weights,
        quotas=state.quotas,
        capacity=state.capacity,
        charged=charged_by_role(state) if state.quotas else None,
        claimants=tuple(claimants),
        open=open_among(state, {each.role for each in claimants}),
    )


def _supplies(state: State, agent_ids: Iterable[AgentId], wishes: Wishes) -> list[Supply]:
    """Return the supplies that are worth offering. A disconnected agent may have been removed."""
    supplies = []
    for agent_id in agent_ids:
        if agent_id in state.soft.agent_links and state.agents[agent_id].is_active:
            supply = supply_of(state, state.agents[agent_id])
            if supply.reserved or wishes.is_worth_offering(supply.resources):
                supplies.append(supply)
    return supplies


def supply_of(state: State, agent: Agent) -> Supply:
    """Return the agent's offerable resources, both unreserved and by reservation."""
    free = free_of(state, agent)
    if not agent.reservations:
        return Supply(agent.id, free)
    volumes = _free_volumes(state, agent) if agent.volumes else {}
    stocks = []
    for name, idle in idle_of(state, agent).items():
        known = agent.reservations[name]
        lent = EMPTY if known.is_ending else idle
        if lent or name in volumes:
            stocks.append(Stock(name, known.role, lent, *volumes.get(name, ((), 0))))
    return Supply(agent.id, free, tuple(stocks))


def _left_of(
    supplies: Iterable[Supply], grants: Iterable[Grant], wishes: Wishes
) -> tuple[tuple[AgentId, Resources], ...]:
    """Return the remainder of each supply after the grants, if it is worth offering."""
    left = {AgentId(each.agent_id): each for each in supplies}
    for grant in grants:
        agent_id = AgentId(grant.supply.agent_id)
        left[agent_id] = left[agent_id].less(grant.supply)
    return tuple(
        (agent_id, rest.everything)
        for agent_id, rest in left.items()
        if rest.reserved or wishes.is_worth_offering(rest.resources)
    )


def _free_volumes(state: State, agent: Agent) -> dict[str, tuple[tuple[str, ...], int]]:
    """Return the names and total size of the offerable volumes, by reservation."""
    lent: dict[str, None] = {}
    for offer_id in state.soft.offers_by_agent.get(agent.id, ()):
        lent |= dict.fromkeys(state.soft.offers[offer_id].volumes)
    free: dict[str, tuple[tuple[str, ...], int]] = {}
    for name, volume in agent.volumes.items():
        if volume.is_doomed or not volume.kept_bytes or name in lent:
            continue
        if volume.is_shared or not users_of(state, agent, name):
            names, size_bytes = free.get(volume.reservation, ((), 0))
            free[volume.reservation] = ((*names, name), size_bytes + volume.held_bytes)
    return free


def _next_id(draft: Draft, state: State) -> OfferId:
    """Return a unique offer id. It uses the takeover count, because a term can have several."""
    draft.offers_made += 1
    return OfferId(f"o{state.leaderships}-{state.soft.offers_made + draft.offers_made}")


def _draft_offer(draft: Draft, state: State, offer: Offer) -> None:
    draft.soft.append(OfferMade(offer))
    draft.alarm(AlarmKind.OFFER_OLD, (offer.id,), draft.settings.offer_timeout_ns)
    put(draft.offers, offer.framework_id, offer_of(state, offer))


def offer_of(state: State, offer: Offer) -> wire.Offer:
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
        reserved=tuple(
            agent.reservations[draw.reservation].tell(draw.resources) for draw in offer.draws
        ),
        bookings=announcements_of(state, agent, offer.role) if state.bookings else (),
        volumes=tuple(
            agent.volumes[name].tell(agent.reservations[agent.volumes[name].reservation].role)
            for name in offer.volumes
        ),
        is_shared=offer.is_shared,
        is_revocable=offer.is_revocable,
        unavailable_ns=absence.from_ns if absence else 0,
        available_ns=absence.until_ns if absence else 0,
    )
