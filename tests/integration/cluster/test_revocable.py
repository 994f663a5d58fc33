"""What is idle is lent, and taken back from a real task when somebody wants it."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.clusters import SLEEPER, Cluster, running_cluster, wait_for

SETTINGS = ("reclaim_grace_s=0.2",)


@pytest.fixture
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    directory = tmp_path_factory.mktemp("cluster")
    with running_cluster(1, 1, directory, SETTINGS, resources="cpus:1;mem:256MiB") as cluster:
        yield cluster


def test_borrower_gives_way_to_whom_it_is_in_the_way_of(cluster: Cluster) -> None:
    run = cluster.run("borrower", SLEEPER, "--revocable", "--cpus", "0.8")
    borrower = cluster.running("borrower-0")
    assert borrower["is_revocable"]
    [agent] = cluster.ask("agents")
    assert agent["borrowed"]["cpus_milli"] == 800
    assert agent["allocated"] == {}
    assert "0.8 revocable" in cluster.quorate("ps").stdout
    assert Path(f"/proc/{borrower['pid']}/oom_score_adj").read_text().strip() == "1000"

    cluster.run("owner", SLEEPER, "--cpus", "0.8")
    assert not cluster.running("owner-0")["is_revocable"]

    def find_end() -> dict[str, Any] | None:
        task = cluster.task("borrower-0")
        return task if task and task["state"] == "KILLED" else None

    assert wait_for(find_end, "the borrower to be killed")["reason"] == "REVOKED"
    told, _ = run.communicate()
    assert "its revocable resources were revoked" in told
