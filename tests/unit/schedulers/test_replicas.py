"""Replicas of the scheduler in docs/frameworks/state.md launch each job exactly once."""

import asyncio
import re
from pathlib import Path
from typing import Any

from structlog.testing import capture_logs

from protocol.messages.framework import Accept, Acknowledge, LaunchTask, Revive, Subscribe
from protocol.messages.values import TaskState
from schedulers import Framework
from tests.unit.schedulers.fake_master import FakeMaster

PAGE = Path(__file__).parents[3] / "docs" / "frameworks" / "state.md"
JOBS = ("a", "b", "c")


def test_replica_of_the_page_goes_on_where_the_one_before_was() -> None:
    _, program, _ = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    names: dict[str, Any] = {}
    exec(compile(program, str(PAGE), "exec"), names)

    async def main() -> None:
        master = FakeMaster()
        await master.start()
        framework = Framework("once", masters=master.address, failover_timeout_s=60)
        launched: list[str] = []

        async def launch() -> None:
            await master.hear(Revive, 3)
            master.offer()
            accept = await master.hear(Accept, len(launched) + 1)
            [launch] = accept.operations
            assert isinstance(launch, LaunchTask)
            launched.append(launch.description.task_id)

        async with asyncio.timeout(30):
            first = asyncio.create_task(names["work"](framework, "one", JOBS))
            await launch()
            await launch()
            master.update(launched[0], TaskState.FINISHED, 1)
            await master.hear(Acknowledge)
            del master.known[launched[0]]  # acknowledged, and forgotten by and by
            first.cancel()
            await asyncio.wait([first])
            second = asyncio.create_task(names["work"](framework, "two", JOBS))
            await master.hear(Subscribe, 2)
            await master.hear(Revive, 4)
            await launch()
            for job in launched:  # The first end arrives again, as if it was never acknowledged.
                master.update(job, TaskState.FINISHED, 1)
            await second
        assert sorted(launched) == list(JOBS)
        await master.stop()

    with capture_logs():
        asyncio.run(main())
