"""The gauges of the cluster's state."""

from prometheus_client import CollectorRegistry

from observability.metrics.cluster import ClusterTotals, FrameworkAllocation, Share
from observability.metrics.master import MasterMetrics

TOTALS = ClusterTotals(
    capacity={"cpus": 4000, "mem": 1 << 30},
    allocated={"cpus": 1500},
    offered={"cpus": 500},
    reserved={"cpus": 250},
    volumes={"ready": 3},
    tasks={"RUNNING": 2},
    agents={"connected": 1},
    frameworks={"connected": 1},
    shares=(Share("web", 2000, 375_000, {"cpus": 1500}),),
    allocations=(FrameworkAllocation("shop", {"cpus": 1500}),),
    offers_outstanding=1,
)


def master_registry() -> CollectorRegistry:
    registry = CollectorRegistry()
    MasterMetrics(registry, lambda: TOTALS, lambda framework: f"name of {framework}")
    return registry


def test_cluster_gauges_are_in_cores_and_bytes() -> None:
    registry = master_registry()
    get = registry.get_sample_value
    assert get("quorate_resources_capacity", {"resource": "cpus"}) == 4.0
    assert get("quorate_resources_capacity", {"resource": "mem"}) == 1 << 30
    assert get("quorate_role_dominant_share", {"role": "web"}) == 0.375
    assert get("quorate_framework_allocated", {"framework": "shop", "resource": "cpus"}) == 1.5


def test_cluster_gauges_are_silent_on_a_follower() -> None:
    registry = CollectorRegistry()
    MasterMetrics(registry, lambda: None, str)
    assert registry.get_sample_value("quorate_offers_outstanding") is None
