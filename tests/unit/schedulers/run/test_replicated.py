"""Kept runs: replicas against a fake master that keeps real spaces."""

import asyncio
import os
import signal
from collections.abc import Awaitable, Callable
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from protocol.messages.framework import (
    Accept,
    Acknowledge,
    FrameworkFailed,
    KillTasksCall,
    LaunchTask,
    Reconcile,
    Subscribe,
    Teardown,
)
from protocol.messages.values import TaskState
from rlog.kv.messages import RemoveSpace
from schedulers import Framework
from schedulers.run.errors import JobError
from schedulers.run.job import Job, JobOptions, make_job, make_member
from schedulers.run.progress import ProgressPrinter
from schedulers.run.runner import RunOptions, run_durable_job
from tests.unit.schedulers.fake_master import FakeMaster

SPACE = "run/nightly"


class House:
    """A master, and replicas of one run."""

    def __init__(self) -> None:
        self.master = FakeMaster()

    def start(self, instances: int = 1, command: str = "true") -> asyncio.Task[int]:
        """Begin a replica; without a command it takes up what there is."""
        job = make_job(JobOptions((command,), name="t", instances=instances)) if command else None
        return self.play(job)

    def play(self, job: Job | None) -> asyncio.Task[int]:
        """Begin a replica of this job."""
        framework = Framework("t", masters=self.master.address)
        running = run_durable_job(
            "nightly", job, framework, ProgressPrinter(is_json=False), RunOptions()
        )
        return asyncio.get_running_loop().create_task(running)

    async def launch(self, count: int = 1, cpus: str = "1") -> list[str]:
        """Offer something, and return what the so-manieth accept launches."""
        self.master.offer(f"cpus:{cpus};mem:1GiB")
        accept = await self.master.hear(Accept, count)
        launches = (each for each in accept.operations if isinstance(each, LaunchTask))
        return [each.description.task_id for each in launches]

    async def wait_for_heir(self) -> None:
        """Return once a replica waits beside the one that leads."""
        spaces = self.master.spaces.spaces.by_name
        await self.master.until(
            lambda: any(lease.startswith("replica/") for lease in spaces[SPACE].leases)
        )

    @property
    def is_tidy(self) -> bool:
        """Whether nothing is kept of any run."""
        return not self.master.spaces.spaces.by_name


def play(act: Callable[[House], Awaitable[None]]) -> None:
    async def main() -> None:
        house = House()
        await house.master.start()
        try:
            async with asyncio.timeout(30):
                await act(house)
        finally:
            await house.master.stop()

    with capture_logs():
        asyncio.run(main())


def test_next_replica_adopts_what_runs_and_launches_only_what_was_not() -> None:
    async def act(house: House) -> None:
        first = house.start(instances=3)
        await house.master.hear(Subscribe)
        assert await house.launch(cpus="0.2") == ["t-0", "t-1"]
        house.master.update("t-0", TaskState.FAILED, 1, exit_code=3)
        await house.master.hear(Acknowledge)
        del house.master.known["t-0"]  # acknowledged, and forgotten by and by
        first.cancel()
        await asyncio.wait([first])
        second = house.start(command="")
        one, two = [await house.master.hear(Subscribe, count) for count in (1, 2)]
        assert (two.token, two.framework_id, two.epoch > one.epoch) == (one.token, "fw-1", True)
        assert (await house.master.hear(Reconcile)).tasks == ("t-1", "t-2")
        assert await house.launch(2) == ["t-2"]
        house.master.update("t-1", TaskState.FINISHED, 1)
        house.master.update("t-2", TaskState.FINISHED, 1)
        assert await second == 3, "the first that is not 0, whoever led then"
        assert house.is_tidy

    play(act)


def test_next_replica_adopts_groups_of_which_a_task_has_ended() -> None:
    async def act(house: House) -> None:
        member = make_member(JobOptions(("true",), cpus="0.1"))
        members = [replace(member, name=name, is_expendable=True) for name in ("one", "two")]
        first = house.play(Job("g", members, 2))
        await house.master.hear(Subscribe)
        assert await house.launch(cpus="0.2") == ["g-0.one", "g-0.two"]
        house.master.update("g-0.one", TaskState.FAILED, 1, exit_code=3)
        await house.master.hear(Acknowledge)
        first.cancel()
        await asyncio.wait([first])
        second = house.start(command="")
        assert (await house.master.hear(Reconcile)).tasks == ("g-1.one",)
        assert await house.launch(2) == ["g-1.one", "g-1.two"]
        for task in ("g-0.two", "g-1.one", "g-1.two"):
            house.master.update(task, TaskState.FINISHED, 1)
        assert await second == 0, "the one that failed is expendable"

    play(act)


