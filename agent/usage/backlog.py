"""Keeps the growth of the usage counters until a leading master has counted it."""

from collections import deque
from collections.abc import Mapping

from agent.usage.workloads import COUNTERS, ZEROS, Counts, IntervalUsage, Workload, add_counts
from protocol.messages.agent import WorkloadUsage

WORKLOADS_MAX = 2048  # Further task names are merged, so that a report fits into one frame.
OVERFLOW_NAME = "other"
# An agent detects a silent leader within a few reports. An older master acknowledges none.
UNACKNOWLEDGED_MAX = 4

_REPORTED = tuple(
    (name, index) for index, name in enumerate(COUNTERS) if hasattr(WorkloadUsage, name)
)
_IDLE = IntervalUsage()


class UsageBacklog:
    """Numbers the usage reports, and resends the growth in those that were not acknowledged."""

    def __init__(self) -> None:
        self.unsent: dict[Workload, Counts] = {}
        self.is_acknowledged = False  # Whether the current leader understands numbered reports.
        self._number = 0
        self._unacknowledged: deque[tuple[int, dict[Workload, Counts]]] = deque(
            maxlen=UNACKNOWLEDGED_MAX
        )

    def add(self, workload: Workload, growth: Counts) -> None:
        """Add growth to the next report."""
        if workload not in self.unsent and len(self.unsent) >= WORKLOADS_MAX:
            workload = (workload[0], workload[1], OVERFLOW_NAME)
        self.unsent[workload] = add_counts(self.unsent.get(workload, ZEROS), growth)

    def next_report(
        self, interval: Mapping[Workload, IntervalUsage]
    ) -> tuple[int, tuple[WorkloadUsage, ...]]:
        """Return a report's number and rows: the interval's gauges, and all unsent growth."""
        for workload, usage in interval.items():
            self.add(workload, usage.growth)
        self._number += 1
        return self._number, tuple(
            _build_row(workload, self.unsent.get(workload, ZEROS), interval.get(workload, _IDLE))
            for workload in {**interval, **self.unsent}
        )

    def mark_sent(self) -> None:
        """Record that the latest report was sent."""
        self._unacknowledged.append((self._number, self.unsent))
        self.unsent = {}

    def acknowledge(self, number: int) -> None:
        """Drop the reports that the leader has counted."""
        self.is_acknowledged = True
        while self._unacknowledged and self._unacknowledged[0][0] <= number:
            self._unacknowledged.popleft()

    def requeue(self) -> None:
        """After a registration, add the reports that were lost to the next one."""
        self.is_acknowledged = False
        while self._unacknowledged:
            for workload, growth in self._unacknowledged.popleft()[1].items():
                self.add(workload, growth)


def _build_row(workload: Workload, growth: Counts, usage: IntervalUsage) -> WorkloadUsage:
    return WorkloadUsage(
        framework_id=workload[0],
        role=workload[1],
        name=workload[2],
        **{name: growth[index] for name, index in _REPORTED},
        cpus_micro=usage.cpus_micro,
        working_set_bytes=usage.working_set_bytes,
        memory_bytes=usage.memory_bytes,
        memory_rss_bytes=usage.memory_rss_bytes,
        disk_bytes=usage.disk_bytes,
        task_cpus_micro_max=usage.task_cpus_micro_max,
        task_working_set_bytes_max=usage.task_working_set_bytes_max,
    )
