"""Agents, launchers and supervisors that are killed at every step of a task's life.

Whenever that is: one process at most runs the command, the framework hears of one end, and nothing
is left.
"""

import asyncio
import os
import signal
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

import pytest

from agent.containerizer import runtime_dir
from agent.containerizer.linux.processes import kill_all, read_stat
from agent.paths import Paths
from protocol.messages.values import TaskReason, TaskState
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import Child
from schedulers import Driver
from tests.faults.harness.cluster import RESOURCES, play, staged, until
from tests.faults.harness.crash_points import AGENT, LAUNCHER
from tests.faults.harness.gates import Gates
from tests.faults.programs.batch_scheduler import Crowd, driving, introduce
from tests.support.containers import find_groups, find_processes

# Steps at which the test kills the supervisor itself.
SUPERVISOR = ("command ended", "end recorded")
ENDING = {"end heard", "end durable", "end acknowledged", "container removed", *SUPERVISOR}
NEVER_RUN = "start recorded"  # who would be the command dies
UNSEEN = {
    NEVER_RUN,
    "command begun",
    "start told",
    "command ended",
}  # whoever would know how it ended is dead


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EmbeddedCluster]:
    with staged(tmp_path_factory.mktemp("steps"), masters=1, agents=0) as started:
        usual = started._agent(0, RESOURCES)
        words = [str(started.directory / "due"), *usual._command[4:]]
        started.agents.append(
            Child(usual.name, "tests.faults.harness.crash_points", words, usual.log)
        )
        started.agents[0].start()
        asyncio.run(started.settle())
        yield started


class Victim:
    """A task whose agent dies at a step."""

    def __init__(self, cluster: EmbeddedCluster, crowd: Crowd, step: str) -> None:
        self.name = step.replace(" ", "-")
        self._step = step
        self._cluster, self._crowd = cluster, crowd
        self._gates = Gates(cluster.directory)
        self._due = cluster.directory / "due"
        self._agent = 0
        self._number = (*AGENT, *LAUNCHER, *SUPERVISOR).index(step)

    async def live(self, driver: Driver) -> None:
        """Have it launched and ended; on the way its agent dies, and another takes its place."""
        if self._step not in ENDING:
            self._arm()
        self._crowd.submit(driver, {self.name: self._gates.script(self._number, 3)})
        if self._step not in ENDING:
            await self._see_death()
        if self._step != NEVER_RUN:
            await self._crowd.pids([self.name])
            # Its shell starts a program first; a second shell would stay.
            await until(lambda: len(self.processes()) == 1, "one process runs it")
            if self._step in SUPERVISOR:
                await self._kill_at_end()
            else:
                if self._step in ENDING:
                    self._arm()
                self._gates.open(self._number)
        if self._step in ENDING:
            await self._see_death()
        await until(lambda: bool(self._crowd.ends(self.name)), "its end is told")

    def processes(self) -> Sequence[str]:
        """Return what runs in its sandboxes."""
        sandboxes = f"{self._cluster.directory}/a1/sandboxes/"
        return [line for line in find_processes(sandboxes) if f"/{self.name}." in line]

    async def _kill_at_end(self) -> None:
        """Have the command end, and kill supervisor and agent before, or after, the end is on
        record.

        Whoever would do what comes next is stopped until then.
        """
        self._agent = self._find_agent()
        directory = self._find_container()
        record = runtime_dir.read_pid(directory)
        assert record is not None
        is_early = self._step == "command ended"
        os.kill(record.supervisor if is_early else self._agent, signal.SIGSTOP)
        self._gates.open(self._number)
        if is_early:
            await until(lambda: read_stat(record.pid)[0] == "Z", "the command ends")
        else:
            await until(
                lambda: runtime_dir.read_exit(directory) is not None, "the end is on record"
            )
        kill_all([self._agent, record.supervisor])

    def _find_container(self) -> str:
        """Return the runtime directory of its container."""
        directories = map(str, Path(self._cluster.directory, "a1/containers").iterdir())
        mark = f"/{self.name}."
        return next(each for each in directories if mark in runtime_dir.read_spec(each).sandbox)

    def _arm(self) -> None:
        self._agent = self._find_agent()
        others = str(self._agent) if self._step in LAUNCHER else ""
        self._due.with_suffix(".new").write_text(f"{self._step}:{others}")
        os.rename(self._due.with_suffix(".new"), self._due)

    async def _see_death(self) -> None:
        await until(
            lambda: not self._due.exists() and self._find_agent() not in (0, self._agent),
            f"the agent dies at: {self._step}, and another one begins",
        )

    def _find_agent(self) -> int:
        """Return the pid of the newest agent; 0 while that writes it."""
        return int(Paths(str(self._cluster.directory / "a1")).lock.read_text() or 0)


@pytest.mark.parametrize(
    "of", [AGENT, LAUNCHER, SUPERVISOR], ids=["agent", "launcher", "supervisor"]
)
def test_a_task_runs_and_ends_once_wherever_who_runs_it_dies(
    cluster: EmbeddedCluster, of: Collection[str]
) -> None:
    async def scene() -> None:
        crowd = Crowd()
        async with driving(introduce(cluster, "steps"), crowd) as driver:
            for step in of:
                victim = Victim(cluster, crowd, step)
                await victim.live(driver)
                (end,) = crowd.ends(victim.name)
                if step in UNSEEN:
                    assert end.reason == TaskReason.SUPERVISOR_LOST
                else:
                    assert (end.state, end.exit_code) == (TaskState.FAILED, 3), end
                assert victim.processes() == []
            await until(lambda: not containers_of(cluster), "no container is left")
        assert [len(crowd.ends(task)) for task in crowd.updates] == [1] * len(of)

    play(scene())


def containers_of(cluster: EmbeddedCluster) -> list[str]:
    work_dir = cluster.directory / "a1"
    names = [path.name for path in Path(work_dir, "containers").iterdir()]
    return names + [path for path in find_groups(work_dir) if path.rpartition("/")[2].isdecimal()]
