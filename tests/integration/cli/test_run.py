"""`quorate run` and `quorate offers` as a person uses them, on one small real cluster."""

import asyncio
import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from protocol.credentials import load_credentials
from quorate.cli.dev.demo_framework import OfferHolder
from schedulers import Framework
from schedulers.keeper import StateClient
from tests.support.clusters import SLEEPER, Cluster, is_alive, running_cluster, wait_for
from tests.support.containers import needs_root

ENDED_S_MAX = 60


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def _end_runs(cluster: Cluster) -> Iterator[None]:
    yield
    cluster.end_runs()


def test_run_gives_a_task_what_its_options_say(cluster: Cluster, shelf: Path) -> None:
    fetched = shelf / "greeting.txt"
    fetched.write_text("hello from a file\n")
    ran = cluster.quorate(
        *("run", "--name", "optioned", "--role", "shop", "--ports", "2"),
        *("--uri", f"file://{fetched}", "--env", "COLOUR=deep blue", "--shell"),
        *("--", 'cat greeting.txt; echo "$COLOUR"; echo $QUORATE_PORTS $PORT0 $PORT1'),
    )
    assert ran.returncode == 0, ran.stderr
    greeting, colour, ports = ran.stdout.splitlines()
    assert (greeting, colour) == ("hello from a file", "deep blue")
    lent, first, second = ports.split()
    assert int(second) == int(first) + 1
    assert lent == f"{first}-{second}"
    task = cluster.task("optioned-0")
    assert task is not None
    assert (task["role"], task["resources"]["ports"]) == ("shop", [[int(first), int(second)]])


@needs_root
def test_agent_fetches_nothing_that_only_root_may_read(cluster: Cluster, shelf: Path) -> None:
    """For who is root in a container is nobody outside."""
    key = shelf / "key"
    key.write_text("secret")
    key.chmod(0o600)
    for options in ((), ("--user", "root")):
        ran = cluster.quorate("run", *options, "--uri", str(key), "--", "cat", "key")
        assert (ran.returncode != 0, ran.stdout) == (True, "")
        assert f"the task's user may not read {key}" in ran.stderr


def test_run_tells_programs_how_each_instance_did(cluster: Cluster) -> None:
    ran = cluster.quorate(
        *("run", "--name", "pair", "--instances", "2", "-o", "json", "--shell"),
        *("--", "echo $QUORATE_TASK_ID; exit 4"),
    )
    assert ran.returncode == 4
    assert sorted(ran.stdout.splitlines()) == ["0| pair-0", "1| pair-1"]
    told: list[dict[str, Any]] = [json.loads(line) for line in ran.stderr.splitlines()]
    ends = {each["task"].rpartition("/")[2]: each for each in told if each["state"] == "FAILED"}
    assert sorted(ends) == ["pair-0", "pair-1"]
    assert {end["exit_code"] for end in ends.values()} == {4}


def test_detached_run_leaves_its_tasks_running(cluster: Cluster) -> None:
    ran = cluster.quorate(
        *("run", "--detach", "-o", "json", "--name", "left", "-n", "2", "--shell", "--", SLEEPER)
    )
    assert ran.returncode == 0, ran.stderr
    answer = json.loads(ran.stdout)
    framework = answer["framework"]
    assert answer["tasks"] == [f"{framework}/left-0", f"{framework}/left-1"]
    pids = [cluster.running(f"left-{number}")["pid"] for number in (0, 1)]
    (view,) = [each for each in cluster.ask("frameworks") if each["framework_id"] == framework]
    assert (view["state"], view["tasks"]) == ("left", 2)
    assert cluster.quorate("teardown", framework, "--yes").returncode == 0
    wait_for(lambda: not any(is_alive([pid]) for pid in pids), "the tasks to end")


def test_detached_run_is_gone_with_its_last_task(cluster: Cluster) -> None:
    ran = cluster.quorate("run", "--detach", "-o", "json", "--name", "brief", "--", "true")
    framework = json.loads(ran.stdout)["framework"]

    def known() -> list[str]:
        return [each["framework_id"] for each in cluster.ask("frameworks")]

    wait_for(lambda: framework not in known(), "the framework to end")
    (task,) = [each for each in cluster.ask("ps", "--all") if each["framework_id"] == framework]
    assert (task["state"], task["exit_code"]) == ("FINISHED", 0)


@pytest.mark.parametrize("unread", ["stdout", "stderr"])
def test_detached_run_leaves_though_nobody_reads_what_it_says(
    cluster: Cluster, unread: str
) -> None:
    name = f"unread-{unread}"
    run_unread(cluster, unread, "--detach", "--name", name, "--", "true")

    def known() -> list[str]:
        return [each["name"] for each in cluster.ask("frameworks")]

    wait_for(lambda: name not in known(), "the framework to end")


