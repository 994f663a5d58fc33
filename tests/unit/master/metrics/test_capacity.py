"""Capacity, shares and quotas on the page, and service discovery."""

import json

from master.core.agents.drain import DeactivateAgent
from master.core.agents.registration import AgentConnectionLost
from master.core.roles.quotas import SetQuota
from master.core.views.listings import view_roles
from protocol.model.metrics_endpoint import metrics_entry
from tests.unit.master.metrics.harness import GIB


def test_capacity_is_summed_per_agent_rack_and_zone(cluster):
    cluster.add_agent("a1", zone="east", rack="r1")
    cluster.add_agent("a2", zone="east", rack="r2")
    cluster.add_agent("a3", "cpus:2;mem:1GiB;disk.ssd:3GiB")
    cluster.scrape()
    cluster.launch("t1", "t2")
    cluster.report(cpus_micro=500_000, working_set_bytes=7)
    found = cluster.scrape()
    places = {
        "agent": ({"agent": "a1"}, 4),
        "rack": ({"zone": "east", "rack": "r1"}, 4),
        "zone": ({"zone": "east"}, 8),
        "resources": ({}, 10),
    }
    for level, (labels, capacity) in places.items():
        assert found(f"{level}_capacity", **labels, resource="cpus") == capacity
        assert found(f"{level}_allocated", **labels, resource="mem") == 2 * GIB
        assert found(f"{level}_used", **labels, resource="cpus") == 0.5
        assert found(f"{level}_used", **labels, resource="mem") == 7
    assert found("rack_allocated", zone="east", rack="r2", resource="cpus") == 0
    assert found("rack_capacity", zone="", rack="", resource="disk.ssd") == 3 * GIB


def test_deactivated_agent_counts_only_with_the_resources_that_its_tasks_hold(cluster):
    cluster.add_agent("a1", rack="r1")
    cluster.add_agent("a2", rack="r1")
    cluster.launch("t1")
    assert cluster.scrape()("resources_capacity", resource="cpus") == 8
    cluster.submit(DeactivateAgent("a1", "admin", is_forced=True))
    found = cluster.scrape()
    assert found("resources_capacity", resource="cpus") == 5
    assert found("rack_capacity", zone="", rack="r1", resource="cpus") == 5
    assert found("agent_capacity", agent="a1", resource="cpus") == 1
    assert found("resources_unavailable", state="inactive", resource="cpus") == 3
    labels = {"agent": "a1", "hostname": "a1.example", "zone": "", "rack": "r1"}
    assert found("agent_info", **labels, state="deactivated") == 1


def test_tasks_on_an_unreachable_agent_do_not_raise_a_share_above_one(cluster):
    cluster.add_agent("a1", "cpus:8;mem:64GiB")
    cluster.add_agent("a2", "cpus:8;mem:64GiB")
    cluster.launch("t1", size="cpus:7;mem:1GiB", agent="a1")
    cluster.launch("t2", size="cpus:2;mem:1GiB", agent="a2")
    cluster.submit(AgentConnectionLost("a1", 1))
    cluster.wait(20)
    assert cluster.state.agents["a1"].is_unreachable
    found = cluster.scrape()
    assert found("role_dominant_share", role="web") == 0.25
    assert [role.dominant_share_millionths for role in view_roles(cluster.state)] == [250_000]
    assert found("resources_capacity", resource="cpus") == 8
    assert found("resources_unavailable", state="unreachable", resource="cpus") == 8
    assert found("resources_allocated", resource="cpus") == 2
    assert found("role_allocated", role="web", resource="cpus") == 2
    assert found("framework_allocated", framework="shop", resource="cpus") == 2
    assert found("workload_tasks", framework="shop", role="web", workload="api") == 1


def test_quotas_are_exported_with_their_use(cluster):
    cluster.add_agent()
    cluster.submit(SetQuota("web", {"cpus": 1000}, {"cpus": 3000}))
    cluster.launch("t1", "t2")
    found = cluster.scrape()
    values = [
        found(f"role_quota_{kind}", role="web", resource="cpus")
        for kind in ("guarantee", "limit", "used")
    ]
    assert values == [1, 3, 2]


def test_discovery_lists_the_agents_that_serve_metrics_also_on_a_follower(cluster):
    everywhere = metrics_entry("0.0.0.0:9101", has_tls=False)
    cluster.add_agent("a1", isolation=(everywhere,), rack="r1", **{"disk.kind": "ssd"})
    cluster.add_agent("a2", isolation=(metrics_entry("[fd00::2]:9102", has_tls=True),))
    cluster.add_agent("a3")
    cluster.lead(0)
    response = cluster.run(cluster.monitor.routes["/discovery/agents"]({}))
    assert (response.status, response.content_type) == (200, "application/json")
    first, second = json.loads(response.body)
    assert first == {
        "targets": ["a1.example:9101"],
        "labels": {
            "agent": "a1",
            "hostname": "a1.example",
            "rack": "r1",
            "__scheme__": "http",
            "__meta_quorate_cluster": "quorate",
            "__meta_quorate_attribute_rack": "r1",
            "__meta_quorate_attribute_disk_kind": "ssd",
        },
    }
    assert (second["targets"], second["labels"]["__scheme__"]) == (["[fd00::2]:9102"], "https")
