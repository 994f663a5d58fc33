"""Computes the waiting times and the utilization of a recorded or replayed timeline."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from msgspec import Struct

from master.core.settings import SECOND_NS
from master.history.records import Availability, Period
from quorate.planning.replay import Run, Timeline

STEPS = 100  # The number of values in a series.


class Waits(Struct, frozen=True):
    """The waiting times of the tasks that started, in seconds. They are None if none is known."""

    tasks: int
    never_started: int
    mean_s: float | None = None
    p50_s: float | None = None
    p95_s: float | None = None
    max_s: float | None = None


class Measures(Struct, frozen=True):
    """Utilization is the allocated fraction of the active agents' resources, within the period.

    It is None where there was no capacity. `series` has it for equal parts of the period.
    """

    waits: Waits
    roles: dict[str, Waits]
    utilization: dict[str, float | None]
    series: dict[str, list[float | None]]


def measure(timeline: Timeline, period: Period, *, is_recorded: bool = False) -> Measures:
    """Summarize a timeline. The recorded waits leave out the tasks whose wait is unknown."""
    requested = [run for run in timeline.runs if run.requested_ns is not None]
    by_role: dict[str, list[Run]] = defaultdict(list)
    for run in requested:
        by_role[run.task.record.role].append(run)
    capacity, allocated = _integrate(timeline, period)
    used = {name for run in timeline.runs for name in run.task.record.resources.scalars}
    names = ["cpus", "mem", *sorted(used - {"cpus", "mem"})]
    return Measures(
        waits=_summarize(requested, is_recorded),
        roles={role: _summarize(by_role[role], is_recorded) for role in sorted(by_role)},
        utilization={e: _divide(sum(allocated[e]), sum(capacity[e])) for e in names},
        series={e: list(map(_divide, allocated[e], capacity[e])) for e in names},
    )


def _summarize(runs: Sequence[Run], is_recorded: bool) -> Waits:
    waits_s = sorted(
        (run.started_ns - run.requested_ns) / SECOND_NS
        for run in runs
        if run.started_ns is not None and run.requested_ns is not None
        if run.task.record.waited_ns or not is_recorded
    )
    never_started = sum(run.started_ns is None for run in runs)
    if not waits_s:
        return Waits(len(runs), never_started)
    ranks = (waits_s[math.ceil(part * len(waits_s)) - 1] for part in (0.5, 0.95, 1))
    figures = (round(each, 3) for each in (sum(waits_s) / len(waits_s), *ranks))
    return Waits(len(runs), never_started, *figures)


class _Integral(defaultdict[str, list[float]]):
    """Each resource's amount multiplied by time, for each of `STEPS` parts of a period."""

    def __init__(self, period: Period) -> None:
        super().__init__(lambda: [0.0] * STEPS)
        self._since_ns, self._length_ns = period.since_ns, period.until_ns - period.since_ns

    def add(self, begin_ns: int, end_ns: int, amounts: Mapping[str, int]) -> None:
        begin, end = (
            STEPS * (each - self._since_ns) / self._length_ns for each in (begin_ns, end_ns)
        )
        for name, amount in amounts.items() if begin < end else ():
            sums = self[name]
            for step in range(int(begin), min(STEPS, math.ceil(end))):
                sums[step] += amount * (min(end, step + 1) - max(begin, step))


def _integrate(timeline: Timeline, period: Period) -> tuple[_Integral, _Integral]:
    """Return the integrals of the active agents' capacity and of their allocations."""
    capacity, allocated = _Integral(period), _Integral(period)
    active: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for agent_id, begin_ns, end_ns, amounts in _active_periods(timeline, period.until_ns):
        capacity.add(begin_ns, end_ns, amounts)
        active[agent_id].append((begin_ns, end_ns))
    for run in timeline.runs:
        times = [*(at_ns for at_ns, _ in run.sizes), run.ended_ns or period.until_ns]
        for (begin_ns, end_ns), (_, size) in zip(pairwise(times), run.sizes, strict=True):
            for since_ns, until_ns in active[run.agent_id]:
                allocated.add(max(begin_ns, since_ns), min(end_ns, until_ns), size.scalars)
    return capacity, allocated


def _active_periods(
    timeline: Timeline, until_ns: int
) -> Iterator[tuple[str, int, int, Mapping[str, int]]]:
    next_ns: dict[str, int] = {}
    for at_ns, agent in reversed(timeline.agents):
        if agent.availability is Availability.ACTIVE:
            end_ns = next_ns.get(agent.agent_id, until_ns)
            yield agent.agent_id, at_ns, end_ns, agent.resources.scalars
        next_ns[agent.agent_id] = at_ns


def _divide(part: float, whole: float) -> float | None:
    return round(part / whole, 4) if whole else None
