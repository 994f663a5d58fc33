"""Exports the accounts of roles, frameworks and workloads."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate, chain

from prometheus_client.core import HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.utils import floatToGoString

from observability.metrics.accounts import (
    COUNTED,
    MAXIMA,
    NS_PER_S,
    SUMMED,
    WAIT_BUCKETS_S,
    Account,
    Accounts,
    AccountTable,
    Durations,
)
from observability.metrics.pacer import Pacer
from observability.metrics.tables import (
    Row,
    Table,
    TableCollector,
    amount_in_units,
    resource_rows,
)
from observability.metrics.usage import MILLION
from observability.metrics.usage_names import COUNTERS, GAUGES, WORKLOAD_COUNTERS

SAMPLES_PER_BATCH = 256
BOUNDS = tuple(map(floatToGoString, (*WAIT_BUCKETS_S, float("inf"))))

Gauges = dict[str, int]  # By field of `WorkloadUsage`.


class AccountCollector(TableCollector):
    """Exports counters on every master. Only the leader's accounts have gauges."""

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts
        self._gauges: dict[Account, Gauges] = {}

    async def before_scrape(self, pacer: Pacer) -> None:
        """Expire idle accounts, and sum the latest samples of the others."""
        gauges = {}
        for table in self._accounts.tables:
            table.expire()
            for account in [each for each in table.accounts.values() if each.samples]:
                samples = list(account.samples.values())
                parts = [_sum(batch) async for batch in pacer.batches(samples, SAMPLES_PER_BATCH)]
                if parts:
                    total = parts[0] if len(parts) == 1 else _sum(parts)
                    gauges[account] = dict(zip((*SUMMED, *MAXIMA), total, strict=True))
        self._gauges = gauges

    def families(self) -> Iterator[Table | Metric]:
        accounts = self._accounts
        roles = [gauges for _, gauges in self._measured(accounts.roles)]
        used: list[Row] = [
            (("cpus",), sum(each["cpus_micro"] for each in roles) / MILLION),
            (("mem",), sum(each["working_set_bytes"] for each in roles)),
        ]
        text = "Cores and working-set memory that containers actually use."
        yield Table("quorate_resources_used", text, ("resource",), used)
        for table in (accounts.frameworks, accounts.roles):
            prefix = f"quorate_{table.names[0]}"
            yield from _counters(prefix, table, COUNTERS)
            measured = self._measured(table)
            for field, (name, text) in GAUGES.items():
                rows = [(account.labels, gauges[field]) for account, gauges in measured]
                yield Table(f"{prefix}_{name}", text, table.names, rows)
        yield from self._roles(accounts.roles)
        yield from _counters("quorate_workload", accounts.workloads, WORKLOAD_COUNTERS)
        yield from self._workloads(accounts.workloads)

    def _measured(self, table: AccountTable) -> list[tuple[Account, Gauges]]:
        gauges = self._gauges
        return [(each, gauges[each]) for each in table.accounts.values() if each in gauges]

    def _roles(self, table: AccountTable) -> Iterator[Table | Metric]:
        now_ns = self._accounts.clock_ns()
        rows: list[Row] = [
            ((*account.labels, name), amount_in_units(name, integral.value(now_ns)) / NS_PER_S)
            for account in table.accounts.values()
            for name, integral in account.allocated.items()
        ]
        text = "Allocated resources integrated over time, as core-seconds or byte-seconds."
        yield Table("quorate_role_allocated_seconds", text, ("role", "resource"), rows, "counter")
        text = "Time from a framework's resource request to the launch of a task."
        yield _histogram("quorate_role_wait_seconds", text, table, lambda each: each.waits)
        text = "Time from the launch of a task until it is running."
        yield _histogram("quorate_role_start_seconds", text, table, lambda each: each.starts)

    def _workloads(self, table: AccountTable) -> Iterator[Table]:
        live = [each for each in table.accounts.values() if each.tasks]
        counts = ((each.labels, each.tasks) for each in live)
        yield Table("quorate_workload_tasks", "Live tasks of a workload.", table.names, counts)
        labels = (*table.names, "resource")
        rows = chain.from_iterable(resource_rows(each.labels, each.requested) for each in live)
        text = "Resources allocated to a workload's tasks."
        yield Table("quorate_workload_requested", text, labels, rows)
        rows = chain.from_iterable(resource_rows(each.labels, each.limits) for each in live)
        text = "Sum of the limits of a workload's tasks. The default limit is the allocation."
        yield Table("quorate_workload_limit", text, labels, rows)
        measured = self._measured(table)
        text = "Cores and working-set memory that a workload's tasks use."
        yield Table("quorate_workload_used", text, labels, _used_rows(measured, *SUMMED[:2]))
        text = "Cores and working-set memory of the workload's task that uses the most."
        yield Table("quorate_workload_task_used_max", text, labels, _used_rows(measured, *MAXIMA))


def _sum(samples: Sequence[Sequence[int]]) -> tuple[int, ...]:
    columns = list(zip(*samples, strict=True))
    return (*map(sum, columns[: len(SUMMED)]), *map(max, columns[len(SUMMED) :]))


def _used_rows(measured: list[tuple[Account, Gauges]], cpus: str, memory: str) -> Iterator[Row]:
    for account, gauges in measured:
        yield (*account.labels, "cpus"), gauges[cpus] / MILLION
        yield (*account.labels, "mem"), gauges[memory]


def _counters(
    prefix: str, table: AccountTable, counters: dict[str, tuple[str, int, str]]
) -> Iterator[Table]:
    for field, (name, unit, text) in counters.items():
        index = COUNTED.index(field)
        rows = [(each.labels, each.counts[index] / unit) for each in table.accounts.values()]
        yield Table(f"{prefix}_{name}", text, table.names, rows, "counter")


def _histogram(
    name: str, text: str, table: AccountTable, select: Callable[[Account], Durations | None]
) -> Metric:
    family = HistogramMetricFamily(name, text, labels=table.names)
    for account in table.accounts.values():
        durations = select(account) or Durations()
        buckets = list(zip(BOUNDS, accumulate(durations.counts), strict=True))
        family.add_metric(account.labels, buckets, durations.sum_ns / NS_PER_S)
    return family
