"""Totals that are computed once for all requests: task counts and the trend of the allocation."""

import time
from collections import Counter, deque

from master.core.state import State, charge
from protocol.messages.values import TaskState

TASKS_PER_S = 50_000  # Counts are reused for so long that counting takes about 2% of a core.
TREND_SAMPLES = 720
TREND_RESOURCES = ("cpus", "mem")

Counts = Counter[tuple[str, str, TaskState]]
Sample = tuple[int, *tuple[float | None, ...]]


class TaskCounts:
    """The number of active tasks by framework id, role and state."""

    def __init__(self) -> None:
        self._counts: Counts = Counter()
        self._index, self._expires_s = -1, 0.0

    def of(self, state: State, index: int) -> Counts:
        """Return the counts at log entry `index`, or slightly older ones in a large cluster."""
        if index != self._index and time.monotonic() >= self._expires_s:
            self._counts = Counter(
                (task.framework_id, task.role, task.status.state)
                for task in state.tasks.values()
                if not task.ended_ns
            )
            self._index, self._expires_s = index, time.monotonic() + len(state.tasks) / TASKS_PER_S
        return self._counts


def capacity_and_allocation(state: State) -> tuple[dict[str, int], dict[str, int]]:
    """Return the scalar capacity and allocation of the agents, as the metrics define them.

    An unreachable agent counts with nothing, and an inactive one only with its allocation.
    """
    capacity: dict[str, int] = {}
    allocated: dict[str, int] = {}
    for agent in state.agents.values():
        if not agent.is_unreachable:
            charge(capacity, (agent.total if agent.is_active else agent.allocated).scalars)
            charge(allocated, agent.allocated.scalars)
    return capacity, allocated


class AllocationTrend:
    """The latest samples of the allocated shares, each with its time in milliseconds."""

    def __init__(self) -> None:
        self.samples: deque[Sample] = deque(maxlen=TREND_SAMPLES)

    def add(self, state: State | None) -> None:
        """Take a sample, or record a gap if the state is not known."""
        capacity, allocated = ({}, {}) if state is None else capacity_and_allocation(state)
        shares = (
            allocated.get(name, 0) / capacity[name] if capacity.get(name) else None
            for name in TREND_RESOURCES
        )
        self.samples.append((time.time_ns() // 1_000_000, *shares))
