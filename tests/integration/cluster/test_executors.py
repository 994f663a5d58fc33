"""The executor of docs/frameworks/writing.md, run by a real agent."""

import asyncio
import io
import re
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from protocol.messages.values import (
    Container,
    Execution,
    Label,
    TaskDescription,
    TaskReason,
    TaskState,
    TaskStatus,
    Uri,
)
from protocol.resources import EMPTY, parse_resources
from tests.support.clusters import Cluster, is_alive, running_cluster
from tests.support.one_shot_scheduler import launched, shell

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
BURST = """
from quorate import Executor, Label, TaskResult, serve
class Burst(Executor):
    async def run(self, task):
        for number in range(100):
            self.link.progress(task, data=b"%d" % number, labels=[Label("step", str(number))])
        await self.link.drain(task)
        return TaskResult("done", data=bytes(384 << 10))
serve(Burst())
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
    """The programs as an executor that uses the agent's Python and a shared archive."""
    kit = shelf / "kit.tar"
    with tarfile.open(kit, "w") as archive:
        for name, text in (("counter.py", program), ("deaf.py", DEAF), ("burst.py", BURST)):
            member = tarfile.TarInfo(name)
            member.size = len(text.encode())
            archive.addfile(member, io.BytesIO(text.encode()))
    return TaskDescription(
        "counter",
        command=("$QUORATE_PYTHON", "counter.py"),
        uris=(Uri(str(kit), extract=True, is_shared=True),),
        resources=parse_resources("cpus:1"),
        container=Container(has_runtime=True),
        execution=Execution(is_executor=True),
    )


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


def test_executor_that_ignores_a_kill_is_killed_only_with_its_last_task(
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
            await scheduler.until(lambda now: now["kept"].state is TaskState.KILLING)
            await asyncio.sleep(0.8)  # The task is overdue after 0.6 s.
            assert scheduler.newest["counter"].state is TaskState.RUNNING
            driver.kill(["other"], grace_s=0.1)
            last = await scheduler.all_ended()
            assert {name: status.reason for name, status in last.items()} == {
                "counter": TaskReason.EXECUTOR_SILENT,
                "kept": TaskReason.KILLED_BY_FRAMEWORK,
                "other": TaskReason.KILLED_BY_FRAMEWORK,
            }

    asyncio.run(run())


def test_burst_of_statuses_arrives_complete_and_in_order(cluster, executor):
    burst = replace(executor, command=(executor.command[0], "burst.py"), resources=EMPTY)
    task = replace(text("task", ""), resources=parse_resources("cpus:1"))

    async def run():
        async with launched(cluster, "burst", [burst, task]) as (scheduler, _):
            await scheduler.until(lambda now: "task" in now and now["task"].message == "done")
            return [each for each in scheduler.told if each.task_id == "task"]

    _, *steps, last = asyncio.run(run())
    assert [each.data for each in steps] == [b"%d" % number for number in range(100)]
    assert steps[7].labels == (Label("step", "7"),)
    assert (last.state, len(last.data), last.labels) == (TaskState.FINISHED, 384 << 10, ())


def test_tasks_share_one_read_only_copy_of_an_archive(cluster, executor):
    script = "! (echo >> counter.py) && touch own && exit $(($(stat -Lc %i counter.py) % 250 + 1))"
    needs = parse_resources("mem:32MiB")
    tasks = [replace(shell(name, script), uris=executor.uris, resources=needs) for name in "ab"]

    async def run():
        async with launched(cluster, "sharing", tasks) as (scheduler, _):
            return await scheduler.all_ended()

    last = asyncio.run(run())
    [file] = cluster.embedded.directory.glob("*/archives/trees/*/counter.py")
    assert [each.exit_code for each in last.values()] == [file.stat().st_ino % 250 + 1] * 2
