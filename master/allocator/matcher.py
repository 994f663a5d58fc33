"""Finds the next recipient of an agent's resources during an allocation pass."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Protocol

from master.allocator.demand import Want
from master.allocator.entitlement import WHOLE
from master.allocator.quota_tracker import QuotaTracker
from master.allocator.role_tree import is_within
from master.allocator.steps import Lookahead, fair_step, largest_step
from master.allocator.supply import Grant, Supply
from protocol.resources import EMPTY, Resources


class Candidates(Protocol):
    """The interface through which the allocator learns which resources frameworks want."""

    def part_for(
        self, framework_id: str, role: str, supply: Supply, step: Callable[[Want], int] | None
    ) -> Supply | None:
        """Return the part of the supply that the framework takes, or None.

        `step` returns the largest number of requested tasks that the part may cover.
        """

    def is_eligible(self, framework_id: str, role: str, supply: Supply, want: Want) -> bool:
        """Return whether the supply may be offered for this request."""

    def grant(self, grant: Grant) -> None:
        """Count a grant towards its framework's request."""

    def is_worth_offering(self, resources: Resources) -> bool:
        """Return whether the resources are enough to run any task."""


@dataclass(frozen=True, slots=True)
class Hold:
    """Keeps one task's resources from the frameworks that come after this one in the order.

    A hold for a gang keeps them from all frameworks, except in roles below their guarantee.
    """

    framework_id: str
    role: str
    want: Want
    until_ns: int
    is_for_gang: bool = False

    def rest_of(self, supply: Supply) -> Supply:
        """Return the part of the supply that is not held."""
        free = supply.resources.quantities
        caps = {name: max(0, free.get(name, 0) - held) for name, held in self.want.amounts.items()}
        return replace(supply, resources=supply.resources.capped(caps))


NO_HOLDS: Mapping[str, Hold] = {}


@dataclass(frozen=True, slots=True)
class Contenders:
    """The roles and frameworks of a pass. Each iteration yields their current order."""

    roles: Iterable[str]
    frameworks: Mapping[str, Iterable[str]]
    fraction_of: Callable[[str], int]  # The fair part of `WHOLE` for one framework of a role.
    total: Mapping[str, int]  # The denominator of shares.
    open: frozenset[str]  # Roles that are offered only their reservations.
    only: tuple[str, str] | None = None  # The framework and role, if the pass serves only one.


class Matcher:
    """Finds the next recipient for each supply in a pass."""

    def __init__(
        self,
        contenders: Contenders,
        quota_tracker: QuotaTracker | None,
        candidates: Candidates,
        supplies: Sequence[Supply],
        holds: Mapping[str, Hold],
    ) -> None:
        self._contenders = contenders
        self._quota_tracker = quota_tracker
        self.candidates = candidates
        self.is_withheld = False  # Quotas or a gang's hold withheld part of the current supply.
        self._lookahead = Lookahead(supplies)
        self._holds = holds
        self._hold: Hold | None = None  # The hold on the current supply.
        self._undivided = Supply("", EMPTY)  # The current supply before its first grant.
        self._full: set[str] = set()  # Roles whose limits leave too little for any offer.

    def begin(self, supply: Supply) -> None:
        """Start on the next supply of the pass."""
        self.is_withheld = False
        self._lookahead.position += 1
        self._undivided = supply
        self._hold = self._holds.get(supply.agent_id)

    def next(self, supply: Supply) -> Grant | None:
        """Return the next grant from the supply, or None if no framework takes any of it."""
        roles, only, hold = self._contenders.roles, self._contenders.only, self._hold
        if hold and not hold.is_for_gang and only not in (None, (hold.framework_id, hold.role)):
            supply = hold.rest_of(supply)
        if self._quota_tracker is not None and any(self._quota_tracker.lacking_below("").values()):
            lacking = [role for role in roles if self._quota_tracker.owed(role)]
            if lacking and (grant := self._find(supply, lacking, is_owed=True)):
                return grant
        if hold is not None and hold.is_for_gang:
            supply, self.is_withheld = hold.rest_of(supply), True  # The hold may end at any time.
        return self._find(supply, roles)

    def _find(self, supply: Supply, roles: Iterable[str], *, is_owed: bool = False) -> Grant | None:
        hold = self._hold
        is_whole = self._quota_tracker is None and not supply.reserved and hold is None
        for role in roles:
            if role in self._contenders.open and not supply.reserved:
                continue
            if role in self._full and not supply.reserved:
                self.is_withheld = True
                continue
            part = supply if is_whole else self._part_for(role, supply, is_owed=is_owed)
            for framework_id in self._contenders.frameworks[role]:
                if part is None:
                    break
                step = partial(self._step, framework_id, role, part, is_owed)
                taken = self.candidates.part_for(framework_id, role, part, step)
                is_holder = hold and (hold.framework_id, hold.role) == (framework_id, role)
                if taken is not None:
                    if is_holder:
                        self._hold = None
                    return Grant(framework_id, role, taken)
                if hold and is_holder and not hold.is_for_gang:
                    supply = hold.rest_of(supply)
                    part = self._part_for(role, supply, is_owed=is_owed)
        return None

    def _step(self, framework_id: str, role: str, part: Supply, is_owed: bool, want: Want) -> int:
        """Return the number of tasks that the next grant from `part` may cover."""
        left = part.everything.quantities
        fraction = self._contenders.fraction_of(role)
        if fraction == WHOLE:
            return want.fits(left)  # The framework has no competitor.
        step = largest_step(want, self._undivided.everything.quantities)
        if step == 1:
            return 1

        def count_in(supply: Supply) -> int:
            count = want.fits(supply.resources.quantities)
            is_usable = count and self.candidates.is_eligible(framework_id, role, supply, want)
            return count if is_usable else 0

        needed = step * WHOLE // fraction  # The step is the framework's fair part of these tasks.
        caps = self._quota_tracker.caps(role, {}, is_owed=is_owed) if self._quota_tracker else {}
        is_capped = any(want.amounts.get(name, 0) * needed > cap for name, cap in caps.items())
        key = framework_id, role, id(want)
        if not is_capped and self._lookahead.has_room(key, count_in, needed):
            return step
        return min(step, fair_step(want, fraction, left, self._contenders.total))

    def _part_for(self, role: str, supply: Supply, *, is_owed: bool) -> Supply | None:
        """Return the part of the supply that the role may use, or None if it is too small."""
        reserved = tuple(
            reserved_part
            for reserved_part in supply.reserved
            if is_within(role, reserved_part.role)
        )
        if role in self._contenders.open:
            return Supply(supply.agent_id, EMPTY, reserved) if reserved else None
        resources = supply.resources
        if self._quota_tracker is not None:
            caps = self._quota_tracker.caps(role, resources.quantities, is_owed=is_owed)
            resources = resources.capped(caps)
            self.is_withheld = self.is_withheld or resources != supply.resources
        if not reserved and not self.candidates.is_worth_offering(resources):
            self._mark_full(role, supply.resources)
            return None
        return Supply(supply.agent_id, resources, reserved)

    def _mark_full(self, role: str, whole: Resources) -> None:
        """Skip the role for the rest of the pass if its limits leave too little for an offer."""
        if self._quota_tracker is None or not self.candidates.is_worth_offering(whole):
            return
        if not self.candidates.is_worth_offering(whole.capped(self._quota_tracker.room(role))):
            self._full.add(role)
