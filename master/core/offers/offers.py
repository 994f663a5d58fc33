"""Accepting, declining and rescinding offers."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from master.allocator.quota_tracker import QuotaTracker
from master.allocator.role_tree import lineage
from master.core.allocation.backoff import record_unused, reset_backoff
from master.core.allocation.demand_state import DemandServed, demand_of
from master.core.allocation.dirty_agents import IdleAgentsDirty
from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.events import TaskLaunched
from master.core.frameworks.call_dedup import CallMade, is_repeated
from master.core.leader_state import DeclineFilterSet, OfferClosed
from master.core.offers.accept import Acceptance
from master.core.offers.gang_launches import is_gang_launch, split_by_agent
from master.core.offers.shared_offers import group_of
from master.core.records import REVOCABLE_SUFFIX, DeclineFilter, Framework, Offer
from master.core.reservations.volume_events import disk
from master.core.roles.revocable_pool import excess_of
from master.core.settings import Settings
from master.core.state import State, charge, find_framework, held_by_role
from master.core.tasks.lifecycle import find_task
from master.core.tasks.waits import record_waits
from master.core.validation import OFFERS_MAX, OPERATIONS_MAX
from protocol.messages.framework import Accept, Decline, KillTask, LaunchTask
from protocol.model.bounds import check_count, check_duration
from protocol.model.gangs import GANG_AGENTS_MAX
from protocol.model.ids import FrameworkId, OfferId
from protocol.model.quantities import format_quantities
from protocol.model.reasons import Reason
from protocol.resources import Resources
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class AcceptOffers:
    """Accept offers atomically. A refused accept changes nothing, and its offers stay open."""

    framework_id: FrameworkId
    accept: Accept


@dataclass(frozen=True, slots=True)
class DeclineOffers:
    """Decline offers. Offers that have already been rescinded are skipped."""

    framework_id: FrameworkId
    decline: Decline


def decide_accept(state: State, command: AcceptOffers, now_ns: int, settings: Settings) -> Outcome:
    """Apply the operations in order to the offers' resources, and decline the remainder.

    Retrying an accept that succeeded has no further effect. The launches of a gang may use the
    offers of several agents.

    Refuses: TOO_MANY, UNKNOWN_OFFER, FOREIGN_OFFER, REPEATED_OFFER, MIXED_OFFERS, BAD_DURATION,
    OFFER_TAKEN, QUOTA_EXCEEDED for a shared offer, and the refusals of `Acceptance`.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    accept = command.accept
    is_gang = is_gang_launch(accept)
    refused = (
        check_count("offers", len(accept.offers), GANG_AGENTS_MAX if is_gang else OFFERS_MAX)
        or check_count("operations", len(accept.operations), OPERATIONS_MAX)
        or check_duration("decline duration", accept.refuse_ns, settings.refuse_max_ns)
    )
    if refused:
        return refused
    if is_repeated(state, framework.id, accept.call, accept.offers):
        return Decision()
    offers = _find_offers(state, command.framework_id, accept.offers, is_mixed=is_gang)
    if isinstance(offers, Refused):
        is_void = offers.reason is Reason.UNKNOWN_OFFER
        return Decision() if is_void and _is_done(state, framework, accept) else offers
    builder = DecisionBuilder(now_ns, settings)
    launched: dict[str, TaskLaunched] = {}
    remainders = _apply_operations(builder, state, framework, (accept, offers), launched)
    if isinstance(remainders, Refused):
        return remainders
    tasks = tuple(event.description.resources for event in launched.values())
    if refused := _check_limits(state, offers, tasks):
        return refused
    record_waits(state, builder.events, now_ns)
    _close_taken(builder, state, offers)
    close_offers(builder, state, accept.offers, send_rescind=False)
    if offers and tasks:
        builder.soft.append(DemandServed(framework.id, offers[0].role, tasks))
    if all(isinstance(each, KillTask) for each in accept.operations):
        record_unused(builder, state, offers)
    elif offers:
        reset_backoff(builder, state, framework.id, offers[0].role)
    if offers:
        builder.soft.append(CallMade(framework.id, accept.call, offers[0].id))
    for remainder in remainders:
        _install_filter(builder, state, remainder, accept.refuse_ns)
    return builder.decision()


