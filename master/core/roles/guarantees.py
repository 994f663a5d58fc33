"""Checks reservations against quota limits and against the guarantees of other roles."""

from collections.abc import Iterator, Mapping
from functools import cached_property

from master.allocator.quota_tracker import Quota, QuotaTracker, guaranteed
from master.allocator.role_tree import lineage
from master.core.state import State, charged_by_role
from protocol.model.quantities import format_quantities
from protocol.model.reasons import Reason
from protocol.resources import Resources
from protocol.support.decision import Refused

ROLES_NAMED_MAX = 3

Amounts = Mapping[str, int]


class QuotaHeadroom:
    """Tracks quota headroom across a sequence of reservations."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._quotas = state.quotas

    @cached_property
    def _held(self) -> QuotaTracker:
        return QuotaTracker(self._quotas, charged_by_role(self._state), self._state.capacity)

    @cached_property
    def _used(self) -> QuotaTracker:
        """Consumption without offers, which can be rescinded."""
        used = charged_by_role(self._state, is_offered=False)
        return QuotaTracker(self._quotas, used, self._state.capacity)

    def exceeds(self, role: str, resources: Resources, before: str = "") -> Refused | None:
        """Refuse a reservation that would exceed the limit of the role or of an ancestor.

        `before` is the role to which the resources are currently charged, if any.
        """
        if not self._quotas or role == before:
            return None
        amounts = resources.quantities
        _move(self._held, amounts, before, role)
        refused = next(filter(None, map(self._check_limit, lineage(role))), None)
        _move(self._held, amounts, role, before)
        return refused

    def breaks(self, role: str, resources: Resources, before: str = "") -> dict[str, int]:
        """Return the guarantee shortfalls that would grow if these resources were reserved."""
        if not self._quotas or role == before:
            return {}
        short, amounts = self._used.shortage(), resources.quantities
        _move(self._used, amounts, before, role)
        broken = grown(short, self._used.shortage())
        _move(self._used, amounts, role, before)
        return broken

    def charge(self, role: str, resources: Resources, before: str = "") -> None:
        """Charge a reservation to a role."""
        if self._quotas and role != before:
            for quota_tracker in (self._held, self._used):
                _move(quota_tracker, resources.quantities, before, role)

    def _check_limit(self, branch: str) -> Refused | None:
        if not self._held.is_over(branch):
            return None
        limit = format_quantities(self._quotas[branch].limit)
        held = format_quantities(dict(self._held.held(branch)))
        text = f"{branch} would have {held}, more than its limit of {limit}"
        return Refused(Reason.QUOTA_EXCEEDED, text)


def check_forced(broken: str, *, is_forced: bool) -> Refused | None:
    """Refuse to break a guarantee unless the operator forces the change."""
    if not broken or is_forced:
        return None
    return Refused(Reason.QUOTA_OVERCOMMITS, f"{broken}; use --force to proceed")


def grown(before: Amounts, after: Amounts) -> dict[str, int]:
    """Return the shortfalls that have increased."""
    return {name: short for name, short in after.items() if short > before.get(name, 0)}


def describe_broken_guarantee(quotas: Mapping[str, Quota], short: Amounts) -> str:
    """Describe the first guarantee with a shortfall, or return "" if there is none."""
    if not short:
        return ""
    name = min(short)
    total = guaranteed(quotas)[name]
    roles = list(_guaranteed_roles(quotas, name))
    more = ", …" if len(roles) > ROLES_NAMED_MAX else ""
    return (
        f"{format_quantities({name: total - short[name]})} would be left of the "
        f"{format_quantities({name: total})} that {', '.join(roles[:ROLES_NAMED_MAX])}{more} "
        f"{'is' if len(roles) == 1 else 'are'} guaranteed"
    )


def _guaranteed_roles(quotas: Mapping[str, Quota], name: str) -> Iterator[str]:
    """Yield the topmost roles that have a guarantee for the named resource."""
    having = {role for role, quota in quotas.items() if name in quota.guarantee}
    for role in sorted(having):
        if having.intersection(lineage(role)) == {role}:
            yield role


def _move(quota_tracker: QuotaTracker, amounts: Amounts, before: str, after: str) -> None:
    """Move a charge from one role to another. An empty role stands for uncharged."""
    if before:
        quota_tracker.credit(before, amounts)
    if after:
        quota_tracker.charge(after, amounts)
