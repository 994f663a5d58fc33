"""Shared (optimistic) offers: the same resources go to several frameworks; the first accept wins.

One offer is the primary, and only it is charged. When it closes, a duplicate becomes the primary.
Only the primary may also contain reserved resources and volumes.
"""

from collections.abc import Iterable, Iterator
from itertools import islice

from master.allocator.allocate import Allocator
from master.allocator.supply import Supply
from master.core.allocation.candidates import Candidates
from master.core.allocation.policies import policy_of
from master.core.records import Offer
from master.core.state import State
from protocol.model.ids import AgentId, FrameworkId, OfferId

FRAMEWORKS_MAX = 100  # Frameworks considered for one shared offer, in fair-share order.


def group_of(state: State, offer: Offer) -> tuple[Offer, ...]:
    """Return all open offers of the same resources, with the primary last."""
    soft = state.soft
    holder = soft.offers[offer.rival_of] if offer.rival_of else offer
    return (*(soft.offers[each] for each in soft.rivals.get(holder.id, ())), holder)


def shareable_offers(state: State, agent_ids: Iterable[AgentId]) -> Iterator[tuple[Offer, int]]:
    """Yield the agents' primary offers that can be shared further, with their free slots."""
    if not any(policy.sharers > 1 for policy in state.policies.values()):
        return
    soft = state.soft
    for agent_id in agent_ids:
        for offer_id in soft.offers_by_agent.get(agent_id, ()):
            offer = soft.offers[offer_id]
            if not offer.rival_of and (room := room_of(state, offer)):
                yield offer, room


def room_of(state: State, offer: Offer) -> int:
    """Return how many more frameworks may be offered the same resources."""
    if not offer.unreserved:
        return 0  # Reserved and revocable resources are never shared.
    sharers = policy_of(state, offer.role).sharers
    return max(0, sharers - 1 - len(state.soft.rivals.get(offer.id, ())))


def find_sharers(
    state: State, ledger: Allocator, candidates: Candidates, offer: Offer, room: int
) -> list[tuple[FrameworkId, str]]:
    """Return up to `room` (framework, role) pairs that want the offer, in fair-share order."""
    holders = [each.framework_id for each in group_of(state, offer)]
    found: list[tuple[FrameworkId, str]] = []
    if not room:
        return found
    for role, framework_id in islice(ledger.in_order(), FRAMEWORKS_MAX):
        if len(found) == room:
            break
        claim = FrameworkId(framework_id)
        if claim not in holders and may_share(state, candidates, offer, (claim, role)):
            holders.append(claim)
            found.append((claim, role))
    return found


def may_share(
    state: State, candidates: Candidates, offer: Offer, claim: tuple[FrameworkId, str]
) -> bool:
    """Return whether the role allows shared offers and the framework wants part of this one."""
    framework_id, role = claim
    if policy_of(state, role).sharers < 2 or not candidates.is_worth_offering(offer.unreserved):
        return False
    supply = Supply(offer.agent_id, offer.unreserved)
    return candidates.part_for(framework_id, role, supply) is not None


def duplicate_offer(
    offer: Offer, offer_id: OfferId, claim: tuple[FrameworkId, str], now_ns: int
) -> Offer:
    """Build a duplicate of the offer for another framework."""
    framework_id, role = claim
    return Offer(
        id=offer_id,
        framework_id=framework_id,
        agent_id=offer.agent_id,
        role=role,
        resources=offer.unreserved,
        made_ns=now_ns,
        rival_of=offer.id,
        is_shared=True,
    )
