"""Container usage per framework name and role, summed from the agents' samples."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from observability.metrics.cluster import FRAMEWORKS_MAX, ROLES_MAX
from observability.metrics.labels import LabelSet
from protocol.messages.values import ContainerUsage

NS_PER_S = 1_000_000_000


# Maps a field of `ContainerUsage` to the metric's name, its divisor (counters only) and its help.
COUNTERS = {
    "cpu_ns": ("cpu_seconds", NS_PER_S, "CPU time used."),
    "throttled_ns": ("throttled_seconds", NS_PER_S, "Time throttled by CPU quotas."),
    "io_read_bytes": ("read_bytes", 1, "Bytes read from disks."),
    "io_write_bytes": ("written_bytes", 1, "Bytes written to disks."),
    "received_bytes": ("received_bytes", 1, "Bytes received by containers in bridge mode."),
    "sent_bytes": ("sent_bytes", 1, "Bytes sent by containers in bridge mode."),
}
GAUGES = {
    "memory_bytes": ("memory_bytes", "Memory used by containers, including page cache."),
    "memory_rss_bytes": ("memory_rss_bytes", "Memory used by containers, without page cache."),
    "disk_bytes": ("disk_bytes", "Disk space used by the sandboxes of running tasks."),
}


@dataclass(slots=True)
class Sample:
    """The latest totals of one framework and role on one agent."""

    cpu_ns: int = 0
    throttled_ns: int = 0
    io_read_bytes: int = 0
    io_write_bytes: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0
    memory_bytes: int = 0
    memory_rss_bytes: int = 0
    disk_bytes: int = 0

    def add(self, other: Sample | ContainerUsage) -> None:
        """Add another sample to this one."""
        for name in (*COUNTERS, *GAUGES):
            setattr(self, name, getattr(self, name) + getattr(other, name))


class UsageLedger(Collector):
    """Turns the agents' running totals into monotonic counters.

    An agent's total includes ended containers, and restarts at 0 after the agent has left it out of
    a report. Only increases are therefore counted.
    """

    def __init__(self) -> None:
        self._samples: dict[str, dict[tuple[str, str], Sample]] = {}
        self._sums: dict[str, dict[tuple[str, str], int]] = {name: {} for name in COUNTERS}
        self._stamps_ns: dict[str, int] = {}
        self._cores: dict[str, float] = {}  # cores in use on each agent over its last interval
        self._frameworks = LabelSet(FRAMEWORKS_MAX)
        self._roles = LabelSet(ROLES_MAX)

    def record(self, agent: str, rows: dict[tuple[str, str], Sample], stamp_ns: int = 0) -> None:
        """Replace the previous report of `agent`. The keys are (framework name, role).

        The first report after a connection is only a baseline, because this master or another may
        already have counted part of it.
        """
        before = self._samples.get(agent)
        after: dict[tuple[str, str], Sample] = {}
        for (framework, role), sample in rows.items():
            key = (self._frameworks.label(framework), self._roles.label(role))
            after.setdefault(key, Sample()).add(sample)
        used_ns = 0
        for key, sample in after.items():
            old = sample if before is None else before.get(key, Sample())
            for name, sums in self._sums.items():
                growth = getattr(sample, name) - getattr(old, name)
                sums[key] = sums.get(key, 0) + max(0, growth)
            used_ns += max(0, sample.cpu_ns - old.cpu_ns)
        self._samples[agent] = after
        passed_ns = stamp_ns - self._stamps_ns.get(agent, 0)
        self._stamps_ns[agent] = stamp_ns
        self._cores[agent] = used_ns / passed_ns if before is not None and passed_ns > 0 else 0.0

    def forget(self, agent: str) -> None:
        """Drop the samples of a disconnected agent, since its usage is unknown."""
        self._samples.pop(agent, None)
        self._stamps_ns.pop(agent, None)
        self._cores.pop(agent, None)

    def collect(self) -> Iterator[Metric]:
        used = GaugeMetricFamily(
            "quorate_resources_used", "Resources that containers actually use.", labels=["resource"]
        )
        used.add_metric(["cpus"], sum(self._cores.values()))
        used.add_metric(["mem"], sum(self._held("memory_bytes").values()))
        yield used
        for index, label in ((0, "framework"), (1, "role")):
            for field, (name, unit, text) in COUNTERS.items():
                counter = CounterMetricFamily(f"quorate_{label}_{name}", text, labels=[label])
                for value, total in _by_label(self._sums[field], index).items():
                    counter.add_metric([value], total / unit)
                yield counter
            for field, (name, text) in GAUGES.items():
                gauge = GaugeMetricFamily(f"quorate_{label}_{name}", text, labels=[label])
                for value, total in _by_label(self._held(field), index).items():
                    gauge.add_metric([value], total)
                yield gauge

    def _held(self, field: str) -> dict[tuple[str, str], int]:
        sums: dict[tuple[str, str], int] = {}
        for rows in self._samples.values():
            for key, sample in rows.items():
                sums[key] = sums.get(key, 0) + getattr(sample, field)
        return sums


def _by_label(sums: dict[tuple[str, str], int], index: int) -> dict[str, int]:
    found: dict[str, int] = {}
    for key, total in sums.items():
        found[key[index]] = found.get(key[index], 0) + total
    return found
