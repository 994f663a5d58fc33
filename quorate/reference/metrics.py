"""The reference page of Prometheus metrics."""

from collections.abc import Callable, Iterator

from prometheus_client import CollectorRegistry

from observability.metrics.agent import AgentMetrics
from observability.metrics.backups import register_backup_metrics
from observability.metrics.cluster import ClusterTotals
from observability.metrics.master import MasterMetrics
from observability.metrics.rlog import LogMetrics
from observability.metrics.schedulers import SchedulerMetrics
from quorate.reference.markdown import table

HEADER = ("Metric", "Type", "Labels", "Description")


def render() -> Iterator[str]:
    """Yield the blocks of the page."""
    backups = _rows(lambda registry: register_backup_metrics(registry, int))
    log = sorted([*_rows(LogMetrics), *backups])
    master = _rows(lambda registry: MasterMetrics(registry, ClusterTotals, str))
    yield "# Metrics"
    yield (
        "A daemon started with `--metrics HOST:PORT` serves these at `/metrics`.\n"
        "See [Monitoring](../operations/monitoring.md) for the set-up and the alerts."
    )
    yield "## Masters and standalone logs"
    yield table(HEADER, log)
    yield "## Masters"
    yield "Only the leader exports the gauges of the cluster's state."
    yield table(HEADER, (row for row in master if row not in log))
    yield "## Agents"
    yield table(HEADER, _rows(AgentMetrics))
    yield "## Schedulers"
    yield "Only the leading replica exports the metrics of services and jobs."
    yield table(HEADER, _rows(lambda registry: SchedulerMetrics(registry, "", tuple)))


def _rows(register: Callable[[CollectorRegistry], object]) -> list[tuple[str, str, str, str]]:
    registry = CollectorRegistry()
    register(registry)
    rows = []
    # A family without samples has its label names only in private attributes of the library.
    for collector in registry._collector_to_names:
        for family in collector.collect():
            labels = getattr(family, "_labelnames", getattr(collector, "_labelnames", ()))
            name = family.name + ("_total" if family.type == "counter" else "")
            rows.append((f"`{name}`", family.type, ", ".join(labels), family.documentation))
    return sorted(rows)
