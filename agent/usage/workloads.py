"""Turns container samples into the usage of each workload over one sampling interval."""

from collections.abc import Collection, Container
from dataclasses import dataclass, field, fields
from operator import add, attrgetter

from agent.core.state import SECOND_NS, TaskRecord
from protocol.messages.values import ContainerUsage

Workload = tuple[str, str, str]  # Framework id, role and task name.
Counts = tuple[int, ...]  # One value for each name in COUNTERS.

GAUGES = frozenset(
    (
        *("memory_bytes", "memory_peak_bytes", "memory_rss_bytes", "memory_cache_bytes"),
        *("working_set_bytes", "pids", "processes", "disk_bytes", "stamp_ns"),
    )
)
COUNTERS = tuple(each.name for each in fields(ContainerUsage) if each.name not in GAUGES)
ZEROS: Counts = (0,) * len(COUNTERS)
MILLION = 1_000_000

_CPU = COUNTERS.index("cpu_ns")
_counts_of = attrgetter(*COUNTERS)


@dataclass(slots=True)
class IntervalUsage:
    """The usage of one workload in one interval. The gauges are averages over the interval."""

    growth: Counts = ZEROS
    cpus_micro: int = 0
    working_set_bytes: int = 0
    memory_bytes: int = 0
    memory_rss_bytes: int = 0
    disk_bytes: int = 0
    task_cpus_micro_max: int = 0
    task_working_set_bytes_max: int = 0


@dataclass(frozen=True, slots=True)
class _Observation:
    """One container's usage during the `covered_ns` of the interval in which it ran."""

    workload: Workload
    growth: Counts
    usage: ContainerUsage
    covered_ns: int


@dataclass(slots=True)
class WorkloadMeter:
    """Counts each container's usage once, and weights its memory by the time for which it ran.

    A container that starts and exits between two samples therefore counts in full.
    """

    began_ns: int = 0  # Start of the current interval.
    counted: dict[int, Counts] = field(default_factory=dict)  # By launch.
    _unknown: set[int] = field(default_factory=set)
    _observations: list[_Observation] = field(default_factory=list)

    def skip_past_usage(self, launches: Collection[int]) -> None:
        """Take the next sample of these launches as a baseline: it may have been counted before."""
        self._unknown = set(launches)

    def observe(self, record: TaskRecord, usage: ContainerUsage, now_ns: int) -> None:
        """Add a container's sample, or its final usage, to the current interval."""
        counts: Counts = _counts_of(usage)
        before = (
            counts if record.launch in self._unknown else self.counted.get(record.launch, ZEROS)
        )
        self._unknown.discard(record.launch)
        self.counted[record.launch] = counts = tuple(map(max, counts, before))
        started_ns = record.started_ns or record.newest.stamp_ns
        self._observations.append(
            _Observation(
                workload=(record.framework_id, record.role, record.description.name),
                growth=tuple(new - old for new, old in zip(counts, before, strict=True)),
                usage=usage,
                covered_ns=max(0, now_ns - max(self.began_ns, started_ns)),
            )
        )

    def open_growth(self) -> dict[Workload, Counts]:
        """Return the growth of the counters in the current interval."""
        growth: dict[Workload, Counts] = {}
        for each in self._observations:
            growth[each.workload] = add_counts(growth.get(each.workload, ZEROS), each.growth)
        return growth

    def close_interval(self, now_ns: int, known: Container[int]) -> dict[Workload, IntervalUsage]:
        """Return the interval's usage, start the next one, and forget launches not in `known`."""
        length_ns = now_ns - self.began_ns
        found: dict[Workload, IntervalUsage] = {}
        for each in self._observations:
            _add(found.setdefault(each.workload, IntervalUsage()), each, length_ns)
        self.began_ns, self._observations = now_ns, []
        self.counted = {launch: each for launch, each in self.counted.items() if launch in known}
        return found


def add_counts(first: Counts, second: Counts) -> Counts:
    return tuple(map(add, first, second))


def estimate_final_memory(
    final: ContainerUsage, samples: tuple[ContainerUsage, ...]
) -> ContainerUsage:
    """Return the memory gauges that stand for an exited container since its last sample.

    The first sample may precede the task's allocations, so a container with fewer than two samples
    is estimated from its peak, less the reclaimable cache that it left behind.
    """
    if len(samples) >= 2:
        return samples[-1]
    inactive_bytes = max(0, final.memory_bytes - final.working_set_bytes)
    return ContainerUsage(
        memory_bytes=final.memory_peak_bytes,
        memory_rss_bytes=max(0, final.memory_peak_bytes - final.memory_cache_bytes),
        working_set_bytes=max(0, final.memory_peak_bytes - inactive_bytes),
    )


def _add(total: IntervalUsage, each: _Observation, length_ns: int) -> None:
    usage, cpu_ns = each.usage, each.growth[_CPU]
    working_set_bytes = usage.working_set_bytes or usage.memory_rss_bytes
    total.growth = add_counts(total.growth, each.growth)
    total.task_working_set_bytes_max = max(total.task_working_set_bytes_max, working_set_bytes)
    weight = 1.0
    if length_ns > 0:  # Otherwise the clock was set back, and rates are unknown.
        weight = min(1.0, each.covered_ns / length_ns)
        total.cpus_micro += cpu_ns * MILLION // length_ns
        # Start-up costs would dominate the rate of a task that ran for a few milliseconds.
        ran_ns = max(each.covered_ns, min(length_ns, SECOND_NS))
        total.task_cpus_micro_max = max(total.task_cpus_micro_max, cpu_ns * MILLION // ran_ns)
    total.working_set_bytes += round(working_set_bytes * weight)
    total.memory_bytes += round(usage.memory_bytes * weight)
    total.memory_rss_bytes += round(usage.memory_rss_bytes * weight)
    total.disk_bytes += round(usage.disk_bytes * weight)
