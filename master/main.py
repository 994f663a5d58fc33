"""The entry point of `quorate master`."""

import random
import time

from prometheus_client import CollectorRegistry

from master.config import MasterConfig, load_config
from master.core.views.listings import view_frameworks
from master.core.views.totals import totals
from master.gateway_process import running_gateway
from master.history.recorder import HistoryRecorder
from master.master import Master
from observability.metrics.cluster import ClusterTotals, FrameworkAllocation, Share
from observability.metrics.master import MasterMetrics
from protocol.model.ids import FrameworkId
from protocol.model.quantities import amounts_of
from rlog.server.command import member_command
from rlog.snapshots.fork import ForkingDumper
from rlog.storage.writer import INLINE_WRITE_S_MAX, LogWriter

COMMAND = "quorate master"

DESCRIPTION = """Start a master. Run one for testing, or three or five for fault tolerance.

Masters record every decision in a replicated log. The cluster accepts new work while a quorum of \
masters is up. Running tasks are not affected when masters fail.
"""


def build(config: MasterConfig, registry: CollectorRegistry) -> Master:
    """Return a master that reports its metrics to `registry`, if metrics are enabled."""
    metrics = MasterMetrics(registry, lambda: read_totals(master), lambda id_: name_of(master, id_))
    hooks = metrics if config.metrics else None  # counting slows every request
    master = Master(
        config,
        time.time_ns,
        random.Random(),
        hooks,
        ForkingDumper(),
        LogWriter(INLINE_WRITE_S_MAX),
        history=HistoryRecorder(config, time.time_ns) if config.history_days else None,
    )
    return master


app = member_command(COMMAND, DESCRIPTION, MasterConfig(), load_config, build, running_gateway)


def read_totals(master: Master) -> ClusterTotals | None:
    """Return the cluster's totals, or None while this master is not the leader."""
    if not master.is_leading:
        return None
    found = totals(master.state, master.settings.fairness_excludes)
    shares = tuple(
        Share(
            role=role.role,
            weight_milli=role.weight_milli,
            share_millionths=role.dominant_share_millionths,
            allocated=role.allocated.scalars,
            wanted=amounts_of(role.wanted),
            wanted_tasks=role.wanted_tasks,
        )
        for role in found.roles
    )
    allocations = tuple(
        FrameworkAllocation(framework.name, framework.allocated.scalars)
        for framework in view_frameworks(master.state, is_all=False)
    )
    return ClusterTotals(
        capacity=found.capacity,
        offered=found.offered,
        allocated=found.allocated,
        reserved=found.reserved,
        borrowed=found.borrowed,
        slack=found.slack,
        volumes=found.volumes,
        tasks={**found.tasks_ended, **found.tasks},
        agents=found.agents,
        frameworks=found.frameworks,
        shares=shares,
        allocations=allocations,
        offers_outstanding=found.offers,
        placements=found.placements,
        tasks_asked_back=found.reclaims,
        offers_taken=found.offers_taken,
        frameworks_backed_off=found.backed_off,
        agents_held=found.agents_held,
    )


def name_of(master: Master, framework_id: str) -> str:
    """Return a framework's name, or its id if the framework is unknown."""
    framework = master.state.frameworks.get(FrameworkId(framework_id))
    return framework.name if framework else framework_id


def main() -> None:
    """Run the master from the command line."""
    app(prog_name=COMMAND)
