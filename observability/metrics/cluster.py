"""Cluster state as gauges, read from the master once per scrape."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from observability.metrics.accounts import FRAMEWORKS_MAX, NS_PER_S, ROLES_MAX
from observability.metrics.labels import LabelSet
from observability.metrics.tables import (
    Amounts,
    Labels,
    Row,
    Table,
    TableCollector,
    resource_rows,
    summed_rows,
)
from observability.metrics.topology import Topology, topology_tables

PLACEMENT_OUTCOMES = ("committed", "conflict")


@dataclass(frozen=True, slots=True)
class Share:
    """One role's allocation. `share_millionths` is its dominant share before weighting."""

    role: str
    weight_milli: int
    share_millionths: int
    allocated: Amounts
    wanted: Amounts = field(default_factory=dict)  # requested, and not covered by an offer
    wanted_tasks: int = 0
    oldest_wait_ns: int = 0
    guarantee: Amounts = field(default_factory=dict)
    limit: Amounts = field(default_factory=dict)
    quota_used: Amounts = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class FrameworkAllocation:
    """The resources allocated to one framework."""

    framework: str
    allocated: Amounts


@dataclass(frozen=True, slots=True)
class ClusterTotals:
    """The leader's totals for the cluster. Amounts use the units of `protocol.resources`."""

    capacity: Amounts = field(default_factory=dict)
    unavailable: Mapping[str, Amounts] = field(default_factory=dict)  # by the agents' state
    offered: Amounts = field(default_factory=dict)
    allocated: Amounts = field(default_factory=dict)
    reserved: Amounts = field(default_factory=dict)
    borrowed: Amounts = field(default_factory=dict)
    slack: Amounts = field(default_factory=dict)
    tasks: Mapping[str, int] = field(default_factory=dict)
    agents: Mapping[str, int] = field(default_factory=dict)
    frameworks: Mapping[str, int] = field(default_factory=dict)
    volumes: Mapping[str, int] = field(default_factory=dict)
    shares: tuple[Share, ...] = ()
    allocations: tuple[FrameworkAllocation, ...] = ()
    topology: Topology = field(default_factory=Topology)
    offers_outstanding: int = 0
    offers_taken: int = 0
    tasks_asked_back: int = 0
    placements: Mapping[str, int] = field(default_factory=dict)
    frameworks_backed_off: int = 0
    agents_held: int = 0


class ClusterCollector(TableCollector):
    """Exports `ClusterTotals` as gauges while this master is the leader."""

    def __init__(self, totals: Callable[[], ClusterTotals | None]) -> None:
        self._totals = totals
        self._roles = LabelSet(ROLES_MAX)
        self._frameworks = LabelSet(FRAMEWORKS_MAX)

    def families(self) -> Iterator[Table]:
        totals = self._totals()
        yield from _counters(totals or ClusterTotals())
        if totals is None:
            return
        yield from _resources(totals)
        yield from _counts(totals)
        yield from self._fairness(totals.shares)
        self._frameworks.keep_only(each.framework for each in totals.allocations)
        yield Table(
            "quorate_framework_allocated",
            "Resources allocated to the frameworks with this name.",
            ("framework", "resource"),
            summed_rows(
                ((self._frameworks.label(each.framework),), each.allocated)
                for each in totals.allocations
            ),
        )
        yield from topology_tables(totals.topology)

    def _fairness(self, shares: Sequence[Share]) -> Iterator[Table]:
        self._roles.keep_only(share.role for share in shares)
        labelled = [((self._roles.label(share.role),), share) for share in shares]
        for name, text, combine, select in ROLE_NUMBERS:
            values: dict[Labels, list[float]] = {}
            for labels, share in labelled:
                values.setdefault(labels, []).append(select(share))
            rows = [(labels, combine(each)) for labels, each in values.items()]
            yield Table(f"quorate_role_{name}", text, ("role",), rows)
        for name, attribute, text in ROLE_AMOUNTS:
            rows = summed_rows((labels, getattr(share, attribute)) for labels, share in labelled)
            yield Table(f"quorate_role_{name}", text, ("role", "resource"), rows)


