"""Adds the agents' usage reports to the accounts of roles, frameworks and workloads."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count
from operator import add, attrgetter

from observability.metrics.accounts import COUNTED, MAXIMA, SUMMED, Account, Accounts
from protocol.messages.agent import AgentUsage, FrameworkUsage, WorkloadUsage
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage

MILLION = 1_000_000

_counts_of = attrgetter(*COUNTED)
_sample_of = attrgetter(*SUMMED, *MAXIMA)


@dataclass(slots=True)
class AgentReport:
    """An agent's latest report: its total usage, and each row's number and accounts."""

    cpus_micro: int
    working_set_bytes: int
    rows: list[tuple[int, tuple[Account, ...]]]


class UsageLedger:
    """Counts the growth in each report, and keeps its gauges until the agent's next one."""

    def __init__(self, accounts: Accounts, framework_name: Callable[[str], str]) -> None:
        self.reports: dict[str, AgentReport] = {}
        self._accounts = accounts
        self._framework_name = framework_name
        self._numbers = count()
        self._totals: dict[str, Sequence[FrameworkUsage]] = {}  # Of agents of release 0.1.0.

    def record(self, agent: str, report: AgentUsage) -> None:
        """Replace the previous report of `agent`."""
        rows: Sequence[WorkloadUsage] = report.workloads
        if not report.number:
            rows = _find_growth(self._totals.get(agent), report.frameworks)
            self._totals[agent] = report.frameworks
        latest = AgentReport(0, 0, [])
        for row in rows:
            name = row.name if report.number else None
            accounts = self._accounts.acquire(
                self._framework_name(row.framework_id), row.role, name
            )
            number, growth, sample = next(self._numbers), _counts_of(row), _sample_of(row)
            for account in accounts:
                account.counts = list(map(add, account.counts, growth))
                account.samples[number] = sample
            latest.rows.append((number, accounts))
            latest.cpus_micro += row.cpus_micro
            latest.working_set_bytes += row.working_set_bytes
        self._drop_report(agent)
        self.reports[agent] = latest

    def forget(self, agent: str) -> None:
        """Drop the gauges of a disconnected agent, since its usage is unknown."""
        self._drop_report(agent)
        self._totals.pop(agent, None)

    def _drop_report(self, agent: str) -> None:
        report = self.reports.pop(agent, None)
        for number, accounts in report.rows if report else ():
            for account in accounts:
                del account.samples[number]
            self._accounts.release(accounts)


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
