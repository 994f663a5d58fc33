"""Quotas: what roles are promised, and the most that they may have."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import product

from master.allocator.quota_tracker import Quota, Rations, guaranteed
from master.allocator.role_tree import lineage
from master.core.allocation.dirty_agents import AllTouched, BookingsTouched
from master.core.decision_builder import Draft, Outcome
from master.core.events import QuotaSet
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.reasons import Reason
from master.core.records import Offer
from master.core.roles.guarantees import grown
from master.core.settings import Settings
from master.core.state import State, charged_by_role
from master.core.validation import check_count, check_role
from protocol.model.quantities import (
    amounts_of,
    check_quantities,
    format_quantities,
    listed_quantities,
)
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class SetQuota:
    """Promise a role and all below it so much, and bound them; nothing of both: no quota.

    `is_forced` lets it promise more than there is, and bound a role below what it has. `others` are
    set at the same moment, or none is: so a guarantee moves from one role to another.
    """

    role: str
    guarantee: Mapping[str, int]
    limit: Mapping[str, int]
    is_forced: bool = False
    others: Mapping[str, Quota] = field(default_factory=dict)


def decide_quota(state: State, command: SetQuota, now_ns: int, settings: Settings) -> Outcome:
    """Set it, and take back open offers that it forbids, or that lend what it promises.

    Refuses: BAD_ROLE, BAD_RESOURCES, TOO_MANY; QUOTA_BROKEN for what contradicts itself or the
    quotas above and below; unless forced QUOTA_OVERCOMMITS and QUOTA_EXCEEDED.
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
        refused = refused or _check_promises(state, after)
        for role in news:
            refused = refused or _check_limit(state, role, after)
    if refused:
        return refused
    draft = Draft(now_ns, settings)
    for role, quota in news.items():
        guarantee, limit = listed_quantities(quota.guarantee), listed_quantities(quota.limit)
        draft.events.append(QuotaSet(role, guarantee, limit))
    close_offers(draft, state, _in_the_way(state, tuple(news), after), is_told=True)
    draft.soft.append(AllTouched(now_ns + settings.allocation_delay_ns))
    if state.bookings:
        draft.soft.append(BookingsTouched(now_ns))  # they may have waited for more
    return draft.decision()


def apply_quota_set(state: State, event: QuotaSet) -> None:
    state.soft.ledger = None
    quota = Quota(amounts_of(event.guarantee), amounts_of(event.limit))
    if quota == Quota():
        state.quotas.pop(event.role, None)
    else:
        state.quotas[event.role] = quota


def _check_amounts(role: str, quota: Quota) -> Refused | None:
    for what, amounts in (("guarantee", quota.guarantee), ("limit", quota.limit)):
        if fault := check_quantities(amounts):
            return Refused(Reason.BAD_RESOURCES, f"{what} of {role}: {fault}")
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
    """No branch may be promised more than is promised, or allowed, above it."""
    for branch in lineage(role):
        quota = quotas.get(branch)
        if quota is None:
            continue
        below = guaranteed(quotas, branch)
        for name, amount in below.items():
            for what, bound in (("guarantee", quota.guarantee), ("limit", quota.limit)):
                if name in bound and amount > bound[name]:
                    text = (
                        f"the roles below {branch} are guaranteed "
                        f"{format_quantities({name: amount})} together, above the {what} of "
                        f"{branch}, {format_quantities({name: bound[name]})}"
                    )
                    return Refused(Reason.QUOTA_BROKEN, text)
    return None


def _check_promises(state: State, quotas: Mapping[str, Quota]) -> Refused | None:
    """Refuse to promise more than there is beside what others have reserved."""
    before = Rations(state.quotas, state.reserved, state.capacity).shortage()
    after = Rations(quotas, state.reserved, state.capacity).shortage()
    short = grown(before, after)
    if not short:
        return None
    name = min(short)
    amount = guaranteed(quotas)[name]
    has = format_quantities({name: amount - short[name]})
    is_reserved = any(name in amounts for amounts in state.reserved.values())
    text = (
        f"all guarantees together would be {format_quantities({name: amount})}, but the cluster "
        f"has {has}{' beside what is reserved' if is_reserved else ''}; add agents, or force it"
    )
    return Refused(Reason.QUOTA_OVERCOMMITS, text)


def _check_limit(state: State, role: str, quotas: Mapping[str, Quota]) -> Refused | None:
    """Refuse a limit that is exceeded already."""
    if role in quotas:
        rations = Rations(
            {role: quotas[role]}, charged_by_role(state, is_offered=False), state.capacity
        )
        held = rations.held(role)
        for name, limit in quotas[role].limit.items():
            if held.get(name, 0) > limit:
                text = (
                    f"tasks in {role} use {format_quantities({name: held[name]})}, with what is "
                    f"reserved, more than the limit of {format_quantities({name: limit})}; force "
                    "it to let them end first"
                )
                return Refused(Reason.QUOTA_EXCEEDED, text)
    return None


def _in_the_way(state: State, roles: Iterable[str], quotas: Mapping[str, Quota]) -> Iterable[str]:
    """Return the open offers that break a limit of these roles, or lend out what they are owed."""
    rations = Rations(quotas, charged_by_role(state), state.capacity)
    closed: list[Offer] = []
    is_lending = {
        each.id: not (each.rival_of or each.is_revocable) for each in state.soft.offers.values()
    }
    for role, is_its_own in product(roles, (True, False)):
        for offer in state.soft.offers.values():
            amounts = offer.unreserved.quantities
            if not is_lending[offer.id] or (role in lineage(offer.role)) is not is_its_own:
                continue
            if rations.is_over(role) if is_its_own else rations.is_short_of(amounts):
                closed.append(offer)
                is_lending[offer.id] = False
                rations.take_back(offer.role, amounts)
    return [each.id for offer in closed for each in group_of(state, offer)]
