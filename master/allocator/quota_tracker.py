"""Tracks quota headroom: how much each role may be given, and how much is held for guarantees.

An unmet guarantee keeps that amount of the cluster free for its role, which is also served first. A
limit bounds the total of a role and its sub-roles. Both apply at every level of the role tree.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from master.allocator.role_tree import lineage, sum_up

Amounts = dict[str, int]
NOTHING: Mapping[str, int] = {}


@dataclass(frozen=True, slots=True)
class Quota:
    """A role's guarantee and limit. A resource that is not listed is unconstrained."""

    guarantee: Amounts = field(default_factory=dict)
    limit: Amounts = field(default_factory=dict)


class QuotaTracker:
    """Tracks quota consumption as resources are granted. Amounts are `Resources.quantities`."""

    def __init__(
        self,
        quotas: Mapping[str, Quota],
        held: Mapping[str, Mapping[str, int]],
        capacity: Mapping[str, int],
    ) -> None:
        """`held` is each role's own allocated and offered amounts, without its sub-roles."""
        self._quotas = quotas
        self._held = sum_up(held)
        self._free = dict(capacity)
        for role, amounts in self._held.items():
            if "/" not in role:
                for name, amount in amounts.items():
                    self._free[name] = self._free.get(name, 0) - amount
        self._owed: dict[str, Amounts] = {}  # Unmet guarantees of each subtree that has quotas.
        self._below: dict[str, Amounts] = {}  # Sum of `_owed` over each role's direct children.
        for branch in _deepest_first(branch for role in quotas for branch in lineage(role)):
            self._update_owed(branch)

    def owed(self, role: str) -> Amounts:
        """Return the unmet guarantees of the role and its ancestors that this role may use.

        Guarantees of sibling subtrees and of the role's own sub-roles are excluded.
        """
        most: Amounts = {}
        theirs: Amounts = {}
        on_path: Mapping[str, int] = NOTHING
        for branch in _deepest_first(lineage(role)):
            for name, amount in self._below.get(branch, NOTHING).items():
                theirs[name] = theirs.get(name, 0) + amount - on_path.get(name, 0)
            on_path = self._owed.get(branch, NOTHING)
            for name, amount in on_path.items():
                if (rest := amount - theirs.get(name, 0)) > most.get(name, 0):
                    most[name] = rest
        return most

    def held(self, role: str) -> Mapping[str, int]:
        """Return the consumption of a role and its sub-roles."""
        return self._held.get(role, NOTHING)

    def is_over(self, role: str) -> bool:
        """Return whether a role exceeds its own limit."""
        held = self.held(role)
        limit = self._quotas[role].limit if role in self._quotas else NOTHING
        return any(held.get(name, 0) > amount for name, amount in limit.items())

    def is_short_of(self, amounts: Mapping[str, int]) -> bool:
        """Return whether any of these resources has less free than the unmet guarantees."""
        kept = self.lacking_below("")
        return any(kept.get(name, 0) > self._free.get(name, 0) for name in amounts)

    def shortage(self) -> Amounts:
        """Return the amounts by which the unmet guarantees exceed the free resources."""
        kept = self.lacking_below("")
        short = {name: min(kept[name], kept[name] - self._free.get(name, 0)) for name in kept}
        return {name: amount for name, amount in short.items() if amount > 0}

    def lacking_below(self, role: str) -> Mapping[str, int]:
        """Return the total unmet guarantees of a role's direct children ("" for the root)."""
        return self._below.get(role, NOTHING)

    def caps(self, role: str, supply: Mapping[str, int], *, is_owed: bool) -> Amounts:
        """Return the maximum that a role may be given from a supply, for each bounded resource.

        With `is_owed`, a guaranteed resource is capped at the role's unmet guarantee. If guarantees
        withhold a fraction of one resource, the same fraction of the others is withheld, because
        CPUs without memory would be useless to the guaranteed role.
        """
        caps = self._guarantee_caps(self.owed(role), supply, is_owed=is_owed)
        for name, room in self.room(role).items():
            caps[name] = min(caps.get(name, room), room)
        return caps

    def room(self, role: str) -> Amounts:
        """Return the role's headroom under its own and its ancestors' limits."""
        rooms: Amounts = {}
        for branch in lineage(role):
            quota = self._quotas.get(branch)
            if quota is None:
                continue
            held = self._held.get(branch, NOTHING)
            for name, amount in quota.limit.items():
                room = max(0, amount - held.get(name, 0))
                rooms[name] = min(rooms.get(name, room), room)
        return rooms

    def _guarantee_caps(
        self, owed: Mapping[str, int], supply: Mapping[str, int], *, is_owed: bool
    ) -> Amounts:
        """Return the caps that guarantees put on a supply, for a role that is owed `owed`."""
        caps: Amounts = {}
        cut, whole = 1, 1  # The smallest permitted fraction of any resource.
        for name, kept in self.lacking_below("").items():
            there = supply.get(name, 0)
            own = owed.get(name, 0)
            spare = max(0, self._free.get(name, 0) - kept)
            caps[name] = own if is_owed and own else own + spare
            if there and caps[name] * whole < cut * there:
                cut, whole = caps[name], there
        if cut < whole:
            for name in supply.keys() - caps.keys():
                caps[name] = supply[name] * cut // whole
        return caps

    def charge(self, role: str, amounts: Mapping[str, int]) -> None:
        """Charge amounts to a role."""
        for name, amount in amounts.items():
            self._free[name] = self._free.get(name, 0) - amount
        for branch in _deepest_first(lineage(role)):
            account = self._held.setdefault(branch, {})
            for name, amount in amounts.items():
                account[name] = account.get(name, 0) + amount
            if branch in self._owed:
                self._update_owed(branch)

    def credit(self, role: str, amounts: Mapping[str, int]) -> None:
        """Undo `charge`."""
        self.charge(role, {name: -amount for name, amount in amounts.items()})

    def _update_owed(self, branch: str) -> None:
        """Recompute a subtree's unmet guarantee: its own, or its children's total if that is
        larger.
        """
        lacking = dict(self._below.get(branch, NOTHING))
        quota = self._quotas.get(branch)
        if quota is not None:
            held = self._held.get(branch, NOTHING)
            for name, amount in quota.guarantee.items():
                lacking[name] = max(lacking.get(name, 0), amount - held.get(name, 0))
        known = self._owed.get(branch, NOTHING)
        above = self._below.setdefault(branch.rpartition("/")[0], {})
        for name, amount in lacking.items():
            above[name] = above.get(name, 0) + amount - known.get(name, 0)
        self._owed[branch] = lacking


def guaranteed(quotas: Mapping[str, Quota], parent: str = "") -> Amounts:
    """Return the total guarantees below a role, or in the whole cluster by default."""
    quota_tracker = QuotaTracker(quotas, {}, {})
    return dict(quota_tracker.lacking_below(parent))


def _deepest_first(branches: Iterable[str]) -> list[str]:
    return sorted(set(branches), key=lambda branch: (-branch.count("/"), branch))
