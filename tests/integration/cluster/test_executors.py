"""The executor of docs/frameworks/writing.md, run by a real agent."""

import asyncio
import io
import re
import shutil
import sys
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

import capnp
import pytest
import structlog

import protocol
import quorate
import schedulers
from protocol.messages.values import (
    Execution,
    TaskDescription,
    TaskReason,
    TaskState,
    TaskStatus,
    Uri,
    Variable,
)
from protocol.resources import parse_resources
from tests.support.clusters import Cluster, is_alive, running_cluster
from tests.support.one_shot_scheduler import launched

DOCUMENT = Path(__file__).parents[3] / "docs" / "frameworks" / "writing.md"
NEED = parse_resources("cpus:0.1;mem:64MiB")
WAITING = "wait"
DEAF = """
import asyncio
from schedulers.executor import Executor, serve
class Deaf(Executor):
    async def run(self, task):
        while True:
            try:
                await asyncio.sleep(3600)
            except asyncio.CancelledError:
                pass
serve(Deaf())
"""


@pytest.fixture(scope="module")
def program() -> str:
    blocks = re.findall(r"```python\n(.*?)```", DOCUMENT.read_text(), re.DOTALL)
    [block] = [block for block in blocks if "class WordCounter" in block]
    return str(block)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def executor(program: str, shelf: Path) -> TaskDescription:
    """The program as a task that brings along all that it imports: a container has a /tmp of its
    own, where a checkout may be.
    """
    kit = shelf / "kit.tar"
    with tarfile.open(kit, "w") as archive:
        for package in (quorate, protocol, schedulers, capnp, structlog):
            folder = Path(str(package.__file__)).parent
            archive.add(folder, folder.name, filter=without_caches)
        for name, text in (("counter.py", program), ("deaf.py", DEAF)):
            member = tarfile.TarInfo(name)
            member.size = len(text.encode())
            archive.addfile(member, io.BytesIO(text.encode()))
    return TaskDescription(
        "counter",
        command=(find_python(), "counter.py"),
        environment=(Variable("PYTHONPATH", "."),),
        uris=(Uri(str(kit), extract=True),),
        resources=NEED,
        execution=Execution(is_executor=True),
    )


def find_python() -> str:
    """Return an interpreter of our version that a task may run, if there is one."""
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    return shutil.which(version, path="/usr/bin:/usr/local/bin") or sys.executable


def without_caches(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    return None if "__pycache__" in member.name else member


def text(task_id: str, content: str) -> TaskDescription:
    execution = Execution(executor="counter", data=content.encode())
    return TaskDescription(task_id, resources=NEED, execution=execution)


def ends(newest: Mapping[str, TaskStatus]) -> dict[str, tuple[TaskState, str]]:
    return {name: (status.state, status.message) for name, status in newest.items()}


def test_executor_is_a_short_program(program: str) -> None:
    assert len(program.splitlines()) < 50


def test_executor_runs_tasks_and_outlives_its_agent(
    cluster: Cluster, executor: TaskDescription
) -> None:
    tasks = [
        executor,
        text("three", "one two three"),
        text("none", ""),
        text("killed", WAITING),
        text("left", WAITING),
    ]

    async def run() -> None:
        async with launched(cluster, "words", tasks) as (scheduler, driver):
            newest = await scheduler.until(
                lambda now: "left" in now and now["left"].message == "counting"
            )
            pid = newest["counter"].pid
            assert newest["left"].pid == pid
            agent = cluster.embedded.agents[0]
            agent.kill()
            agent.start()
            driver.kill(["killed"])
            await scheduler.until(lambda now: now["killed"].state is TaskState.KILLED)
            said = await asyncio.to_thread(cluster.quorate, "logs", "left")
            assert said.stdout == "ready to count\n"
            driver.tell("counter", b"hello")
            await scheduler.until(lambda now: scheduler.notes == [b"received hello"])
            assert scheduler.newest["left"].state is TaskState.RUNNING
            assert is_alive([pid])
            driver.kill(["counter"])
            last = await scheduler.all_ended()
            assert ends(last)["three"] == (TaskState.FINISHED, "3 words")
            assert ends(last)["none"] == (
                TaskState.FAILED,
                "ValueError: the text is empty",
            )
            assert last["left"].state is TaskState.KILLED
            assert last["left"].reason is TaskReason.KILLED_BY_FRAMEWORK
            assert last["counter"].exit_code == 0
            assert not is_alive([pid])

    asyncio.run(run())


def test_executor_that_keeps_a_killed_task_is_ended_with_all(
    cluster: Cluster, executor: TaskDescription
) -> None:
    deaf = replace(executor, command=(executor.command[0], "deaf.py"))

    async def run() -> None:
        tasks = [deaf, text("kept", ""), text("other", "")]
        async with launched(cluster, "deaf", tasks) as (scheduler, driver):
            await scheduler.until(
                lambda now: [each.state for each in now.values()] == [TaskState.RUNNING] * 3
            )
            driver.kill(["kept"], grace_s=0.1)
            last = await scheduler.all_ended()
            assert {name: status.reason for name, status in last.items()} == {
                "counter": TaskReason.EXECUTOR_SILENT,
                "kept": TaskReason.KILLED_BY_FRAMEWORK,
                "other": TaskReason.EXECUTOR_SILENT,
            }

    asyncio.run(run())
