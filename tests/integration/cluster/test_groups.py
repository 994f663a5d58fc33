"""Groups of real tasks: they begin together, share a directory, and end together."""

import asyncio
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from protocol.messages.values import TaskDescription, TaskReason, TaskState, TaskStatus
from schedulers.groups import make_group
from tests.support.clusters import SLEEPER, Cluster, is_alive, running_cluster, wait_for
from tests.support.one_shot_scheduler import launched, shell


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


def ends_of(cluster: Cluster, tasks: list[TaskDescription]) -> dict[str, TaskStatus]:
    """Run tasks to their ends."""

    async def run() -> dict[str, TaskStatus]:
        async with launched(cluster, "group", tasks) as (scheduler, _):
            return dict(await scheduler.all_ended())

    return asyncio.run(run())


def test_failing_task_fails_its_group_and_what_they_shared_is_gone(cluster: Cluster) -> None:
    writer = shell("writer", f"echo hello > group/file; {SLEEPER}")
    reader = shell("reader", "until read word < group/file; do sleep 0.05; done 2>&-; exit 3")
    ends = ends_of(cluster, make_group("pair", [writer, reader]))
    failed, killed = ends["reader"], ends["writer"]
    assert (failed.state, failed.exit_code) == (TaskState.FAILED, 3)
    assert (killed.state, killed.reason) == (TaskState.KILLED, TaskReason.GROUP_ENDED)
    assert "task reader of its group has ended: exited with code 3" in killed.message
    wait_for(lambda: not os.listdir(groups_of(cluster)), "their directory to be deleted")


def test_leading_task_ends_its_group_and_expendable_ones_do_not(cluster: Cluster) -> None:
    tasks = [shell("main", "sleep 0.5"), shell("extra", "exit 1"), shell("side", SLEEPER)]
    ends = ends_of(cluster, make_group("led", tasks, expendable=["extra"], leading=["main"]))
    assert {name: status.state for name, status in ends.items()} == {
        "main": TaskState.FINISHED,
        "extra": TaskState.FAILED,
        "side": TaskState.KILLED,
    }
    assert "task main of its group has finished" in ends["side"].message


def test_nothing_of_a_group_runs_when_one_cannot_begin(cluster: Cluster) -> None:
    lost = shell("lost", "true")
    bad = TaskDescription(
        "lost", command=lost.command, resources=lost.resources, user="nobody-here"
    )
    ends = ends_of(cluster, make_group("broken", [shell("good", SLEEPER), bad]))
    assert (ends["lost"].state, ends["lost"].reason) == (TaskState.FAILED, TaskReason.LAUNCH_FAILED)
    assert (ends["good"].state, ends["good"].pid) == (TaskState.KILLED, 0)


def test_kill_of_one_kills_all_also_after_a_restart_of_the_agent(cluster: Cluster) -> None:
    async def run() -> dict[str, TaskStatus]:
        tasks = make_group("three", [shell(f"t{number}", SLEEPER) for number in range(3)])
        async with launched(cluster, "group", tasks) as (scheduler, driver):
            newest = await scheduler.until(
                lambda newest: [each.state for each in newest.values()] == [TaskState.RUNNING] * 3
            )
            pids = [status.pid for status in newest.values()]
            agent = cluster.embedded.agents[0]
            agent.kill()
            agent.start()
            driver.kill(["t1"])
            ends = await scheduler.all_ended()
            assert not any(is_alive([pid]) for pid in pids)
            return dict(ends)

    ends = asyncio.run(run())
    assert {status.reason for status in ends.values()} == {TaskReason.KILLED_BY_FRAMEWORK}


def test_operator_reaches_each_task_of_a_group_that_a_file_describes(
    cluster: Cluster, tmp_path: Path
) -> None:
    path = tmp_path / "web.toml"
    path.write_text(
        """
        [page]
        command = "echo written; echo hello > group/page; while :; do sleep 0.05; done"
        [reader]
        command = "for each in group/page go; do until cat $each; do sleep 0.1; done; done 2>&-"
        leading = true
        """
    )
    run = cluster.start("run", "--group", str(path))
    for name in ("page", "reader"):
        cluster.running(f"web-0.{name}")
    wait_for(lambda: cluster.quorate("logs", "web-0.reader").stdout == "hello\n", "the page")
    seen = cluster.quorate("exec", "web-0.page", "--", "cat", "group/page")
    assert seen.stdout == "hello\n", seen.stderr
    assert cluster.quorate("exec", "web-0.reader", "--", "touch", "go").returncode == 0
    told, _ = run.communicate(timeout=60)
    assert run.returncode == 0, "a task that is ended with its group does not fail it"
    assert {"page| written", "reader| hello"} <= set(told.splitlines())


def groups_of(cluster: Cluster) -> Path:
    return next(cluster.embedded.directory.rglob("groups"))
