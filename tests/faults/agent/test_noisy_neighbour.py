"""Tasks that take all they can get: who is beside them goes on, and shortages hit them first."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.cgroups.mounts import OURS, parse_mounts
from protocol.messages.values import TaskDescription, TaskState
from protocol.resources import parse_resources
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import LAUNCHER
from tests.faults.harness.cluster import identify_processes, play, staged, until
from tests.faults.programs.batch_scheduler import Crowd, driving, introduce, run_canary
from tests.support.containers import (
    PYTHON,
    find_processes,
    held_capabilities,
    needs_root,
    read_oom_score,
)

pytestmark = needs_root

SPIN = "import threading\ndef spin():\n while True: pass\n"
# Each says when it takes what it can get.
HOGS = {
    "threads": f'{PYTHON} -c "{SPIN}for _ in range(50): threading.Thread(target=spin).start()"',
    "forks": "while :; do (sleep 1000 &) ; done",
    "memory": "while :; do head -c 1000000000 /dev/zero | tail; done",
    "disk": "while :; do dd if=/dev/zero of=big bs=1M count=16 conv=fsync; done",
    "output": "cat /dev/zero",
}
HOG = parse_resources("cpus:0.5;mem:64MiB")
USUAL_SHARES = 1024  # those of one process that is in no group


class Hogs(Crowd):
    """Tasks that may use each processor, and more than is set aside."""

    def describe(self, task: str, script: str) -> TaskDescription:
        command = ("/bin/sh", "-c", f"echo begun > begun; {script}")
        limits = parse_resources("cpus:2;mem:64MiB")
        return TaskDescription(task_id=task, command=command, resources=HOG, limits=limits)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedCluster]:
    with staged(tmp_path_factory.mktemp("hogs"), masters=1, agents=1) as started:
        yield started


def test_who_is_beside_tasks_that_burn_everything_works_on(cluster: EmbeddedCluster) -> None:
    async def scene() -> None:
        neighbours, hogs = Crowd(), Hogs()
        async with driving(introduce(cluster, "neighbours"), neighbours) as beside:
            neighbours.submit(beside, {"neighbour": "exec sleep 1000"})
            before = identify_processes(await neighbours.pids(["neighbour"]))
            agent = identify_processes([cluster.agents[0].pid])
            async with driving(introduce(cluster, "hogs"), hogs) as driver:
                hogs.submit(driver, HOGS)
                await hogs.pids(list(HOGS))
                sandboxes = cluster.directory / "a1" / "sandboxes"
                await until(
                    lambda: len(list(sandboxes.glob("*/*/begun"))) == len(HOGS), "all have begun"
                )
                await run_canary(cluster)  # launched, run and told beside them
                driver.kill(list(HOGS))
                await until(lambda: hogs.over.keys() == HOGS.keys(), "they end when they are told")
            states = {task: hogs.ends(task)[0].state for task in HOGS}
            assert set(states.values()) <= {TaskState.KILLED, TaskState.FAILED}, states
            assert identify_processes([neighbours.pid("neighbour")]) == before
            assert identify_processes([cluster.agents[0].pid]) == agent
            assert neighbours.over == {}

    play(scene())


def test_tasks_together_weigh_no_more_than_the_agent(cluster: EmbeddedCluster) -> None:
    """This is why it answers them: of each processor at least half is its own when it needs it."""
    mounts = parse_mounts(Path("/proc/self/mountinfo").read_text())
    if "cpu" not in mounts.v1:
        pytest.skip("no cpu cgroup of version 1 is mounted")
    shares = Path(mounts.v1["cpu"], OURS, "cpu.shares").read_text()
    assert int(shares) <= USUAL_SHARES
    groups = Path(f"/proc/{cluster.agents[0].pid}/cgroup").read_text().splitlines()
    assert [line for line in groups if f"/{OURS}" in line] == []


@pytest.mark.skipif(
    "SYS_RESOURCE" not in held_capabilities(), reason="scores are lowered with CAP_SYS_RESOURCE"
)
def test_memory_that_is_short_costs_tasks_before_who_looks_after_them(
    cluster: EmbeddedCluster,
) -> None:
    """The kernel ends whoever has the highest score first."""

    async def scene() -> None:
        crowd = Crowd()
        async with driving(introduce(cluster, "scores"), crowd) as driver:
            crowd.submit(driver, {"task": "exec sleep 1000"})
            [task] = await crowd.pids(["task"])
            work_dir = str(cluster.directory / "a1")
            keepers = [
                int(line.split()[0])
                for line in find_processes(work_dir)
                if LAUNCHER.decode() in line and "exec sleep" not in line
            ]
            assert keepers
            for keeper in (cluster.agents[0].pid, *keepers):
                assert read_oom_score(keeper) < 0 <= read_oom_score(task)

    play(scene())
