"""What an agent's metrics say of its containers."""

from prometheus_client import CollectorRegistry

from observability.metrics.agent import AgentMetrics
from protocol.messages.agent import FrameworkUsage
from protocol.messages.values import ContainerUsage

SECOND_NS = 1_000_000_000


def test_agent_that_starts_again_does_not_count_again_what_was_used_before() -> None:
    registry = CollectorRegistry()
    metrics = AgentMetrics(registry)
    for found_s, begun_s in ((500, 0), (502, 3)):
        rows = (
            FrameworkUsage("f1", "web", ContainerUsage(cpu_ns=found_s * SECOND_NS), 1),
            FrameworkUsage("f2", "web", ContainerUsage(cpu_ns=begun_s * SECOND_NS), 1),
        )
        metrics.usage(rows if begun_s else rows[:1])
    assert registry.get_sample_value("quorate_agent_cpu_seconds_total") == 2 + 3
