"""Usage is added up per framework and role, and told of each task."""

import asyncio
from types import SimpleNamespace
from typing import Any

from agent.core.state import State, TaskRecord
from agent.metrics_hooks import NullAgentHooks
from agent.paths import Paths
from agent.usage.series import SECOND_NS, Series
from agent.usage.statistics import USAGES_MAX, Statistics, answer_usage, sum_usages
from observability.metrics.accounts import COUNTED, Accounts
from observability.metrics.usage import UsageLedger
from protocol.messages.agent import AgentUsage, FrameworkUsage
from protocol.messages.operator import ListUsage
from protocol.messages.values import ContainerUsage, TaskDescription, TaskState, TaskStatus

RUNNING = TaskStatus(state=TaskState.RUNNING, pid=7)


def test_usage_is_summed_per_framework_and_role() -> None:
    usages = (
        (("f2", "a"), ContainerUsage(cpu_ns=1, memory_bytes=10, stamp_ns=5)),
        (("f1", "a"), ContainerUsage(cpu_ns=2, memory_bytes=20, stamp_ns=7)),
        (("f2", "a"), ContainerUsage(cpu_ns=4, memory_bytes=30, pids=2, stamp_ns=6)),
    )
    assert sum_usages(usages, {}) == (
        FrameworkUsage("f1", "a", ContainerUsage(cpu_ns=2, memory_bytes=20, stamp_ns=7), 1),
        FrameworkUsage("f2", "a", ContainerUsage(cpu_ns=5, memory_bytes=40, pids=2, stamp_ns=6), 2),
    )


def test_usage_of_nothing_is_nothing() -> None:
    assert sum_usages((), {}) == ()


def test_what_ended_stays_in_the_sum() -> None:
    usages = [(("fw-1", "web"), ContainerUsage(cpu_ns=5))]
    ended = {("fw-1", "web"): ContainerUsage(cpu_ns=7), ("fw-2", "web"): ContainerUsage(cpu_ns=3)}
    sums = {row.framework_id: row.usage.cpu_ns for row in sum_usages(usages, ended)}
    assert sums == {"fw-1": 12, "fw-2": 3}


def test_short_tasks_are_counted_whole() -> None:
    """One after another, each gone before the next sample, or seen once before it ended."""
    state, series = house(4)
    running: dict[str, ContainerUsage] = {}
    told: list[AgentUsage] = []

    def tell(usage: AgentUsage) -> bool:
        told.append(usage)
        return True

    others: Any = SimpleNamespace(state=state, usage=running.get, send_usage=tell)
    statistics = Statistics(
        others, others, others, NullAgentHooks(), 1.0, Paths("/"), series=series
    )
    for launch, seen_bytes, used_bytes in ((1, 0, 10), (2, 7, 9), (3, 0, 10), (4, 8, 0)):
        if seen_bytes:
            running[str(launch)] = ContainerUsage(sent_bytes=seen_bytes, memory_bytes=5)
            asyncio.run(statistics.sample())
            running.clear()
        statistics.on_container_exit(launch, ContainerUsage(sent_bytes=used_bytes, memory_bytes=5))
        for _ in range(launch % 3 + 1):
            asyncio.run(statistics.sample())
    accounts = Accounts(lambda: 0)
    ledger = UsageLedger(accounts, str)
    for usage in (AgentUsage(), *told):
        ledger.record("old", AgentUsage(usage.frameworks))
    assert accounts.roles.accounts["web",].counts[COUNTED.index("sent_bytes")] == 10 + 9 + 10 + 8
    assert sum(row.sent_bytes for usage in told for row in usage.workloads) == 10 + 9 + 10 + 8
    assert told[-1].frameworks == ()


def test_end_without_a_master_is_told_to_the_next() -> None:
    state, series = house(1)
    told: list[AgentUsage | None] = []

    def tell(usage: AgentUsage) -> bool:
        told.append(usage if len(told) == 3 else None)
        return told[-1] is not None

    others: Any = SimpleNamespace(state=state, usage=lambda name: None, send_usage=tell)
    statistics = Statistics(
        others, others, others, NullAgentHooks(), 1.0, Paths("/"), series=series
    )
    statistics.on_container_exit(1, ContainerUsage(sent_bytes=10))
    for _ in range(5):
        asyncio.run(statistics.sample())
    assert [each and len(each.frameworks) for each in told] == [None, None, None, 1, None]
    assert not statistics.ended_usages


def house(tasks: int) -> tuple[State, Series]:
    """Return tasks that run, each with two samples."""
    state, series = State(), Series()
    for launch in range(1, tasks + 1):
        description = TaskDescription(f"t{launch}")
        record = TaskRecord(launch, "fw-1", "web", "", description, RUNNING)
        state.tasks[launch] = record
        state.live[record.key] = launch
        for stamp_ns in (0, SECOND_NS):
            series.add(launch, ContainerUsage(cpu_ns=stamp_ns // 2, stamp_ns=stamp_ns))
    return state, series


def test_usage_is_answered_page_by_page() -> None:
    state, series = house(USAGES_MAX + 2)
    first = answer_usage(state, series, ListUsage(7))
    assert (first.call, len(first.usages), first.is_more) == (7, USAGES_MAX, True)
    rest = answer_usage(state, series, ListUsage(8, after=first.usages[-1].launch))
    assert [each.task_id for each in rest.usages] == [f"t{USAGES_MAX + 1}", f"t{USAGES_MAX + 2}"]
    assert not rest.is_more
    assert rest.usages[0].cpus_milli == 500
    assert rest.usages[0].samples == ()


def test_one_task_is_answered_with_its_samples() -> None:
    state, series = house(2)
    [used] = answer_usage(state, series, ListUsage(1, 0, "fw-1", "t2")).usages
    assert [each.stamp_ns for each in used.samples] == [0, SECOND_NS]
    assert answer_usage(state, series, ListUsage(1, 0, "fw-1", "t9")).usages == ()
