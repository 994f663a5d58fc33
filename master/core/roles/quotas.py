"""Sets and validates the quota guarantees and limits of roles."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import product

from master.allocator.quota_tracker import Quota, QuotaTracker, guaranteed
from master.allocator.role_tree import lineage
from master.core.allocation.dirty_agents import AllAgentsDirty, BookingsDirty
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.events import QuotaSet
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.records import Offer
from master.core.roles.guarantees import grown
from master.core.settings import Settings
from master.core.state import State, charged_by_role
from master.core.validation import check_role
from protocol.model.bounds import check_count
from protocol.model.quantities import (
    amounts_of,
    check_quantities,
    format_quantities,
    listed_quantities,
)
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class SetQuota:
    """Set the guarantee and limit of a role and its sub-roles. Two empty values remove the quota.

    `is_forced` allows guarantees above the capacity and a limit below the current usage. The quotas
    in `others` are set atomically with this one, so a guarantee can move between roles.
    """

    role: str
    guarantee: Mapping[str, int]
    limit: Mapping[str, int]
    is_forced: bool = False
    others: Mapping[str, Quota] = field(default_factory=dict)


def decide_quota(state: State, command: SetQuota, now_ns: int, settings: Settings) -> Outcome:
    """Set the quotas, and rescind offers that exceed a limit or hold guaranteed resources.

    Refuses: BAD_ROLE, BAD_RESOURCES, TOO_MANY; QUOTA_BROKEN if a quota contradicts itself, a parent
    or a child; QUOTA_OVERCOMMITS and QUOTA_EXCEEDED unless forced.
    """
    wanted = {command.role: Quota(dict(command.guarantee), dict(command.limit)), **command.others}
    for role, quota in wanted.items():
        if refused := check_role(role) or _check_amounts(role, quota):
            return refused
    news = {role: each for role, each in wanted.items() if each != state.quotas.get(role, Quota())}
    if not news:
        return Decision()
    after = {role: each for role, each in {**state.quotas, **news}.items() if each != Quota()}
    refused = check_count("quotas", len(after), settings.roles_max)
    for role in news:
        refused = refused or _check_tree(role, after)
    if not command.is_forced:
        refused = refused or _check_guarantees(state, after)
        for role in news:
            refused = refused or _check_limit(state, role, after)
    if refused:
        return refused
    builder = DecisionBuilder(now_ns, settings)
    for role, quota in news.items():
        guarantee, limit = listed_quantities(quota.guarantee), listed_quantities(quota.limit)
        builder.events.append(QuotaSet(role, guarantee, limit))
    close_offers(builder, state, _conflicting_offers(state, tuple(news), after), send_rescind=True)
    builder.soft.append(AllAgentsDirty(now_ns + settings.allocation_delay_ns))
    if state.bookings:
        builder.soft.append(BookingsDirty(now_ns))  # The old quotas may have held bookings back.
    return builder.decision()


def apply_quota_set(state: State, event: QuotaSet) -> None:
    state.soft.ledger = None
    quota = Quota(amounts_of(event.guarantee), amounts_of(event.limit))
    if quota == Quota():
        state.quotas.pop(event.role, None)
    else:
        state.quotas[event.role] = quota


def _check_amounts(role: str, quota: Quota) -> Refused | None:
    for subject, amounts in (("guarantee", quota.guarantee), ("limit", quota.limit)):
        if error := check_quantities(amounts):
            return Refused(Reason.BAD_RESOURCES, f"{subject} of {role}: {error}")
    for name, amount in quota.guarantee.items():
        limit = quota.limit.get(name, amount)
        if amount > limit:
            text = (
                f"the guarantee of {role}, {format_quantities({name: amount})}, "
                f"is above its limit, {format_quantities({name: limit})}"
            )
            return Refused(Reason.QUOTA_BROKEN, text)
    return None


def _check_tree(role: str, quotas: Mapping[str, Quota]) -> Refused | None:
    """Check that the guarantees of sub-roles fit within each ancestor's guarantee and limit."""
    for branch in lineage(role):
        quota = quotas.get(branch)
        if quota is None:
            continue
        below = guaranteed(quotas, branch)
        for name, amount in below.items():
            for subject, bound in (("guarantee", quota.guarantee), ("limit", quota.limit)):
                if name in bound and amount > bound[name]:
                    text = (
                        f"the roles below {branch} are guaranteed "
                        f"{format_quantities({name: amount})} together, above the {subject} of "
                        f"{branch}, {format_quantities({name: bound[name]})}"
                    )
                    return Refused(Reason.QUOTA_BROKEN, text)
    return None


def _check_guarantees(state: State, quotas: Mapping[str, Quota]) -> Refused | None:
    """Refuse guarantees that exceed the capacity left after other roles' reservations."""
    before = QuotaTracker(state.quotas, state.reserved, state.capacity).shortage()
    after = QuotaTracker(quotas, state.reserved, state.capacity).shortage()
    short = grown(before, after)
    if not short:
        return None
    name = min(short)
    amount = guaranteed(quotas)[name]
    has = format_quantities({name: amount - short[name]})
    is_reserved = any(name in amounts for amounts in state.reserved.values())
    text = (
        f"all guarantees together would be {format_quantities({name: amount})}, but the cluster "
        f"has {has}{' excluding reservations' if is_reserved else ''}; add agents or use --force"
    )
    return Refused(Reason.QUOTA_OVERCOMMITS, text)


def _check_limit(state: State, role: str, quotas: Mapping[str, Quota]) -> Refused | None:
    """Refuse a limit that the role already exceeds."""
    if role in quotas:
        quota_tracker = QuotaTracker(
            {role: quotas[role]}, charged_by_role(state, is_offered=False), state.capacity
        )
        held = quota_tracker.held(role)
        for name, limit in quotas[role].limit.items():
            if held.get(name, 0) > limit:
                text = (
                    f"tasks in {role} use {format_quantities({name: held[name]})}, including "
                    f"reservations, more than the limit of {format_quantities({name: limit})}; "
                    "use --force to set it anyway (running tasks continue)"
                )
                return Refused(Reason.QUOTA_EXCEEDED, text)
    return None


def _conflicting_offers(
    state: State, roles: Iterable[str], quotas: Mapping[str, Quota]
) -> Iterable[str]:
    """Return the open offers that exceed these roles' limits or hold guaranteed resources."""
    quota_tracker = QuotaTracker(quotas, charged_by_role(state), state.capacity)
    closed: list[Offer] = []
    is_charged = {
        each.id: not (each.rival_of or each.is_revocable) for each in state.soft.offers.values()
    }
    for role, is_its_own in product(roles, (True, False)):
        for offer in state.soft.offers.values():
            amounts = offer.unreserved.quantities
            if not is_charged[offer.id] or (role in lineage(offer.role)) is not is_its_own:
                continue
            if quota_tracker.is_over(role) if is_its_own else quota_tracker.is_short_of(amounts):
                closed.append(offer)
                is_charged[offer.id] = False
                quota_tracker.credit(offer.role, amounts)
    return [each.id for offer in closed for each in group_of(state, offer)]
