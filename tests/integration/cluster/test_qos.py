"""Revocable tasks on unused allocations are launched, throttled and killed."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.clusters import Cluster, running_cluster, wait_for

SETTINGS = (
    "reclaim_grace_s=0.2",
    "agents.usage_interval_s=0.2",
    "agents.slack=fixed",
    "agents.slack_fixed=cpus:0.8;mem:128MiB",
)
# Publishes a latency above what it should be.
SLOW = "while :; do echo 90 20 > .latency; sleep 0.1; done"


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    directory = tmp_path_factory.mktemp("cluster")
    with running_cluster(1, 1, directory, SETTINGS, resources="cpus:1;mem:256MiB") as cluster:
        yield cluster


def test_borrower_is_held_back_then_ended_while_an_owner_is_too_slow(cluster: Cluster) -> None:
    cluster.run("owner", SLOW, "--cpus", "1", "--mem", "128MiB")
    framework = cluster.running("owner-0")["framework_id"]
    fault = f"task {framework}/owner-0: its latency is 90, above the target of 20"
    # Though all is held.
    run = cluster.run("borrower", "while :; do :; done", "--revocable", "--cpus", "0.8")

    def find_end() -> dict[str, Any] | None:
        task = cluster.task("borrower-0")
        return task if task and task["state"] == "KILLED" else None

    ended = wait_for(find_end, "the borrower to be ended")
    assert ended["reason"] == "REVOKED"
    assert fault in ended["message"]
    log = (cluster.embedded.directory / "a1.log").read_text()
    assert log.index("CPU share of revocable tasks changed") < log.index("revocable task evicted")
    events = cluster.quorate("events", "--about", "borrower-0", "-o", "json").stdout
    assert "THROTTLED" in events
    assert "revocable resources were revoked" in run.communicate()[0]
