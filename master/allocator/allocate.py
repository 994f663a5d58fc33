"""Allocates each agent's free resources to the interested framework with the lowest share.

A framework without a resource request gets the whole agent, unless quotas allow less. A framework
with a request gets the requested amounts.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Protocol

from master.allocator.drf_sorter import DrfSorter
from master.allocator.quota_tracker import Quota, QuotaTracker
from master.allocator.role_tree import WEIGHT_MILLI, MakeOrder, Order, RoleTree, is_within
from protocol.resources import EMPTY, Resources, sum_resources

STEPS = 4  # Steps in which an agent is divided among frameworks that have large requests.


@dataclass(frozen=True, slots=True)
class Claimant:
    """A framework that wants offers in a role, with its allocated and offered amounts there."""

    framework_id: str
    role: str
    amounts: Mapping[str, int]
    is_paused: bool = False  # The allocator currently skips it.
    turn: int = 0  # Sequence number of its last offer.


@dataclass(frozen=True, slots=True)
class ReservedSupply:
    """The offerable part of one reservation, which only its role and sub-roles may use."""

    reservation: str
    role: str
    resources: Resources
    volumes: tuple[str, ...] = ()
    volume_bytes: int = 0  # Total size of `volumes`.

    def less(self, part: "ReservedSupply | None") -> "ReservedSupply":
        """Return the remainder after `part` is taken. The volumes go with the first part."""
        if part is None:
            return self
        if part.volumes:
            return ReservedSupply(self.reservation, self.role, self.resources - part.resources)
        return replace(self, resources=self.resources - part.resources)


@dataclass(frozen=True, slots=True)
class Supply:
    """An agent's offerable resources, both unreserved and reserved."""

    agent_id: str
    resources: Resources
    reserved: tuple[ReservedSupply, ...] = ()

    @property
    def everything(self) -> Resources:
        if not self.reserved:
            return self.resources
        return sum_resources(
            (self.resources, *(reserved_part.resources for reserved_part in self.reserved))
        )

    def less(self, part: "Supply") -> "Supply":
        """Return the remainder after `part` is taken."""
        reserved = self.reserved
        if part.reserved:
            taken = {reserved_part.reservation: reserved_part for reserved_part in part.reserved}
            rest = (each.less(taken.get(each.reservation)) for each in reserved)
            reserved = tuple(each for each in rest if each.resources or each.volumes)
        return Supply(self.agent_id, self.resources - part.resources, reserved)

    @property
    def volume_bytes(self) -> int:
        return sum(reserved_part.volume_bytes for reserved_part in self.reserved)


@dataclass(frozen=True, slots=True)
class Grant:
    """A decision to offer some or all of an agent's resources to a framework."""

    framework_id: str
    role: str
    supply: Supply


@dataclass(frozen=True, slots=True)
class AllocatorInput:
    """The input from which the allocator is built.

    - `total` is the denominator of shares; it omits resources that are excluded from fairness.
    - `capacity` is the cluster's entire capacity.
    - `held` is each role's allocation, including that of frameworks which want no offers.
    - `charged` is each role's quota consumption.
    - `weights_milli` has the weights other than 1.
    - `open` lists the roles that use transactions and are offered only their reservations.
    """

    total: Mapping[str, int]
    held: Mapping[str, Mapping[str, int]]
    weights_milli: Mapping[str, int]
    claimants: tuple[Claimant, ...]
    quotas: Mapping[str, Quota] = field(default_factory=dict)
    capacity: Mapping[str, int] = field(default_factory=dict)
    charged: Mapping[str, Mapping[str, int]] | None = None  # None means equal to `held`.
    open: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class AllocationResult:
    """The result of a pass. Quotas held back resources on the `withheld` agents."""

    grants: tuple[Grant, ...]
    withheld: tuple[str, ...] = ()


class Candidates(Protocol):
    """The interface through which the allocator learns which resources frameworks want."""

    def part_for(
        self, framework_id: str, role: str, supply: Supply, step: Mapping[str, int]
    ) -> Supply | None:
        """Return the part of the supply that the framework takes: all, about one step, or None."""

    def grant(self, grant: Grant) -> None:
        """Count a grant towards its framework's request."""

    def is_worth_offering(self, resources: Resources) -> bool:
        """Return whether the resources are enough to run any task."""


