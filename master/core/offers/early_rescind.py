"""Rescinds unanswered offers before their timeout when another framework is waiting."""

from collections.abc import Iterator, Sequence
from itertools import islice

from master.allocator.quota_tracker import QuotaTracker
from master.allocator.supply import Grant, Supply
from master.core.allocation.candidates import Candidates
from master.core.allocation.demand_state import back_off_of, demand_of, is_paused
from master.core.allocation.gangs import gang_holds
from master.core.allocation.policies import policy_of
from master.core.decision_builder import DecisionBuilder
from master.core.offers.offers import rescind_unanswered
from master.core.records import Offer
from master.core.roles.revocable_pool import takes_only_revocable
from master.core.settings import Settings
from master.core.state import State, charged_by_role
from master.core.timers import TimerKind
from protocol.model.ids import FrameworkId

OFFERS_MAX = 200  # Offers examined per tick, oldest first.
CLAIMS_MAX = 16  # Waiting frameworks considered per tick. Others follow as these are served.

Claim = tuple[FrameworkId, str]


def on_early_rescind_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Rescind unrequested offers that are held too long while another framework could use them."""
    settings = builder.settings
    waiting = list(islice(waiting_claims(state), CLAIMS_MAX))
    idle = sorted(idle_claims(state), key=lambda claim: back_off_of(state, *claim) is not None)
    idle = idle[:CLAIMS_MAX]
    quota_tracker: QuotaTracker | None = None
    if state.quotas:
        quota_tracker = QuotaTracker(state.quotas, charged_by_role(state), state.capacity)
    candidates = Candidates(state, settings, builder.now_ns)
    held = gang_holds(state, builder.now_ns)
    checks_ns: list[int] = []
    for offer in islice(state.soft.offers.values(), OFFERS_MAX):
        if offer.is_shared or demand_of(state, offer.framework_id, offer.role) is not None:
            continue  # The offer was requested, or it is shared and so blocks no other framework.
        grant = find_waiting_grant(candidates, quota_tracker, offer, waiting)
        if grant is not None or offer.agent_id in held:
            yields_ns = yield_deadline_ns(state, offer, settings.offer_yield_ns)
        elif grant := find_waiting_grant(candidates, quota_tracker, offer, idle):
            yields_ns = starvation_deadline_ns(state, offer, grant, settings)
        else:
            if len(state.soft.framework_links) > 1:  # Another framework may start waiting later.
                checks_ns.append(builder.now_ns + settings.offer_turn_ns)
            continue
        if yields_ns > builder.now_ns:
            checks_ns.append(yields_ns)
            continue
        rescind_unanswered(builder, state, offer)
        if grant is None:
            continue  # The gang's hold keeps the resources.
        claim = FrameworkId(grant.framework_id), grant.role
        if claim in idle:
            idle.remove(claim)  # One offer is enough to end its starvation.
        candidates.grant(grant)
        if quota_tracker is not None:
            quota_tracker.credit(offer.role, offer.unreserved.quantities)
            quota_tracker.charge(grant.role, grant.supply.resources.quantities)
    if checks_ns:
        builder.set_timer(TimerKind.EARLY_RESCIND, (), min(checks_ns) - builder.now_ns)


def find_waiting_grant(
    candidates: Candidates,
    quota_tracker: QuotaTracker | None,
    offer: Offer,
    waiting: Sequence[Claim],
) -> Grant | None:
    """Return a grant from the offer to the first waiting framework that wants it within quota.

    Reserved resources are ignored, because other frameworks can rarely use them.
    """
    supply = Supply(offer.agent_id, offer.unreserved)
    for framework_id, role in waiting:
        part = candidates.part_for(framework_id, role, supply)
        if part is None:
            continue
        amounts = part.resources.quantities
        caps = quota_tracker.caps(role, amounts, is_owed=False) if quota_tracker is not None else {}
        if all(amount <= caps.get(name, amount) for name, amount in amounts.items()):
            return Grant(framework_id, role, part)
    return None


def yield_deadline_ns(state: State, offer: Offer, yield_ns: int) -> int:
    """Return when the offer must yield to another framework's request.

    The offer of a framework that left its previous offers unused yields immediately.
    """
    is_wasteful = back_off_of(state, offer.framework_id, offer.role) is not None
    return offer.made_ns if is_wasteful else offer.made_ns + yield_ns


def starvation_deadline_ns(state: State, offer: Offer, grant: Grant, settings: Settings) -> int:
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
        if not is_idle or takes_only_revocable(state, framework_id):
            continue
        for role in framework.roles:
            is_excluded = role in framework.suppressed or policy_of(state, role).is_open
            has_no_request = demand_of(state, framework_id, role) is None
            if has_no_request and not is_excluded and not is_paused(state, framework_id, role):
                yield framework_id, role


def waiting_claims(state: State) -> Iterator[Claim]:
    """Yield the (framework, role) pairs whose requests exceed their offers."""
    for framework_id, by_role in state.soft.demands.items():
        if takes_only_revocable(state, framework_id):
            continue
        suppressed = state.frameworks[framework_id].suppressed
        for role in by_role:
            is_excluded = role in suppressed or policy_of(state, role).is_open
            if not is_excluded and not is_paused(state, framework_id, role):
                yield framework_id, role
