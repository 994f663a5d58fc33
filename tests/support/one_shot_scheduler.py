"""A scheduler that launches a set of tasks once and records their status updates."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

from protocol.credentials import load_credentials
from protocol.messages.framework import Offer
from protocol.messages.values import TaskDescription, TaskStatus
from protocol.model.task import is_ended
from protocol.resources import Resources, sum_resources
from schedulers import Driver, Framework, Scheduler
from tests.support.clusters import WAIT_S_MAX, Cluster


class Once(Scheduler):
    """Its `newest` has the last status of each task, `told` all of them."""

    def __init__(self, tasks: Sequence[TaskDescription]) -> None:
        self.newest: dict[str, TaskStatus] = {}
        self.told: list[TaskStatus] = []
        self.notes: list[bytes] = []
        self._tasks = tasks
        self._call = 0
        self._heard = asyncio.Event()

    def offered(self, driver: Driver, offers: Sequence[Offer]) -> None:
        for offer in offers:
            wanted = sum_resources(task.resources for task in self._tasks)
            if self._call or not offer.resources.contains(wanted):
                driver.decline([offer], 3600)
            else:
                self._call = driver.accept([offer], self._tasks, refuse_s=3600)

    def refused(self, driver: Driver, call: int, reason: str, text: str) -> None:
        assert call != self._call, f"{reason}: {text}"

    def updated(self, driver: Driver, status: TaskStatus) -> None:
        self.newest[status.task_id] = status
        self.told.append(status)
        self._heard.set()

    def noted(self, driver: Driver, executor: str, content: bytes) -> None:
        self.notes.append(content)
        self._heard.set()

    async def until(self, is_so: Callable[[dict[str, TaskStatus]], bool]) -> dict[str, TaskStatus]:
        """Return the newest statuses once they are as wanted."""
        try:
            async with asyncio.timeout(WAIT_S_MAX):
                while not is_so(self.newest):
                    self._heard.clear()
                    await self._heard.wait()
        except TimeoutError:
            told = [f"{each.task_id} {each.state.name} {each.message}" for each in self.told]
            raise AssertionError(f"waited {WAIT_S_MAX:.0f} s; told: {told}") from None
        return self.newest

    async def all_ended(self) -> dict[str, TaskStatus]:
        """Return the last status of every task."""
        count = len(self._tasks)
        return await self.until(
            lambda newest: (
                len(newest) == count and all(is_ended(status.state) for status in newest.values())
            )
        )


@asynccontextmanager
async def launched(
    cluster: Cluster, name: str, tasks: Sequence[TaskDescription]
) -> AsyncIterator[tuple[Once, Driver]]:
    """A framework that has launched these tasks; it is gone with them at the end."""
    target = cluster.embedded.target
    secrets = load_credentials(target.credentials)
    scheduler = Once(tasks)
    framework = Framework(name, masters=",".join(target.masters), credentials=secrets)
    driver = Driver(framework, scheduler)
    running = asyncio.create_task(driver.run())
    try:
        yield scheduler, driver
    finally:
        driver.stop()
        await running


def shell(task_id: str, script: str) -> TaskDescription:
    """Return a task that runs a script."""
    needed = Resources({"cpus": 100, "mem": 32 << 20})
    return TaskDescription(task_id, command=("/bin/sh", "-c", script), resources=needed)
