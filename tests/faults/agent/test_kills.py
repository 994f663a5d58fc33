"""Tasks that will not end: whatever they do, kills hold, also where an earlier one hangs."""

import asyncio
from collections.abc import Iterator

import pytest

from protocol.messages.values import TaskDescription, TaskReason, TaskState, TaskStatus
from schedulers.groups import make_group
from tests.faults.harness.cluster import until
from tests.support.clusters import Cluster, running_cluster
from tests.support.containers import find_processes, python
from tests.support.one_shot_scheduler import launched, shell
from tests.support.unkillable_task import FUGITIVE


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


def fugitive(task_id: str) -> TaskDescription:
    plain = shell(task_id, "")
    return TaskDescription(task_id, command=python(FUGITIVE), resources=plain.resources)


def inside(cluster: Cluster) -> list[str]:
    """Return the processes of all tasks."""
    work_dir = str(cluster.embedded.directory / "a1")
    return [line for line in find_processes(work_dir) if "FUGITIVE" in line or "fled" in line]


def ready(cluster: Cluster) -> int:
    """Return how many tasks have done all their mischief."""
    sandboxes = cluster.embedded.directory / "a1" / "sandboxes"
    return sum(b"ready" in path.read_bytes() for path in sandboxes.rglob("stdout"))


def test_whole_trees_are_gone_when_the_end_is_told(cluster: Cluster) -> None:
    async def run() -> dict[str, TaskStatus]:
        tasks = make_group("fugitives", [fugitive("t1"), fugitive("t2")])
        async with launched(cluster, "fugitives", tasks) as (scheduler, driver):
            await until(lambda: ready(cluster) == 2, "all to have fled")
            assert len(inside(cluster)) >= 8
            driver.kill(["t1"], grace_s=0.2)
            ends = await scheduler.all_ended()
            assert inside(cluster) == []
            return dict(ends)

    ends = asyncio.run(run())
    assert {each.state for each in ends.values()} == {TaskState.KILLED}
    assert {each.reason for each in ends.values()} == {TaskReason.KILLED_BY_FRAMEWORK}


def test_kill_that_hangs_holds_up_neither_a_stricter_one_nor_others(cluster: Cluster) -> None:
    async def run() -> None:
        deaf = "trap '' TERM; while :; do sleep 0.1; done"
        async with launched(cluster, "deaf", [shell("t1", deaf), shell("t2", deaf)]) as (
            scheduler,
            driver,
        ):
            await scheduler.until(lambda now: len(now) == 2)
            driver.kill(["t1", "t2"], grace_s=600)
            await scheduler.until(
                lambda now: {each.state for each in now.values()} == {TaskState.KILLING}
            )
            driver.kill(["t2"], grace_s=0.1)
            await scheduler.until(lambda now: now["t2"].state is TaskState.KILLED)
            assert scheduler.newest["t1"].state is TaskState.KILLING
            driver.kill(["t1"], grace_s=0.1)
            assert (await scheduler.all_ended())["t1"].signal == 9

    asyncio.run(run())
