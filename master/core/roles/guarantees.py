"""Promises: what roles are guaranteed, held against what is reserved for others."""

from collections.abc import Iterator, Mapping
from functools import cached_property

from master.allocator.quota_tracker import Quota, Rations, guaranteed
from master.allocator.role_tree import lineage
from master.core.reasons import Reason
from master.core.state import State, charged_by_role
from protocol.model.quantities import format_quantities
from protocol.resources import Resources
from protocol.support.decision import Refused

ROLES_NAMED_MAX = 3

Amounts = Mapping[str, int]


class Allowance:
    """What quotas let be reserved, while one reservation after the other is made."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._quotas = state.quotas

    @cached_property
    def _held(self) -> Rations:
        return Rations(self._quotas, charged_by_role(self._state), self._state.capacity)

    @cached_property
    def _used(self) -> Rations:
        """Without offers: they can be taken back."""
        used = charged_by_role(self._state, is_offered=False)
        return Rations(self._quotas, used, self._state.capacity)

    def exceeds(self, role: str, resources: Resources, before: str = "") -> Refused | None:
        """Refuse to reserve for a role what it, or one above it, may not have.

        `before` is the role that the resources count for as yet.
        """
        if not self._quotas or role == before:
            return None
        amounts = resources.quantities
        _move(self._held, amounts, before, role)
        refused = next(filter(None, map(self._check_limit, lineage(role))), None)
        _move(self._held, amounts, role, before)
        return refused

    def breaks(self, role: str, resources: Resources, before: str = "") -> dict[str, int]:
        """Return what guarantees would lack more of with so much for a role."""
        if not self._quotas or role == before:
            return {}
        short, amounts = self._used.shortage(), resources.quantities
        _move(self._used, amounts, before, role)
        broken = grown(short, self._used.shortage())
        _move(self._used, amounts, role, before)
        return broken

    def charge(self, role: str, resources: Resources, before: str = "") -> None:
        """Count what is reserved for a role."""
        if self._quotas and role != before:
            for rations in (self._held, self._used):
                _move(rations, resources.quantities, before, role)

    def _check_limit(self, branch: str) -> Refused | None:
        if not self._held.is_over(branch):
            return None
        limit = format_quantities(self._quotas[branch].limit)
        held = format_quantities(dict(self._held.held(branch)))
        text = f"{branch} would have {held}, more than its limit of {limit}"
        return Refused(Reason.QUOTA_EXCEEDED, text)


def check_forced(broken: str, *, is_forced: bool) -> Refused | None:
    """Refuse to break a guarantee, unless an operator insists."""
    if not broken or is_forced:
        return None
    return Refused(Reason.QUOTA_OVERCOMMITS, f"{broken}; force it if that is meant")


def grown(before: Amounts, after: Amounts) -> dict[str, int]:
    """Return the shortages that are larger than they were."""
    return {name: short for name, short in after.items() if short > before.get(name, 0)}


def tell_broken(quotas: Mapping[str, Quota], short: Amounts) -> str:
    """Say what is left of the first guarantee that lacks something, nothing when none does."""
    if not short:
        return ""
    name = min(short)
    promised = guaranteed(quotas)[name]
    roles = list(_promised(quotas, name))
    more = ", …" if len(roles) > ROLES_NAMED_MAX else ""
    return (
        f"{format_quantities({name: promised - short[name]})} would be left of the "
        f"{format_quantities({name: promised})} that {', '.join(roles[:ROLES_NAMED_MAX])}{more} "
        f"{'is' if len(roles) == 1 else 'are'} guaranteed"
    )


def _promised(quotas: Mapping[str, Quota], name: str) -> Iterator[str]:
    """Return the roles that are guaranteed something, without those whose parents are."""
    having = {role for role, quota in quotas.items() if name in quota.guarantee}
    for role in sorted(having):
        if having.intersection(lineage(role)) == {role}:
            yield role


def _move(rations: Rations, amounts: Amounts, before: str, after: str) -> None:
    """Count amounts for another role, or for one instead of nobody, or for nobody any more."""
    if before:
        rations.take_back(before, amounts)
    if after:
        rations.charge(after, amounts)