class Allocator:
    """Keeps roles and frameworks in fair-share order from one allocation pass to the next.

    Allocations are charged and credited incrementally. A change to the participants or to the
    cluster's capacity requires a new instance.
    """

    def __init__(
        self, allocator_input: AllocatorInput, make_order: MakeOrder | None = None
    ) -> None:
        """Order roles and frameworks by DRF, unless `make_order` supplies another sorter."""
        self.revocable: Allocator | None = None  # The allocator for revocable resources.
        make_order = make_order or partial(DrfSorter, allocator_input.total)
        self._frameworks: dict[str, Order] = {}
        self._claims: set[tuple[str, str]] = set()
        turns: dict[str, int] = {}
        for claimant in allocator_input.claimants:
            if claimant.role not in self._frameworks:
                self._frameworks[claimant.role] = make_order()
            order = self._frameworks[claimant.role]
            order.add(claimant.framework_id, claimant.amounts, WEIGHT_MILLI, claimant.turn)
            turns[claimant.role] = max(claimant.turn, turns.get(claimant.role, 0))
            order.set_paused(claimant.framework_id, is_paused=claimant.is_paused)
            self._claims.add((claimant.framework_id, claimant.role))
        self._open = allocator_input.open
        held, weights = allocator_input.held, allocator_input.weights_milli
        self._roles = RoleTree(turns, held, weights, make_order)
        self._quota_tracker: QuotaTracker | None = None
        if allocator_input.quotas:
            charged = held if allocator_input.charged is None else allocator_input.charged
            self._quota_tracker = QuotaTracker(
                allocator_input.quotas, charged, allocator_input.capacity
            )

    def charge(
        self,
        framework_id: str,
        role: str,
        amounts: Mapping[str, int],
        unreserved: Mapping[str, int] | None = None,
        turn: int = 0,
    ) -> None:
        """Charge offered or allocated amounts to a framework. `turn` is the offer's sequence
        number.

        `unreserved` is the portion that is not from reservations (all by default). Only that is
        charged to quotas, which already count whole reservations.
        """
        self._roles.charge(role, amounts, turn)
        if (framework_id, role) in self._claims:
            self._frameworks[role].charge(framework_id, amounts, turn)
        if self._quota_tracker is not None:
            self._quota_tracker.charge(role, amounts if unreserved is None else unreserved)

    def credit(
        self,
        framework_id: str,
        role: str,
        amounts: Mapping[str, int],
        unreserved: Mapping[str, int] | None = None,
    ) -> None:
        """Undo `charge`."""
        less = None if unreserved is None else _negative(unreserved)
        self.charge(framework_id, role, _negative(amounts), less)

    def set_paused(self, framework_id: str, role: str, *, is_paused: bool) -> None:
        """Exclude a framework from allocation, or include it again."""
        if (framework_id, role) in self._claims:
            self._frameworks[role].set_paused(framework_id, is_paused=is_paused)

    def order(self) -> list[tuple[str, str]]:
        """Return the (role, framework) pairs in the current offer order."""
        return list(self.in_order())

    def in_order(self) -> Iterator[tuple[str, str]]:
        """Yield the (role, framework) pairs in the current offer order."""
        for role in self._roles:
            for framework_id in self._frameworks[role]:
                yield role, framework_id

    def lacking(self) -> dict[str, int]:
        """Return the total of all unmet guarantees."""
        quota_tracker = self._quota_tracker
        lacking = {} if quota_tracker is None else quota_tracker.lacking_below("")
        return {name: amount for name, amount in lacking.items() if amount}

    def allocate(
        self,
        supplies: Iterable[Supply],
        candidates: Candidates,
        only: tuple[str, str] | None = None,
    ) -> AllocationResult:
        """Return grants for all supplies that frameworks want and quotas permit, in fair-share
        order.

        Roles are ordered level by level in the role tree, then frameworks within a role. Roles with
        unmet guarantees go first, and a supply may be divided. Each grant affects the order of the
        next ones, but all charges are undone on return, so the caller decides which grants become
        offers. `only` restricts the pass to one (framework, role), for supplies that no other
        framework wants.
        """
        grants: list[Grant] = []
        roles: Iterable[str] = self._roles
        frameworks: Mapping[str, Iterable[str]] = self._frameworks
        if only is not None:
            framework_id, role = only
            roles, frameworks = (role,), {role: (framework_id,)}
        matcher = _Matcher(roles, frameworks, self._quota_tracker, candidates, self._open)
        try:
            withheld = [each.agent_id for each in supplies if self._divide(each, matcher, grants)]
        finally:
            for grant in reversed(grants):
                self.credit(grant.framework_id, grant.role, *_amounts_of(grant.supply))
        return AllocationResult(_merge_grants(grants), tuple(withheld))

    def _divide(self, supply: Supply, matcher: "_Matcher", grants: list[Grant]) -> bool:
        """Append the grants for one supply. Returns whether quotas withheld part of it."""
        matcher.begin(supply)
        left = supply
        while grant := matcher.next(left):
            self.charge(grant.framework_id, grant.role, *_amounts_of(grant.supply))
            matcher.candidates.grant(grant)
            grants.append(grant)
            left = left.less(grant.supply)
            if not left.reserved and not matcher.candidates.is_worth_offering(left.resources):
                return False
        return matcher.is_withheld


