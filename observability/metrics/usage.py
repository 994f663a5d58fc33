"""Adds the agents' usage reports to the accounts of roles, frameworks and workloads."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import count
from operator import add, attrgetter
from typing import NamedTuple

from observability.metrics.accounts import COUNTED, MAXIMA, SUMMED, Account, Accounts
from protocol.messages.agent import AgentUsage, FrameworkUsage, WorkloadUsage
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage

MILLION = 1_000_000

_counts_of = attrgetter(*COUNTED)
_sample_of = attrgetter(*SUMMED, *MAXIMA)


class _Row(NamedTuple):
    """One workload on one agent. Its accounts refer to `sample` by `number`."""

    number: int
    accounts: tuple[Account, ...]
    sample: list[int]


@dataclass(slots=True)
class AgentReport:
    """An agent's latest report: its total usage, and its rows by framework id, role and name."""

    cpus_micro: int = 0
    working_set_bytes: int = 0
    rows: dict[tuple[str, str, str], _Row] = field(default_factory=dict)


class UsageLedger:
    """Counts the growth in each report, and keeps its gauges until the agent's next one.

    Rows are updated in place. Replacing them would fill the garbage collector's youngest
    generation with the whole cluster's rows, and its next pass would stall the master.
    """

    def __init__(self, accounts: Accounts, framework_name: Callable[[str], str]) -> None:
        self.reports: dict[str, AgentReport] = {}
        self._accounts = accounts
        self._framework_name = framework_name
        self._numbers = count()
        self._totals: dict[str, Sequence[FrameworkUsage]] = {}  # Of agents of release 0.1.0.

    def record(self, agent: str, report: AgentUsage) -> None:
        """Replace the previous report of `agent`."""
        usages: Sequence[WorkloadUsage] = report.workloads
        if not report.number:
            usages = _find_growth(self._totals.get(agent), report.frameworks)
            self._totals[agent] = report.frameworks
        latest = self.reports.get(agent) or self.reports.setdefault(agent, AgentReport())
        latest.cpus_micro = sum(each.cpus_micro for each in usages)
        latest.working_set_bytes = sum(each.working_set_bytes for each in usages)
        keys = [(each.framework_id, each.role, each.name) for each in usages]
        kept, outgrown = set(keys), self._accounts.outgrown()
        for key, known in list(latest.rows.items()):
            if key not in kept or not outgrown.isdisjoint(known.accounts):
                self._close(latest.rows.pop(key))
        for key, usage in zip(keys, usages, strict=True):
            row = latest.rows.get(key)
            if row is None:
                row = latest.rows[key] = self._open(usage, has_name=report.number > 0)
            row.sample[:] = _sample_of(usage)
            growth = _counts_of(usage)
            for account in row.accounts:
                account.counts[:] = map(add, account.counts, growth)

    def forget(self, agent: str) -> None:
        """Drop the gauges of a disconnected agent, since its usage is unknown."""
        self._totals.pop(agent, None)
        for row in self.reports.pop(agent, AgentReport()).rows.values():
            self._close(row)

    def _open(self, usage: WorkloadUsage, *, has_name: bool) -> _Row:
        framework = self._framework_name(usage.framework_id)
        accounts = self._accounts.acquire(framework, usage.role, usage.name if has_name else None)
        row = _Row(next(self._numbers), accounts, [])
        for account in accounts:
            account.samples[row.number] = row.sample
        return row

    def _close(self, row: _Row) -> None:
        for account in row.accounts:
            del account.samples[row.number]
        self._accounts.release(row.accounts)


def _find_growth(
    before: Sequence[FrameworkUsage] | None, after: Sequence[FrameworkUsage]
) -> list[WorkloadUsage]:
    """Convert the running totals that an agent of release 0.1.0 reports.

    The first report of a connection is only a baseline, because a master may already have counted
    part of it. A total restarts at 0 after the agent has left it out of a report.
    """
    earlier = {(row.framework_id, row.role): row.usage for row in after if before is None}
    earlier |= {(row.framework_id, row.role): row.usage for row in before or ()}
    return [
        _convert(row, earlier.get((row.framework_id, row.role), CONTAINER_USAGE_UNSET))
        for row in after
    ]


def _convert(row: FrameworkUsage, before: ContainerUsage) -> WorkloadUsage:
    usage = row.usage
    growth = {name: max(0, getattr(usage, name) - getattr(before, name)) for name in COUNTED}
    passed_ns = usage.stamp_ns - before.stamp_ns if before.stamp_ns else 0
    return WorkloadUsage(
        framework_id=row.framework_id,
        role=row.role,
        name="",
        **growth,
        cpus_micro=growth["cpu_ns"] * MILLION // passed_ns if passed_ns > 0 else 0,
        working_set_bytes=usage.memory_rss_bytes or usage.memory_bytes,
        memory_bytes=usage.memory_bytes,
        memory_rss_bytes=usage.memory_rss_bytes,
        disk_bytes=usage.disk_bytes,
    )
