"""A full disk costs the task that filled it; who else fills it ends the agent, not its tasks."""

import asyncio
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.messages.values import TaskReason, TaskState
from tests.faults.harness.disks import fill, small_disk
from tests.support.scripted_master import cluster, until

DISK_BYTES = 64 << 20


@pytest.fixture
def work_dir(tmp_path: Path) -> Iterator[Path]:
    with small_disk(tmp_path / "work", 8) as directory:
        yield directory


def test_full_disk_ends_the_agent_and_not_its_tasks(work_dir: Path) -> None:
    async def scene() -> None:
        async with cluster(work_dir) as (master, agent):
            await master.registration()
            master.launch(1, "t1", "exec sleep 100")
            running = await master.status(1, TaskState.RUNNING)
            filler = work_dir / "filler"
            fill(filler)
            master.launch(2, "t2", "x" * 900_000)  # more than is kept for the checkpoint
            code, errors = await agent.wait()
            assert code == 1
            last = errors.splitlines()[-1]
            assert last.startswith("quorate agent: ")
            assert str(work_dir) in last
            assert "bytes free" in last
            os.kill(running.pid, 0)
            filler.unlink()
            await agent.start()
            told = await master.registration()
            assert told.tasks[0].pid == running.pid
            master.kill(1, "t1")
            await master.status(1, TaskState.KILLED)

    asyncio.run(scene())


def test_task_that_fills_the_disk_ends_and_not_the_agent(tmp_path: Path) -> None:
    async def scene(work_dir: Path) -> None:
        async with cluster(work_dir) as (master, agent):
            await master.registration()
            master.launch(1, "neighbour", "exec sleep 100")
            running = await master.status(1, TaskState.RUNNING)
            master.launch(2, "hog", "dd if=/dev/zero of=big bs=1M; exec sleep 100")
            hog = await master.end(2)
            assert (hog.state, hog.reason) == (TaskState.FAILED, TaskReason.DISK_LIMIT)
            assert "the agent's disk was full, and this task used the most: " in hog.message
            await until(lambda: shutil.disk_usage(work_dir).free > DISK_BYTES // 2)
            master.launch(3, "next", "head -c 1000000 /dev/zero > file")
            assert (await master.end(3)).state is TaskState.FINISHED
            assert agent.process is not None
            assert agent.process.returncode is None
            os.kill(running.pid, 0)

    with small_disk(tmp_path / "work", DISK_BYTES >> 20) as work_dir:
        asyncio.run(scene(work_dir))