class _Matcher:
    """Finds the next recipient for each supply in a pass."""

    def __init__(
        self,
        roles: Iterable[str],
        frameworks: Mapping[str, Iterable[str]],
        quota_tracker: QuotaTracker | None,
        candidates: Candidates,
        open_: frozenset[str],
    ) -> None:
        self._roles = roles
        self._open = open_
        self._frameworks = frameworks
        self._quota_tracker = quota_tracker
        self.candidates = candidates
        self.is_withheld = False  # Quotas withheld part of the current supply from some role.
        self._step: Mapping[str, int] = {}
        self._full: set[str] = set()  # Roles whose limits leave too little for any offer.

    def begin(self, supply: Supply) -> None:
        """Start on a new supply, and compute the step in which it is divided."""
        self.is_withheld = False
        amounts = supply.resources.quantities
        self._step = {name: amount // STEPS for name, amount in amounts.items()}

    def next(self, supply: Supply) -> Grant | None:
        """Return the next grant from the supply, or None if no framework takes any of it."""
        if self._quota_tracker is None:
            return self._find(supply, self._roles)
        if any(self._quota_tracker.lacking_below("").values()):
            lacking = [role for role in self._roles if self._quota_tracker.owed(role)]
            if lacking and (grant := self._find(supply, lacking, is_owed=True)):
                return grant
        return self._find(supply, self._roles)

    def _find(self, supply: Supply, roles: Iterable[str], *, is_owed: bool = False) -> Grant | None:
        is_whole = self._quota_tracker is None and not supply.reserved
        for role in roles:
            if role in self._open and not supply.reserved:
                continue
            if role in self._full and not supply.reserved:
                self.is_withheld = True
                continue
            part = supply if is_whole else self._part_for(role, supply, is_owed=is_owed)
            if part is None:
                continue
            for framework_id in self._frameworks[role]:
                taken = self.candidates.part_for(framework_id, role, part, self._step)
                if taken is not None:
                    return Grant(framework_id, role, taken)
        return None

    def _part_for(self, role: str, supply: Supply, *, is_owed: bool) -> Supply | None:
        """Return the part of the supply that the role may use, or None if it is too small."""
        reserved = tuple(
            reserved_part
            for reserved_part in supply.reserved
            if is_within(role, reserved_part.role)
        )
        if role in self._open:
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


def _merge_grants(grants: Iterable[Grant]) -> tuple[Grant, ...]:
    """Merge the grants for the same framework, role and agent."""
    joined: dict[tuple[str, str, str], Grant] = {}
    for grant in grants:
        key = grant.framework_id, grant.role, grant.supply.agent_id
        known, part = joined.get(key), grant.supply
        if known is not None:
            resources = known.supply.resources + part.resources
            reserved = _merge_reserved(known.supply.reserved + part.reserved)
            part = replace(part, resources=resources, reserved=reserved)
        joined[key] = replace(grant, supply=part)
    return tuple(joined.values())


def _merge_reserved(reserved_parts: Iterable[ReservedSupply]) -> tuple[ReservedSupply, ...]:
    """Merge the parts of the same reservation."""
    found: dict[str, ReservedSupply] = {}
    for reserved_part in reserved_parts:
        known, whole = found.get(reserved_part.reservation), reserved_part
        if known is not None:
            with_volumes = reserved_part if reserved_part.volumes else known
            whole = replace(with_volumes, resources=known.resources + reserved_part.resources)
        found[reserved_part.reservation] = whole
    return tuple(found.values())


def _amounts_of(supply: Supply) -> tuple[Mapping[str, int], Mapping[str, int] | None]:
    """Return the supply's total quantities, and its unreserved ones if any are reserved."""
    if not supply.reserved:
        return supply.resources.quantities, None
    return supply.everything.quantities, supply.resources.quantities


def _negative(amounts: Mapping[str, int]) -> Mapping[str, int]:
    return {name: -amount for name, amount in amounts.items()}