def test_run_gives_its_output_though_nobody_reads_its_remarks(cluster: Cluster) -> None:
    ran = run_unread(cluster, "stderr", "--shell", "--", "sleep 0.5; echo here; exit 3")
    assert (ran.returncode, ran.stdout) == (3, "here\n")


def run_unread(cluster: Cluster, unread: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a job whose one stream is a pipe that its reader has closed."""
    reader, writer = os.pipe()
    os.close(reader)
    try:
        return subprocess.run(
            [sys.executable, "-m", "quorate.cli", "run", *arguments],
            stdout=writer if unread == "stdout" else subprocess.PIPE,
            stderr=writer if unread == "stderr" else subprocess.PIPE,
            text=True,
            env=cluster.environment(),
            timeout=ENDED_S_MAX,
            check=False,
        )
    finally:
        os.close(writer)


def test_interrupted_run_kills_its_tasks(cluster: Cluster) -> None:
    run = cluster.run("broken-off", SLEEPER, "-n", "2")
    pids = [cluster.running(f"broken-off-{number}")["pid"] for number in (0, 1)]
    run.send_signal(signal.SIGINT)
    assert run.wait(ENDED_S_MAX) == 130
    assert not any(is_alive([pid]) for pid in pids)
    for number in (0, 1):
        task = cluster.task(f"broken-off-{number}")
        assert task is not None
        assert task["state"] == "KILLED"


def test_kept_run_goes_on_when_who_leads_it_is_killed_amid_launches(cluster: Cluster) -> None:
    (agent,) = cluster.ask("agents")
    half = str(agent["total"]["cpus_milli"] / 2000)
    script = "until [ -e go ]; do sleep 0.1; done; [ $QUORATE_TASK_ID != kept-2 ]"
    run = ("run", "--keep", "kept", "-n", "4", "--cpus", half, "--shell", "--", script)
    replicas = {each.pid: each for each in (cluster.start(*run), cluster.start(*run))}
    leader = wait_for(lambda: find_leader(cluster), "one to lead and one to wait")
    assert cluster.running("kept-0") and cluster.running("kept-1")
    replicas.pop(leader).kill()
    [heir] = replicas.values()

    def let_go() -> list[Path]:
        """Let what runs by now end, and return all that was launched once the run is over."""
        launched = list(cluster.embedded.directory.glob("a*/sandboxes/*/kept-*"))
        for sandbox in launched:
            (sandbox / "go").touch()
        return launched if heir.poll() is not None else []

    launched = wait_for(let_go, "the run to end")
    assert heir.returncode == 1, "as kept-2 did"
    names = sorted(each.name.partition(".")[0] for each in launched)
    assert names == ["kept-0", "kept-1", "kept-2", "kept-3"]


def find_leader(cluster: Cluster) -> int:
    """Return the pid of the replica that leads while another one waits, else 0."""
    target = cluster.embedded.target
    secrets = load_credentials(target.credentials)
    framework = Framework("looker", ",".join(target.masters), credentials=secrets)

    async def await_offer() -> dict[str, int]:
        async with StateClient(framework, "run/kept") as keeper:
            leases = (await keeper.describe()).leases
            return {each.name: int(re.findall(r" pid (\d+)", each.holder)[0]) for each in leases}

    pids = asyncio.run(await_offer())
    leader = pids.pop("leader", 0)
    return leader if any(pid != leader for pid in pids.values()) else 0


def test_offers_shows_what_a_framework_has_not_answered(cluster: Cluster) -> None:
    async def await_offer() -> list[dict[str, Any]]:
        holder = OfferHolder(cluster.embedded.target, "lookers")
        try:
            await holder.await_offer()
            return await asyncio.to_thread(cluster.ask, "offers")
        finally:
            await holder.leave()

    (offer,) = asyncio.run(await_offer())
    (agent,) = cluster.ask("agents")
    assert (offer["role"], offer["agent_id"]) == ("lookers", agent["agent_id"])
    assert offer["resources"]["cpus_milli"] == agent["total"]["cpus_milli"]
    assert cluster.ask("offers") == []


def test_options_of_the_command_are_its_own(cluster: Cluster) -> None:
    ran = cluster.quorate("run", "--", "echo", "--help", "--masters", "x", "--", "-n")
    assert (ran.returncode, ran.stdout) == (0, "--help --masters x -- -n\n")


def test_output_that_cannot_be_written_is_told(cluster: Cluster) -> None:
    with open("/dev/full", "w") as full:
        ran = subprocess.run(
            [sys.executable, "-m", "quorate.cli", "run", "--", "echo", "lost"],
            stdout=full,
            stderr=subprocess.PIPE,
            text=True,
            env=cluster.environment(),
            timeout=60,
            check=False,
        )
    assert ran.returncode == 1
    assert "the output could not be written: [Errno 28]" in ran.stderr