# Each has a name, a help text, the way to combine the roles under `other`, and its value.
ROLE_NUMBERS: tuple[
    tuple[str, str, Callable[[list[float]], float], Callable[[Share], float]], ...
] = (
    ("weight", "Fair-share weight.", max, lambda share: share.weight_milli / 1000),
    (
        "dominant_share",
        "Largest fraction of any resource that the role holds on reachable agents.",
        max,
        lambda share: share.share_millionths / 1e6,
    ),
    (
        "wanted_tasks",
        "Tasks that the role's frameworks ask for and that no offer covers.",
        sum,
        lambda share: share.wanted_tasks,
    ),
    (
        "oldest_wait_seconds",
        "Age of the role's oldest resource request that has not led to a launch, or 0.",
        max,
        lambda share: share.oldest_wait_ns / NS_PER_S,
    ),
)
ROLE_AMOUNTS = (
    ("wanted", "wanted", "Resources that the role's frameworks ask for and that no offer covers."),
    ("allocated", "allocated", "Resources allocated to a role's tasks on reachable agents."),
    ("quota_guarantee", "guarantee", "Resources that the role's quota guarantees."),
    ("quota_limit", "limit", "Upper limit in the role's quota."),
    ("quota_used", "quota_used", "Allocations and reservations that count toward the quota."),
)


def _counters(totals: ClusterTotals) -> Iterator[Table]:
    """Yield the counters of the current leadership. A follower exports them as 0."""
    text = "Shared offers that another framework accepted first."
    yield Table("quorate_offers_taken", text, (), [((), totals.offers_taken)], "counter")
    rows: list[Row] = [((each,), totals.placements.get(each, 0)) for each in PLACEMENT_OUTCOMES]
    text = "Placements requested by transactions, by outcome."
    yield Table("quorate_transactions", text, ("outcome",), rows, "counter")


def _counts(totals: ClusterTotals) -> Iterator[Table]:
    for name, text, counts in (
        ("quorate_tasks", "Tasks known to the masters, by state.", totals.tasks),
        ("quorate_agents", "Agents by state.", totals.agents),
        ("quorate_frameworks", "Frameworks by state.", totals.frameworks),
        ("quorate_volumes", "Volumes by state.", totals.volumes),
    ):
        yield Table(name, text, ("state",), [((state,), count) for state, count in counts.items()])
    for name, text, count in (
        (
            "quorate_offers_outstanding",
            "Offers that are neither accepted nor declined yet.",
            totals.offers_outstanding,
        ),
        (
            "quorate_tasks_asked_back",
            "Preemptible and revocable tasks that have received a preemption notice.",
            totals.tasks_asked_back,
        ),
        (
            "quorate_frameworks_backed_off",
            "Frameworks that get no offers for a while because they kept declining.",
            totals.frameworks_backed_off,
        ),
        (
            "quorate_agents_held",
            "Unresponsive agents that the mass-failure guard has not marked unreachable.",
            totals.agents_held,
        ),
    ):
        yield Table(name, text, (), [((), count)])


def _resources(totals: ClusterTotals) -> Iterator[Table]:
    allocated = {**dict.fromkeys(totals.capacity, 0), **totals.allocated}
    for kind, text, amounts in (
        ("capacity", "Resources of reachable agents that tasks hold or can get.", totals.capacity),
        ("offered", "Resources in outstanding offers.", totals.offered),
        ("allocated", "Resources allocated to tasks on reachable agents.", allocated),
        ("reserved", "Resources reserved for roles, in use or not.", totals.reserved),
        ("borrowed", "Resources allocated to revocable tasks.", totals.borrowed),
        ("slack", "Estimate of the resources that are allocated but unused.", totals.slack),
    ):
        yield Table(f"quorate_resources_{kind}", text, ("resource",), resource_rows((), amounts))
    yield Table(
        "quorate_resources_unavailable",
        "Resources left out of the capacity because their agents are `inactive` or `unreachable`.",
        ("state", "resource"),
        summed_rows(((state,), amounts) for state, amounts in totals.unavailable.items()),
    )
