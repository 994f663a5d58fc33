"""The master's usage counters, their bounded labels, and the reports of older agents."""

import asyncio

from prometheus_client import CollectorRegistry

from observability.metrics.accounts import FRAMEWORKS_MAX, IDLE_MAX, NS_PER_S, ROLES_MAX
from observability.metrics.cluster import ClusterTotals, FrameworkAllocation, Share
from observability.metrics.labels import OTHER, LabelSet
from observability.metrics.master import MasterMetrics
from observability.metrics.page import Page
from protocol.messages.agent import AgentUsage, FrameworkUsage, WorkloadUsage
from protocol.messages.values import ContainerUsage
from tests.unit.master.metrics.harness import parse_page


class Master:
    def __init__(self):
        registry = CollectorRegistry()
        self.totals = None
        self.metrics = MasterMetrics(registry, lambda: self.totals, str)
        self._page = Page(registry)

    def report(self, agent, *rows):
        self.metrics.usage_reported(agent, AgentUsage(number=1, workloads=rows))

    def report_totals(self, agent, **usage):
        """Report as an agent of release 0.1.0 does."""
        rows = (FrameworkUsage("web", "prod", ContainerUsage(**usage)),) if usage else ()
        self.metrics.usage_reported(agent, AgentUsage(rows))

    def scrape(self):
        return parse_page(asyncio.run(self._page.scrape(object())).decode())


def test_totals_of_an_older_agent_count_only_their_growth():
    master = Master()
    master.report_totals("a1")
    for seconds in (5, 2, 3):
        master.report_totals("a1", cpu_ns=seconds * NS_PER_S)
    assert master.scrape()("framework_cpu_seconds_total", framework="web") == 6
    assert master.scrape()("role_cpu_seconds_total", role="prod") == 6


def test_totals_of_an_older_agent_count_once_if_it_reconnects():
    master = Master()
    for seconds in (5, 7):
        master.report_totals("a1", cpu_ns=seconds * NS_PER_S)
    master.metrics.agent_lost("a1")
    master.report_totals("a1", cpu_ns=8 * NS_PER_S)
    assert master.scrape()("framework_cpu_seconds_total", framework="web") == 2


def test_cores_of_an_older_agent_are_those_of_its_last_interval():
    master = Master()
    for second, cpu_ns in ((10, 0), (15, 10_000_000_000), (20, 12_500_000_000)):
        master.report_totals("a1", cpu_ns=cpu_ns, memory_bytes=7, stamp_ns=second * NS_PER_S)
    assert master.scrape()("resources_used", resource="cpus") == 0.5
    assert master.scrape()("resources_used", resource="mem") == 7


def test_usage_beyond_the_label_limit_is_summed_as_other():
    master = Master()
    names = range(FRAMEWORKS_MAX + 5)
    master.report("a1", *(WorkloadUsage(f"f{each}", "prod", memory_bytes=1) for each in names))
    assert master.scrape()("framework_memory_bytes", framework=OTHER) == 5


def test_usage_of_a_lost_agent_is_not_shown_as_held_memory():
    master = Master()
    master.report("a1", WorkloadUsage("web", "prod", memory_bytes=10))
    master.report("a2", WorkloadUsage("web", "prod", memory_bytes=5))
    master.metrics.agent_lost("a1")
    assert master.scrape()("framework_memory_bytes", framework="web") == 5


def test_names_that_are_no_longer_used_are_bounded():
    master = Master()
    for number in range(IDLE_MAX + 50):
        master.report("a1", WorkloadUsage("web", "prod", f"job-{number}", cpu_ns=1))
    assert len(master.metrics.accounts.workloads.accounts) == IDLE_MAX + 1


def test_gauge_labels_are_free_again_when_their_frameworks_are_gone():
    master = Master()
    for names in ([f"job-{each}" for each in range(FRAMEWORKS_MAX + 5)], ["shop"]):
        allocations = tuple(FrameworkAllocation(name, {"cpus": 2000}) for name in names)
        master.totals = ClusterTotals(allocations=allocations)
        found = master.scrape()
    assert found("framework_allocated", framework="shop", resource="cpus") == 2


def test_roles_beyond_the_limit_share_one_series():
    master = Master()
    shares = (Share(f"r{each}", 1000, 0, {}, wanted_tasks=2) for each in range(ROLES_MAX + 3))
    master.totals = ClusterTotals(shares=tuple(shares))
    assert master.scrape()("role_wanted_tasks", role=OTHER) == 6


def test_labels_are_bounded():
    labels = LabelSet(2)
    assert [labels.label(name) for name in ("a", "b", "c", "a")] == ["a", "b", OTHER, "a"]
