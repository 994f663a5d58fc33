"""Requests, limits, usage and allocated seconds per workload and role."""

import pytest

from master.core.frameworks.lifecycle import TeardownFramework
from master.core.settings import SECOND_NS
from observability.metrics import accounts
from protocol.messages.values import TaskState
from protocol.resources import parse_resources
from tests.unit.master.metrics.harness import GIB, MonitoredCluster

API = {"framework": "shop", "role": "web", "workload": "api"}


def core_seconds(cluster):
    return cluster.scrape()("role_allocated_seconds_total", role="web", resource="cpus")


def test_workload_shows_requests_limits_and_usage_across_agents(cluster):
    cluster.add_agent("a1")
    cluster.add_agent("a2")
    cluster.launch("t1", limits=parse_resources("cpus:3"))
    cluster.launch("t2", agent="a2")
    for agent, micro in (("a1", 250_000), ("a2", 500_000)):
        usage = {"cpus_micro": micro, "task_cpus_micro_max": micro, "oom_kills": 1}
        cluster.report(agent, working_set_bytes=10, memory_bytes=90, **usage)
    found = cluster.scrape()
    assert found("workload_tasks", **API) == 2
    assert found("workload_requested", **API, resource="cpus") == 2
    assert found("workload_limit", **API, resource="cpus") == 4
    assert found("workload_limit", **API, resource="mem") == 2 * GIB
    assert found("workload_used", **API, resource="cpus") == 0.75
    assert found("workload_task_used_max", **API, resource="cpus") == 0.5
    assert found("workload_oom_kills_total", **API) == 2
    assert found("role_memory_bytes", role="web") == 180
    assert found("role_memory_working_set_bytes", role="web") == 20
    assert found("resources_used", resource="mem") == 20


def test_task_between_two_scrapes_counts_for_its_lifetime(cluster):
    cluster.add_agent()
    cluster.launch("t1", size="cpus:2;mem:1GiB")
    cluster.wait(0.25)
    cluster.update("t1", TaskState.FINISHED)
    cluster.wait(60)
    assert core_seconds(cluster) == 0.5
    assert cluster.scrape()("workload_tasks", **API) is None


def test_each_master_counts_the_time_in_which_it_leads(cluster):
    cluster.add_agent()
    cluster.launch("t1", "t2")
    cluster.report(cpu_ns=3 * SECOND_NS, working_set_bytes=5)
    cluster.wait(10)
    cluster.lead(0)
    cluster.wait(100)
    found = cluster.scrape()
    assert core_seconds(cluster) == 20
    assert found("workload_cpu_seconds_total", **API) == 3
    assert found("workload_tasks", **API) is found("workload_used", **API, resource="mem") is None
    assert found("transactions_total", outcome="conflict") == 0
    cluster.lead(3)
    cluster.wait(5)
    cluster.update("t1", TaskState.FINISHED)  # Before the new leader has charged it.
    cluster.wait(5)
    assert core_seconds(cluster) == 20 + 5 + 10


def test_counters_continue_from_the_last_scrape_after_a_crash(cluster):
    cluster.add_agent()
    cluster.request(1)
    cluster.launch("t1")
    cluster.report(cpu_ns=3 * SECOND_NS)
    cluster.wait(10)
    cluster.scrape()
    cluster.restart_master()
    cluster.report(cpu_ns=SECOND_NS)
    cluster.wait(1)
    found = cluster.scrape()
    assert found("framework_cpu_seconds_total", framework="shop") == 4
    assert found("role_wait_seconds_count", role="web") == 1
    assert core_seconds(cluster) == 11


@pytest.mark.parametrize(
    "damage",
    [lambda text: text[:20], lambda text: b"\xff", lambda text: text.replace(b'":"', b'":"x', 1)],
    ids=["truncated", "binary", "earlier boot"],
)
def test_counters_restart_at_zero_if_their_file_cannot_be_trusted(cluster, tmp_path, damage):
    cluster.report(cpu_ns=SECOND_NS)
    cluster.scrape()
    path = tmp_path / "counters.json"
    path.write_bytes(damage(path.read_bytes()))
    cluster.restart_master()
    assert cluster.scrape()("framework_cpu_seconds_total", framework="shop") is None


def test_page_is_served_if_the_counters_cannot_be_saved(tmp_path):
    cluster = MonitoredCluster(tmp_path / "missing")
    cluster.report(cpu_ns=SECOND_NS)
    assert cluster.scrape()("role_cpu_seconds_total", role="web") == 1
    cluster.close()


def test_series_of_a_workload_expire_after_its_last_task(cluster):
    cluster.report(cpu_ns=SECOND_NS)
    cluster.monitor.agent_lost("a1")
    cluster.wait(14 * 60)
    assert cluster.scrape()("workload_cpu_seconds_total", **API) == 1
    cluster.wait(2 * 60)
    assert cluster.scrape()("workload_cpu_seconds_total", **API) is None


def test_framework_has_its_own_series_after_many_have_come_and_gone(cluster):
    cluster.leader.is_checking = False
    cluster.submit(TeardownFramework("fw-1"))
    cluster.add_agent()
    for number in range(accounts.FRAMEWORKS_MAX + 5):
        framework = cluster.subscribe(f"job-{number}")
        cluster.launch(f"t{number}", framework=framework)
        cluster.report(framework=framework, cpu_ns=SECOND_NS)
        cluster.update(f"t{number}", TaskState.FINISHED)
        cluster.submit(TeardownFramework(framework))
    framework = cluster.subscribe("late")
    cluster.launch("last", framework=framework)
    cluster.report(framework=framework, cpu_ns=SECOND_NS)
    found = cluster.scrape()
    assert found("framework_allocated", framework="late", resource="cpus") == 1
    assert found("framework_cpu_seconds_total", framework="late") == 1
    assert found("framework_cpu_seconds_total", framework="other") is None


def test_workload_leaves_other_when_there_is_room_again(tmp_path, monkeypatch):
    monkeypatch.setattr(accounts, "WORKLOADS_MAX", 1)
    cluster = MonitoredCluster(tmp_path)
    cluster.subscribe()
    cluster.add_agent()
    cluster.launch("t1", name="first")
    cluster.launch("t2")
    other = dict.fromkeys(API, "other")
    assert cluster.scrape()("workload_tasks", **other) == 1
    cluster.update("t1", TaskState.FINISHED)
    found = cluster.scrape()
    assert (found("workload_tasks", **API), found("workload_tasks", **other)) == (1, None)
    cluster.close()


def test_resize_changes_the_request_and_the_allocated_seconds_when_it_is_done(cluster):
    cluster.add_agent()
    cluster.launch("t1")
    cluster.update("t1")
    cluster.wait(10)
    cluster.resize("t1", "cpus:0.5;mem:1GiB")
    cluster.wait(10)
    assert cluster.scrape()("workload_requested", **API, resource="cpus") == 0.5
    assert core_seconds(cluster) == 10 + 5
