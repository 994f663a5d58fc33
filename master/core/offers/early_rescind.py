"""Rescinds unanswered offers before their timeout when another framework is waiting."""

from collections.abc import Iterator, Sequence
from itertools import islice

from master.allocator.allocate import Grant, Supply
from master.allocator.quota_tracker import Rations
from master.core.allocation.candidates import Wishes
from master.core.allocation.demand_state import back_off_of, demand_of, is_resting
from master.core.allocation.policies import policy_of
from master.core.decision_builder import Draft
from master.core.offers.offers import take_back
from master.core.records import Offer
from master.core.roles.revocable_pool import takes_only_lent
from master.core.settings import Settings
from master.core.state import State, charged_by_role
from master.core.timers import AlarmKind
from protocol.model.ids import FrameworkId

OFFERS_MAX = 200  # Offers examined per tick, oldest first.
CLAIMS_MAX = 16  # Waiting frameworks considered per tick. Others follow as these are served.

Claim = tuple[FrameworkId, str]


def ring_demand_waits(draft: Draft, state: State, key: tuple[str, ...]) -> None:
    """Rescind unrequested offers that are held too long while another framework could use them."""
    settings = draft.settings
    waiting = list(islice(waiting_claims(state), CLAIMS_MAX))
    idle = sorted(idle_claims(state), key=lambda claim: back_off_of(state, *claim) is not None)
    idle = idle[:CLAIMS_MAX]
    rations: Rations | None = None
    if state.quotas:
        rations = Rations(state.quotas, charged_by_role(state), state.capacity)
    wishes = Wishes(state, settings, draft.now_ns)
    looks_ns: list[int] = []
    for offer in islice(state.soft.offers.values(), OFFERS_MAX):
        if offer.is_shared or demand_of(state, offer.framework_id, offer.role) is not None:
            continue  # The offer was requested, or it is shared and so blocks no other framework.
        grant = find_taker(wishes, rations, offer, waiting)
        if grant is not None:
            yields_ns = time_of_yield(state, offer, settings.offer_yield_ns)
        elif grant := find_taker(wishes, rations, offer, idle):
            yields_ns = end_of_turn(state, offer, grant, settings)
        else:
            if len(state.soft.framework_links) > 1:  # Another framework may start waiting later.
                looks_ns.append(draft.now_ns + settings.offer_turn_ns)
            continue
        if yields_ns > draft.now_ns:
            looks_ns.append(yields_ns)
            continue
        take_back(draft, state, offer)
        claim = FrameworkId(grant.framework_id), grant.role
        if claim in idle:
            idle.remove(claim)  # One offer is enough to end its starvation.
        wishes.grant(grant)
        if rations is not None:
            rations.take_back(offer.role, offer.unreserved.quantities)
            rations.charge(grant.role, grant.supply.resources.quantities)
    if looks_ns:
        draft.alarm(AlarmKind.DEMAND_WAITS, (), min(looks_ns) - draft.now_ns)


def find_taker(
    wishes: Wishes, rations: Rations | None, offer: Offer, waiting: Sequence[Claim]
) -> Grant | None:
    """Return a grant from the offer to the first waiting framework that wants it within quota.

    Reserved resources are ignored, because other frameworks can rarely use them.
    """
    supply = Supply(offer.agent_id, offer.unreserved)
    for framework_id, role in waiting:
        part = wishes.part_for(framework_id, role, supply, {})
        if part is None:
            continue
        amounts = part.resources.quantities
        caps = rations.caps(role, amounts, is_owed=False) if rations is not None else {}
        if all(amount <= caps.get(name, amount) for name, amount in amounts.items()):
            return Grant(framework_id, role, part)
    return None


def time_of_yield(state: State, offer: Offer, yield_ns: int) -> int:
    """Return when the offer must yield to another framework's request.

    The offer of a framework that left its previous offers unused yields immediately.
    """
    is_wasteful = back_off_of(state, offer.framework_id, offer.role) is not None
    return offer.made_ns if is_wasteful else offer.made_ns + yield_ns


def end_of_turn(state: State, offer: Offer, grant: Grant, settings: Settings) -> int:
    """Return when the offer must yield to a framework that holds no offers.

    The deadline is shorter if the holder left its previous offers unused, unless the waiting
    framework did too. Otherwise the two would pass the offer back and forth.
    """
    is_wasteful = back_off_of(state, offer.framework_id, offer.role) is not None
    is_better = back_off_of(state, FrameworkId(grant.framework_id), grant.role) is None
    is_short = is_wasteful and is_better
    return offer.made_ns + (settings.offer_yield_ns if is_short else settings.offer_turn_ns)


def idle_claims(state: State) -> Iterator[Claim]:
    """Yield the (framework, role) pairs that have no resource request and hold no offers."""
    for framework_id in state.soft.framework_links:
        framework = state.frameworks[framework_id]
        is_idle = framework_id not in state.soft.offers_by_framework and not framework.has_left
        if not is_idle or takes_only_lent(state, framework_id):
            continue
        for role in framework.roles:
            is_shut = role in framework.suppressed or policy_of(state, role).is_open
            never_said = demand_of(state, framework_id, role) is None
            if never_said and not is_shut and not is_resting(state, framework_id, role):
                yield framework_id, role


def waiting_claims(state: State) -> Iterator[Claim]:
    """Yield the (framework, role) pairs whose requests exceed their offers."""
    for framework_id, by_role in state.soft.demands.items():
        if takes_only_lent(state, framework_id):
            continue
        silent = state.frameworks[framework_id].suppressed
        for role in by_role:
            is_shut = role in silent or policy_of(state, role).is_open
            if not is_shut and not is_resting(state, framework_id, role):
                yield framework_id, role