def test_replica_that_waits_ends_as_the_run_does() -> None:
    async def act(house: House) -> None:
        first = house.start()
        await house.master.hear(Subscribe)
        second = house.start()
        await house.wait_for_heir()
        await house.launch()
        house.master.update("t-0", TaskState.FAILED, 1, exit_code=4)
        assert (await first, await second) == (4, 4)
        assert len(house.master.all_of(Accept)) == 1
        assert house.is_tidy

    play(act)


def test_run_begins_anew_after_its_end() -> None:
    async def act(house: House) -> None:
        for count, code in ((1, 5), (2, 6)):
            running = house.start()
            await house.master.hear(Subscribe, count)
            await house.launch(count)
            house.master.update("t-0", TaskState.FAILED, count, exit_code=code)
            assert await running == code
            house.master.known.clear()

    play(act)


def test_replica_that_was_replaced_waits_and_may_lead_again() -> None:
    async def act(house: House) -> None:
        running = house.start()
        before = await house.master.hear(Subscribe)
        await house.launch()
        house.master.say(FrameworkFailed("REPLACED", "a newer scheduler has subscribed"))
        assert (await house.master.hear(Subscribe, 2)).epoch > before.epoch
        house.master.update("t-0", TaskState.FINISHED, 1)
        assert await running == 0
        assert len(house.master.all_of(Accept)) == 1

    play(act)


def test_replica_does_not_begin_again_what_may_have_ended_without_it() -> None:
    async def act(house: House) -> None:
        running = house.start()
        await house.master.hear(Subscribe)
        await house.launch()
        house.master.say(FrameworkFailed("REPLACED", "a newer scheduler has subscribed"))
        house.master.spaces.answer(RemoveSpace(space=SPACE))
        assert await running == 1
        assert len(house.master.all_of(Subscribe)) == 1
        assert house.is_tidy

    play(act)


def test_terminated_replica_leaves_its_tasks_to_the_next() -> None:
    async def act(house: House) -> None:
        running = house.start()
        await house.master.hear(Subscribe)
        await house.launch()
        os.kill(os.getpid(), signal.SIGTERM)
        assert await running == 143
        assert not house.master.all_of(KillTasksCall) and not house.master.all_of(Teardown)
        assert not house.is_tidy

    play(act)


def test_replica_that_leaves_amid_outputs_says_nothing_of_them(
    capsys: pytest.CaptureFixture[str],
) -> None:
    async def act(house: House) -> None:
        running = house.start()
        await house.master.hear(Subscribe)
        await house.launch()
        house.master.update("t-0", TaskState.FINISHED, 1, pid=7)  # of an agent that is not there
        await house.master.hear(Acknowledge)
        os.kill(os.getpid(), signal.SIGTERM)
        assert await running == 143

    play(act)
    assert "could not be" not in capsys.readouterr().err


def test_interrupted_run_is_over_for_all_replicas() -> None:
    async def act(house: House) -> None:
        first = house.start(instances=2)
        await house.master.hear(Subscribe)
        second = house.start(instances=2)
        await house.wait_for_heir()
        assert await house.launch(cpus="0.1") == ["t-0"]
        house.master.update("t-0", TaskState.RUNNING, 1)
        await house.master.hear(Acknowledge)
        os.kill(os.getpid(), signal.SIGINT)
        await house.master.hear(KillTasksCall)
        house.master.update("t-0", TaskState.KILLED, 2, signal=15)
        assert (await first, await second) == (130, 130)
        assert len(house.master.all_of(Accept)) == 1

    play(act)


def test_another_command_under_the_same_name_is_refused() -> None:
    async def act(house: House) -> None:
        running = house.start()
        await house.master.hear(Subscribe)
        with pytest.raises(JobError, match="a different durable job is named nightly"):
            await house.start(command="false")
        running.cancel()
        await asyncio.wait([running])

    play(act)


def test_what_is_not_kept_cannot_be_taken_up() -> None:
    async def act(house: House) -> None:
        with pytest.raises(JobError, match="no durable job is named nightly"):
            await house.start(command="")
        assert house.is_tidy

    play(act)