def _apply_operations(
    builder: DecisionBuilder,
    state: State,
    framework: Framework,
    call: tuple[Accept, Sequence[Offer]],
    launched: dict[str, TaskLaunched],
) -> list[tuple[Offer, Resources]] | Refused:
    """Apply the operations, and return an offer and the unused resources of each agent."""
    parts = split_by_agent(*call)
    if isinstance(parts, Refused):
        return parts
    remainders = []
    for offers, operations in parts:
        if refused := _check_revoked(state, offers):
            return refused
        acceptance = Acceptance(builder, state, framework, offers, launched)
        for operation in operations:
            if refused := acceptance.apply(operation):
                return refused
        if refused := acceptance.finish():
            return refused
        if offers:
            remainders.append((offers[0], acceptance.left.refused))
    return remainders


def decide_decline(
    state: State, command: DeclineOffers, now_ns: int, settings: Settings
) -> Outcome:
    """Release the offers and install decline filters for their agents.

    A duration of 0 selects the default. A filter stops applying when the agent has more resources
    than were declined, and a revive clears it. A framework that keeps declining is backed off.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, TOO_MANY, BAD_DURATION, FOREIGN_OFFER, and
    UNKNOWN_OFFER if none of the offers is open.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    decline = command.decline
    refused = check_count("offers", len(decline.offers), OPERATIONS_MAX) or check_duration(
        "decline duration", decline.refuse_ns, settings.refuse_max_ns
    )
    if refused:
        return refused
    if is_repeated(state, framework.id, decline.call, decline.offers):
        return Decision()
    known = [each for each in dict.fromkeys(decline.offers) if OfferId(each) in state.soft.offers]
    offers = _find_offers(state, command.framework_id, known or decline.offers, is_mixed=True)
    if isinstance(offers, Refused):
        return offers
    builder = DecisionBuilder(now_ns, settings)
    close_offers(builder, state, known, send_rescind=False)
    for offer in offers:
        resources = offer.resources
        if offer.volumes:
            volumes = state.agents[offer.agent_id].volumes
            resources += disk(sum(volumes[name].held_bytes for name in offer.volumes))
        _install_filter(builder, state, (offer, resources), decline.refuse_ns)
    if offers:
        builder.soft.append(CallMade(framework.id, decline.call, offers[0].id))
    record_unused(builder, state, offers)
    return builder.decision()


def _is_done(state: State, framework: Framework, accept: Accept) -> bool:
    """Return whether this leader or an earlier one has already applied the accept.

    An accept is atomic, so the existence of its tasks proves it. Without tasks, its operation ids
    do.
    """
    tasks = [each.description for each in accept.operations if isinstance(each, LaunchTask)]
    if tasks:
        return all(find_task(state, framework, each.task_id) for each in tasks)
    named = [each for each in accept.operations if not isinstance(each, LaunchTask | KillTask)]
    return bool(named) and all(each.operation_id in framework.operations for each in named)


def _close_taken(builder: DecisionBuilder, state: State, offers: Iterable[Offer]) -> None:
    """Rescind the other shared offers of the same resources, because the first accept wins."""
    for offer in offers:
        for other in group_of(state, offer):
            if other.id != offer.id:
                builder.soft.append(OfferClosed(other.id, is_taken=True))
                put(builder.rescinded, other.framework_id, other.id)


def _check_revoked(state: State, offers: Sequence[Offer]) -> Refused | None:
    """Refuse revocable offers whose resources the owner has started to use."""
    if offers and offers[0].is_revocable:
        agent = state.agents[offers[0].agent_id]
        if excess_of(state, agent):
            text = (
                f"the owner now uses the revocable resources of offer {offers[0].id} ({agent.id})"
            )
            return Refused(Reason.OFFER_TAKEN, text)
    return None


def _check_limits(
    state: State, offers: Sequence[Offer], launched: Iterable[Resources]
) -> Refused | None:
    """Check the launches against quota limits, because duplicate shared offers are not charged."""
    if not state.quotas or not any(offer.rival_of for offer in offers):
        return None
    wanted: dict[str, int] = {}
    for each in launched:
        charge(wanted, each.quantities)
    quota_tracker = QuotaTracker(state.quotas, held_by_role(state), state.capacity)
    for offer in offers:
        primary = group_of(state, offer)[-1]  # The primary offer, which this accept closes.
        quota_tracker.credit(primary.role, primary.resources.quantities)
    for branch in lineage(offers[0].role):
        quota, held = state.quotas.get(branch), quota_tracker.held(branch)
        for name, limit in quota.limit.items() if quota else ():
            if held.get(name, 0) + wanted.get(name, 0) > limit:
                text = f"{branch} would exceed its limit of {format_quantities({name: limit})}"
                return Refused(Reason.QUOTA_EXCEEDED, text)
    return None


def on_offer_timeout(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Rescind an offer that has timed out, and treat it as declined."""
    rescind_unanswered(builder, state, state.soft.offers[OfferId(key[0])])


