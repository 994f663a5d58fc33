"""Usage of real containers, as a real Prometheus and the task records show it across failures."""

import asyncio
import json
import os
import signal
from contextlib import ExitStack

import httpx
import pytest

from tests.support.clusters import Cluster, wait_for
from tests.support.metered_cluster import MeteredCluster
from tests.support.prometheus import running_prometheus

pytestmark = pytest.mark.long

MIB = 1 << 20
SETTINGS = ("agents.metrics=127.0.0.1:0", "agents.usage_interval_s=0.3")
# The task works once for each file that the test creates, and is idle in between.
WORK = (
    "for step in 1 2; do until [ -e go$step ]; do sleep 0.5; done; "
    "i=0; while [ $i -lt 500000 ]; do i=$((i+1)); done; touch done$step; done"
)


class Monitored:
    def __init__(self, cluster, url):
        self.cluster, self._url = cluster, url

    def query(self, expression):
        response = httpx.get(
            f"{self._url}/api/v1/query", params={"query": expression}, trust_env=False
        )
        return response.json()["data"]["result"]

    def value(self, expression):
        return sum(float(each["value"][1]) for each in self.query(expression))

    def growth(self, series):
        """Return the exact increase, without the extrapolation of `increase()`."""
        return self.value(f"max_over_time({series}[1h]) - min_over_time({series}[1h])")

    def ended(self, name):
        return wait_for(lambda: (task := self.cluster.task(name))["usage"] and task, "the end")

    def require_cgroups(self):
        [agent] = self.cluster.ask("agent", "list")
        if not any("memory" in each for each in agent["isolation"]):
            pytest.skip("the agent has no memory cgroup")


@pytest.fixture(scope="module")
def monitored(tmp_path_factory):
    directory = tmp_path_factory.mktemp("usage")
    embedded = MeteredCluster(3, 1, directory, resources="cpus:2;mem:2GiB", settings=SETTINGS)
    cluster, masters = Cluster(embedded), embedded.metrics
    with ExitStack() as stack:
        stack.callback(lambda: asyncio.run(embedded.stop()))
        stack.callback(cluster.end_runs)
        asyncio.run(embedded.start())
        discovery = [
            {"url": f"http://{each}/discovery/agents", "refresh_interval": "1s"} for each in masters
        ]
        jobs = [
            {"job_name": "masters", "static_configs": [{"targets": masters}]},
            {"job_name": "agents", "http_sd_configs": discovery},
        ]
        config = directory / "prometheus.yml"
        config.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
        with running_prometheus(directory, config) as url:
            found = Monitored(cluster, url)
            wait_for(lambda: found.value("up") == 4, "Prometheus to scrape every daemon")
            yield found


def test_prometheus_discovers_the_agent_once(monitored):
    [series] = monitored.query('process_resident_memory_bytes{job="agents"}')
    [agent] = monitored.cluster.ask("agent", "list")
    assert (series["metric"]["agent"], series["metric"]["hostname"]) == (agent["agent_id"], "a1")


def test_first_oom_kill_of_a_workload_is_recorded_and_counts_as_an_increase(monitored):
    monitored.require_cgroups()
    monitored.cluster.quorate("run", "--name", "hog", "--mem", "64MiB", "--", "tail", "/dev/zero")
    usage = monitored.ended("hog-0")["usage"]
    assert usage["oom_kills"] >= 1
    assert usage["memory_peak_bytes"] == pytest.approx(64 * MIB, rel=0.1)
    series = 'quorate_workload_oom_kills_total{workload="hog"}'
    assert wait_for(lambda: monitored.growth(series), "the OOM kill") == usage["oom_kills"]


def test_page_cache_is_not_in_the_working_set(monitored):
    monitored.require_cgroups()
    command = "dd if=/dev/zero of=file bs=1M count=100 conv=fsync; exec sleep 600"
    monitored.cluster.run("writer", command, "--mem", "256MiB")
    total = 'quorate_framework_memory_bytes{framework="writer"}'
    wait_for(lambda: monitored.value(total) > 100 * MIB, "the file to be cached")
    assert 0 < monitored.value('quorate_resources_used{resource="mem"}') < 50 * MIB
    monitored.cluster.end_runs()


def test_cpu_time_is_counted_once_across_an_agent_restart_and_a_failover(monitored):
    cluster = monitored.cluster
    cluster.run("worker", WORK, "--cpus", "1")
    cluster.running("worker-0")
    [sandbox] = cluster.embedded.directory.glob("a1/sandboxes/*/worker-0.*")
    series = 'quorate_workload_cpu_seconds_total{workload="worker"}'

    def work(step):
        (sandbox / f"go{step}").touch()
        wait_for((sandbox / f"done{step}").exists, f"step {step}")

    wait_for(lambda: monitored.growth(series), "the first report")
    before_s = monitored.growth(series)
    cluster.embedded.agents[0].kill()
    work(1)
    cluster.settle()
    wait_for(lambda: monitored.growth(series) > before_s + 0.2, "the usage during the restart")
    leader = cluster.embedded.masters[cluster.leader()]
    os.kill(leader.pid, signal.SIGSTOP)  # The agent's next reports are sent but never read.
    try:
        work(2)
    finally:
        leader.kill()
    cluster.leader()
    used_s = monitored.ended("worker-0")["usage"]["cpu_ns"] / 1e9
    wait_for(lambda: monitored.growth(series) > 0.95 * used_s, "the usage during the failover")
    assert monitored.growth(series) < 1.05 * used_s
