"""Tasks that want less isolation run only where the agent's operator allows it."""

import asyncio
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.config import load_config
from protocol.support.settings import ConfigError
from tests.faults.harness.stray_processes import agent_arguments, guest
from tests.support.clusters import Cluster, running_cluster
from tests.support.containers import needs_root


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@needs_root
def test_what_no_agent_allows_is_refused_in_one_line(cluster: Cluster) -> None:
    ran = cluster.quorate("run", "--cap", "NET_ADMIN", "--", "true")
    assert ran.returncode != 0
    wanted = "requests capability:NET_ADMIN, which agent"
    assert [wanted in line for line in ran.stderr.splitlines() if "NET_ADMIN" in line] == [True]


@needs_root
def test_what_an_agent_allows_is_given(cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "told").write_text("shared")
    (tmp_path / "secrets/ops").mkdir(parents=True)
    secrets = f"secrets_dir={tmp_path}/secrets"
    allowed = f"allow=capability:SYS_NICE,path:{tmp_path}:ro"
    script = (
        "cat /mnt/told; ls /mnt/secrets; grep CapEff /proc/self/status; ulimit -n; nice -n -5 true"
    )
    wishes = ("--cap", "SYS_NICE", "--host-path", f"{tmp_path}:/mnt:ro", "--ulimit", "nofile=99")
    where = ("--constraint", "hostname=guest")

    async def run() -> list[subprocess.CompletedProcess[str]]:
        embedded = cluster.embedded
        words = agent_arguments(embedded, embedded.directory / "guest")
        async with guest(embedded, "guest", "agent", *words, "--set", allowed, "--set", secrets):
            command = ("run", *wishes, *where, "--", "/bin/sh", "-c", script)
            other = ("run", "--user", "nobody", *where, "--", "true")
            return [await asyncio.to_thread(cluster.quorate, *each) for each in (command, other)]

    ran, refused = asyncio.run(run())
    assert ran.returncode == 0, ran.stderr
    assert ran.stdout.split() == ["sharedCapEff:", "0000000000800000", "99"]
    assert "requests user:nobody, which agent" in refused.stderr


def test_operator_learns_what_a_permission_is() -> None:
    with pytest.raises(ConfigError, match="allow: 'all': expected one of unfiltered"):
        load_config(flags={"insecure": True, "allow": ("all",)})