def rescind_unanswered(builder: DecisionBuilder, state: State, offer: Offer) -> None:
    """Rescind an offer that was held too long, and install the default decline filter."""
    close_offers(builder, state, (offer.id,), send_rescind=True)
    _install_filter(builder, state, (offer, offer.resources), 0)
    record_unused(builder, state, (offer,))


def close_offers(
    builder: DecisionBuilder, state: State, offer_ids: Iterable[str], *, send_rescind: bool
) -> None:
    """Close the offers and mark their agents dirty. With `send_rescind`, send rescind messages."""
    for offer_id in map(OfferId, offer_ids):
        if offer_id in builder.closed:
            continue  # Two timers of one tick may close the same offer.
        builder.closed[offer_id] = None
        offer = state.soft.offers[offer_id]
        builder.soft.append(OfferClosed(offer_id))
        builder.mark_dirty(offer.agent_id)
        if send_rescind and offer.framework_id in state.soft.framework_links:
            put(builder.rescinded, offer.framework_id, offer_id)


def _find_offers(
    state: State, framework_id: FrameworkId, offer_ids: Iterable[str], *, is_mixed: bool = False
) -> tuple[Offer, ...] | Refused:
    """Look up open offers. Unless `is_mixed`, they must share one agent and one role."""
    found: dict[OfferId, Offer] = {}
    for offer_id in map(OfferId, offer_ids):
        offer = state.soft.offers.get(offer_id)
        if offer is None and offer_id in state.soft.taken:
            text = f"offer {offer_id} was shared, and another framework has accepted it"
            return Refused(Reason.OFFER_TAKEN, text)
        if offer is None:
            text = f"offer {offer_id[:140]!r} is not open: it was answered or rescinded"
            return Refused(Reason.UNKNOWN_OFFER, text)
        if offer.framework_id != framework_id:
            return Refused(Reason.FOREIGN_OFFER, f"offer {offer_id} was made to another framework")
        if offer_id in found:
            return Refused(Reason.REPEATED_OFFER, f"offer {offer_id} is listed twice")
        found[offer_id] = offer
    offers = tuple(found.values())
    for offer in offers[1:]:
        first = offers[0]
        if not is_mixed and (offer.agent_id, offer.role) != (first.agent_id, first.role):
            text = (
                f"offer {first.id} is for agent {first.agent_id} and role {first.role}, "
                f"offer {offer.id} for agent {offer.agent_id} and role {offer.role}: "
                "accept the offers of each agent and role separately"
            )
            return Refused(Reason.MIXED_OFFERS, text)
        if not is_mixed and offer.is_revocable != first.is_revocable:
            text = (
                f"only one of the offers {first.id} and {offer.id} is revocable: "
                "accept them separately"
            )
            return Refused(Reason.MIXED_OFFERS, text)
    return offers


def _install_filter(
    builder: DecisionBuilder, state: State, refused: tuple[Offer, Resources], refuse_ns: int
) -> None:
    """Install a decline filter for these resources of the offer's agent."""
    offer, resources = refused
    if resources:
        until_ns = builder.now_ns + (refuse_ns or builder.settings.refuse_default_ns)
        refusal = DeclineFilter(resources, until_ns, is_default=not refuse_ns)
        role = offer.role + REVOCABLE_SUFFIX if offer.is_revocable else offer.role
        builder.soft.append(DeclineFilterSet(offer.framework_id, role, offer.agent_id, refusal))
        # Other agents may satisfy the request.
        if demand_of(state, offer.framework_id, offer.role) is not None:
            builder.soft.append(
                IdleAgentsDirty(builder.now_ns + builder.settings.allocation_delay_ns)
            )
