"""An agent's metrics of its containers."""

from prometheus_client import CollectorRegistry

from observability.metrics.agent import AgentMetrics
from protocol.messages.agent import FrameworkUsage
from protocol.messages.values import ContainerUsage

SECOND_NS = 1_000_000_000


def test_counters_add_the_growth_and_gauges_show_the_latest_sample():
    registry = CollectorRegistry()
    metrics = AgentMetrics(registry)
    for seconds in (2, 3):
        usage = ContainerUsage(cpu_ns=500 * SECOND_NS, working_set_bytes=seconds)
        metrics.usage([FrameworkUsage("f1", "web", usage, 1)])
        metrics.usage_grew(ContainerUsage(cpu_ns=seconds * SECOND_NS, oom_kills=1))
    assert registry.get_sample_value("quorate_agent_cpu_seconds_total") == 2 + 3
    assert registry.get_sample_value("quorate_agent_oom_kills_total") == 2
    assert registry.get_sample_value("quorate_agent_memory_working_set_bytes") == 3
