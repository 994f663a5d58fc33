"""Disks that fill up: masters stand aside until there is room, agents live on their reserve."""

import asyncio
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.messages.values import TaskState
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import Child, stop_all
from tests.faults.harness.cluster import (
    find_leader,
    identify_processes,
    play,
    staged,
    until,
    until_whole,
)
from tests.faults.harness.disks import fill, small_disk
from tests.faults.programs.batch_scheduler import Crowd, Stream, driving, introduce, run_canary
from tests.support.clusters import wait_for
from tests.support.standalone_log import LoneLog

LEADER_TRIES_MAX = 12
ASIDE = "the disk is full; this member is suspended"
RETURNED = "the disk has free space; this member resumes"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedCluster]:
    directory = tmp_path_factory.mktemp("disks")
    with (
        small_disk(directory / "m1", 24),
        small_disk(directory / "a1", 24),
        staged(directory, masters=3, agents=2) as started,
    ):
        yield started


@pytest.mark.long
def test_follower_with_a_full_disk_stands_aside_alone(
    cluster: EmbeddedCluster, tmp_path: Path
) -> None:
    async def scene() -> None:
        while await find_leader(cluster) == 0:
            await move_leadership(cluster)
        await fill_under_load(cluster, Stream(cluster, "follower"))

    play(scene())


def test_leader_with_a_full_disk_acknowledges_nothing_it_loses(
    cluster: EmbeddedCluster, tmp_path: Path
) -> None:
    async def scene() -> None:
        for _ in range(LEADER_TRIES_MAX):
            if await find_leader(cluster) == 0:
                break
            await move_leadership(cluster)
        else:
            pytest.fail("the master with the small disk never led")
        await fill_under_load(cluster, Stream(cluster, "leader"))

    play(scene())


def test_agent_with_a_full_disk_keeps_its_tasks_and_ends_what_it_cannot_begin(
    cluster: EmbeddedCluster,
) -> None:
    async def scene() -> None:
        crowd, agent = Crowd(), cluster.agents[0]
        async with driving(introduce(cluster, "full"), crowd) as driver:
            tasks = {f"full-{number}": "exec sleep 1000" for number in range(80)}
            crowd.submit(driver, tasks)
            pids = await crowd.pids(list(tasks))
            before = identify_processes([agent.pid, *pids])
            filler = cluster.directory / "a1" / "filler"
            fill(filler)
            late = {f"late-{number}": f"exit 0 {'#' * 20_000}" for number in range(40)}
            crowd.submit(driver, late)
            await until(lambda: late.keys() <= crowd.over.keys(), "all end")
            assert identify_processes([agent.pid, *pids]) == before
            filler.unlink()
            assert crowd.over.keys() & tasks.keys() == set()
            for task in crowd.over:
                assert len(crowd.ends(task)) == 1
            states = [crowd.ends(task)[0].state.name for task in crowd.over]
            print("tasks launched onto the full disk:", {s: states.count(s) for s in states})
            assert TaskState.FINISHED.name in states
        await run_canary(cluster)

    play(scene())


@pytest.mark.long
def test_operators_are_told_whose_disk_is_full(tmp_path: Path) -> None:
    log = LoneLog(3, tmp_path / "log")
    full = log.addresses[0]
    with small_disk(log.data_dir(full), 12) as disk:
        try:
            for member in log.members:
                member.start()
            log.settle()
            fill(disk / "filler")
            log.do("state", "put", "s", "k", "v" * 60_000)
            wait_for(lambda: ASIDE in log.members[0].tail(4000), "the full disk is noticed")
            log.settle()
            for command in (("log", "status"), ("masters",)):
                ran = log.quorate(*command)
                (row,) = [line for line in ran.stdout.splitlines() if line.startswith(full)]
                assert row.split()[1] == "suspended"
                assert f"{full}: its disk is full; it is suspended until space" in ran.stderr
                assert ran.returncode == 0  # the others are enough
            (view,) = [each for each in log.ask("log", "status") if each["address"] == full]
            assert view["last"] > 0
            assert view["used_bytes"] > 0
        finally:
            stop_all(log.members)


async def fill_under_load(cluster: EmbeddedCluster, stream: Stream) -> None:
    """Fill the first master's disk under launches, make room again, and count the launches."""
    master, directory = cluster.masters[0], cluster.directory / "m1"
    async with driving(introduce(cluster, "stream"), stream):
        await stream.next_accept(time.monotonic())
        told = master.tail(4000).count(ASIDE)
        filled_s = time.monotonic()
        await asyncio.to_thread(fill, directory / "filler")
        await until(lambda: master.tail(4000).count(ASIDE) > told, "the full disk is noticed")
        aside_s = time.monotonic()
        await stream.next_accept(aside_s)
        check_aside(master, directory)
        returned = master.tail(4000).count(RETURNED)
        (directory / "filler").unlink()
        await until(lambda: master.tail(4000).count(RETURNED) > returned, "the master is back")
        await until_whole(cluster)
        await stream.next_accept(time.monotonic())
        await stream.dry_up()
    stream.check_ledger()
    print(f"full disk noticed after {aside_s - filled_s:.2f} s: {master.log.name}")


async def move_leadership(cluster: EmbeddedCluster) -> None:
    leader = cluster.masters[await find_leader(cluster)]
    leader.kill()
    leader.start()
    await until_whole(cluster)


def check_aside(child: Child, directory: Path) -> None:
    """See that a process lives on and said in one line why it takes no part."""
    assert child.is_running
    line = next(line for line in reversed(child.tail(4000).splitlines()) if ASIDE in line)
    print(line)
    assert str(directory) in line
    assert "bytes free" in line
    assert "Traceback" not in child.tail(4000)
