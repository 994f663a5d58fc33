"""Reads the leader's state into the totals that the cluster's gauges export."""

from collections.abc import Iterator

from master.allocator.role_tree import sum_up
from master.core.state import State, charge, credit
from master.core.tasks.waits import oldest_request_by_role
from master.core.views.listings import view_quotas
from master.core.views.totals import Totals, totals
from master.core.views.unreachable import reachable_allocated, unreachable_allocations
from master.metrics.survey import Survey
from observability.metrics.cluster import ClusterTotals, FrameworkAllocation, Share
from protocol.messages.operator import QuotaView
from protocol.model.quantities import amounts_of


def read_totals(
    state: State, survey: Survey, excludes: frozenset[str], now_ns: int
) -> ClusterTotals:
    """Return the cluster's totals. `now_ns` is the log's time; shares ignore `excludes`."""
    found = totals(state, excludes, survey.totals)
    by_role = reachable_allocated(state)
    allocated: dict[str, int] = {}
    for amounts in by_role.values():
        charge(allocated, amounts)
    return ClusterTotals(
        capacity=survey.totals.capacity,
        unavailable=survey.totals.unavailable,
        offered=found.offered,
        allocated=allocated,
        reserved=found.reserved,
        borrowed=found.borrowed,
        slack=found.slack,
        volumes=found.volumes,
        tasks={**found.tasks_ended, **found.tasks},
        agents=found.agents,
        frameworks=found.frameworks,
        shares=tuple(_shares(state, found, sum_up(by_role), now_ns)),
        allocations=tuple(_allocations(state)),
        topology=survey.topology,
        offers_outstanding=found.offers,
        placements=found.placements,
        tasks_asked_back=found.reclaims,
        offers_taken=found.offers_taken,
        frameworks_backed_off=found.backed_off,
        agents_held=found.agents_held,
    )


def _shares(
    state: State, found: Totals, allocated: dict[str, dict[str, int]], now_ns: int
) -> Iterator[Share]:
    quotas = {each.role: each for each in view_quotas(state)}
    oldest_ns = oldest_request_by_role(state)
    for role in found.roles:
        quota = quotas.get(role.role) or QuotaView()
        yield Share(
            role=role.role,
            weight_milli=role.weight_milli,
            share_millionths=role.dominant_share_millionths,
            allocated=allocated.get(role.role, {}),
            wanted=amounts_of(role.wanted),
            wanted_tasks=role.wanted_tasks,
            oldest_wait_ns=max(0, now_ns - oldest_ns.get(role.role, now_ns)),
            guarantee=amounts_of(quota.guarantee),
            limit=amounts_of(quota.limit),
            quota_used=amounts_of(quota.used),
        )


def _allocations(state: State) -> Iterator[FrameworkAllocation]:
    unreachable = unreachable_allocations(state)
    for framework in state.frameworks.values():
        if framework.allocated:
            allocated: dict[str, int] = {}
            for amounts in framework.allocated.values():
                charge(allocated, amounts)
            for amounts in unreachable.get(framework.id, {}).values():
                credit(allocated, amounts)
            yield FrameworkAllocation(framework.name, allocated)
