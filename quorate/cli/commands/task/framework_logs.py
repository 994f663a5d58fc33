"""Implementation of `quorate framework logs`, which merges the output of a framework's tasks."""

import asyncio
import sys
from collections.abc import Callable
from dataclasses import replace

from protocol.errors import Unavailable
from protocol.messages.operator import FileChunk, ListFrameworks, ListTasks, ReadFile, TaskView
from protocol.support.stdout import check_stdout_open
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import connect, list_all, run, send_over
from quorate.cli.commands.status import find_object, has_ended
from quorate.cli.commands.task.agent_access import connect_to_agent
from quorate.cli.commands.task.logs import (
    LogOptions,
    copy_output,
    explain_missing_output,
    write_stdout,
)
from quorate.cli.target import CommandError, RefusedError, Target

POLL_S = 1.0  # The interval at which the masters are asked for new tasks.
READS_MAX = 16  # Concurrent reads. An agent refuses more than 64 from all of its clients.
LINE_BYTES_MAX = 1 << 20  # A longer line is split, so that memory stays bounded.


def print_framework_logs(target: Target, name: str, options: LogOptions) -> None:
    """Print the output of all tasks of the framework with this ID or name.

    Raises: CommandError, after printing the rest, if the output of a task cannot be read.
    """
    run(_print_framework_logs(target, name, options))


async def _print_framework_logs(target: Target, name: str, options: LogOptions) -> None:
    framework = await find_object("frameworks", target, name)
    await FrameworkReader(target, await connect(target), framework.framework_id).copy(options)


class LinePrefixer:
    """Writes only whole lines, each with a prefix, so that the lines of two tasks never mix."""

    def __init__(self, prefix: bytes, write: Callable[[bytes], object]) -> None:
        self._prefix, self._write = prefix, write
        self._partial = b""

    def add(self, content: bytes) -> None:
        """Write the lines that this content completes."""
        *lines, self._partial = (self._partial + content).split(b"\n")
        self._write(b"".join(self._prefix + line + b"\n" for line in lines))
        if len(self._partial) > LINE_BYTES_MAX:
            self.finish()

    def finish(self) -> None:
        """Write the last line, even though it has no newline."""
        if self._partial:
            self.add(b"\n")


class FrameworkReader:
    """Reads the output of a framework's tasks over one connection to each agent."""

    def __init__(self, target: Target, masters: OperatorClient, framework_id: str) -> None:
        self.failures = 0
        self._target, self._masters, self._framework_id = target, masters, framework_id
        self._agents: dict[str, asyncio.Task[OperatorClient]] = {}
        self._followers: dict[tuple[str, str], asyncio.Task[None]] = {}  # By task and agent.
        self._reads = asyncio.Semaphore(READS_MAX)

    async def copy(self, options: LogOptions) -> None:
        """Print or follow the output, and close the reader. Raises: CommandError."""
        try:
            await (self.follow(options) if options.is_followed else self.copy_all(options))
        finally:
            await self.close()
        if self.failures:
            raise CommandError(f"the output of {self.failures} of the tasks could not be read")

    async def copy_all(self, options: LogOptions) -> None:
        """Print the output so far, one task after another in launch order."""
        views = await self._list_tasks()
        if not views:
            sys.stderr.write(f"quorate: {self._framework_id} has no tasks\n")
        for view in views:
            await self._copy(view, options)

    async def follow(self, options: LogOptions) -> None:
        """Print the output of current and new tasks until the framework ends."""
        seen: set[int] = set()
        while True:
            try:
                is_last = await self._has_ended()
                views = await self._list_tasks()
            except Unavailable as error:  # The agents keep serving output during an election.
                sys.stderr.write(f"quorate: {error}; retrying\n")
                await asyncio.sleep(POLL_S)
                continue
            self._reap_followers()
            for view in views:
                key = (view.status.task_id, view.status.agent_id)
                # A follower that is still running moves on to a new launch on the same agent.
                if view.status.launch not in seen and key not in self._followers:
                    self._followers[key] = asyncio.create_task(self._copy(view, options))
            seen = {view.status.launch for view in views}
            options = replace(options, tail=None)  # All output of a later task is new.
            if is_last:
                await asyncio.gather(*self._followers.values())
                return
            check_stdout_open()
            await asyncio.sleep(POLL_S)

    async def close(self) -> None:
        """Stop reading and close all connections."""
        pending = [*self._followers.values(), *self._agents.values()]
        for task in pending:
            task.cancel()
        for result in await asyncio.gather(*pending, return_exceptions=True):
            if isinstance(result, OperatorClient):
                await result.close()
        await self._masters.close()

    def _reap_followers(self) -> None:
        """Forget the followers that have finished, and raise their errors."""
        for key, follower in list(self._followers.items()):
            if follower.done():
                self._followers.pop(key).result()

    async def _has_ended(self) -> bool:
        views = await list_all(self._masters, ListFrameworks())
        return all(has_ended(view) for view in views if view.framework_id == self._framework_id)

    async def _list_tasks(self) -> list[TaskView]:
        """Return the latest launch of each task. An executor's output includes its tasks'."""
        views = await list_all(self._masters, ListTasks(framework_id=self._framework_id, all=True))
        latest = {view.status.task_id: view for view in views}
        return [view for view in latest.values() if not view.description.execution.executor]

    async def _connect(self, view: TaskView) -> OperatorClient:
        """Return the shared client for a task's agent. Raises: CommandError, Unavailable."""
        address = view.agent_address
        while (shared := self._agents.get(address)) is not None:
            try:
                return await shared
            except RefusedError:  # The refusal concerns the grant of another task.
                if self._agents.get(address) is shared:
                    del self._agents[address]
        connecting = connect_to_agent(self._target, self._masters, view, "logs")
        own = self._agents[address] = asyncio.create_task(connecting)
        return await own

    async def _copy(self, view: TaskView, options: LogOptions) -> None:
        status = view.status

        async def read(request: ReadFile) -> FileChunk:
            agent = await self._connect(view)
            async with self._reads:
                return await send_over(agent, request, FileChunk)

        lines = LinePrefixer(f"{status.task_id}| ".encode(), write_stdout)
        try:
            await copy_output(read, status, options, lines.add)
        except (CommandError, Unavailable) as error:
            never_ran = explain_missing_output(status)
            sys.stderr.write(f"quorate: {never_ran or f'{status.task_id}: {error}'}\n")
            self.failures += not never_ran
        lines.finish()
