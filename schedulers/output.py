"""Read the output and the other sandbox files of a framework's own tasks."""

import asyncio
from collections.abc import Callable
from functools import partial

from protocol.messages.values import TaskStatus
from protocol.model.task import is_ended
from protocol.support.library_logging import log
from schedulers.identity import Framework
from schedulers.task_io.agent_connector import AgentConnector
from schedulers.task_io.log_follower import AgentOutput, Source, follow
from schedulers.task_io.queries import find_agent, identify_reader

Sink = Callable[[bytes], None]


def _log_warning(text: str) -> None:
    log.warning("task output is not available", reason=text)


class TaskOutput:
    """Reads files from the sandboxes of tasks, directly from their agents.

    Pass every status update to `updated`, and call `close` at the end. The framework's principal
    needs the `logs` action in the tasks' role. `warn` receives a description of output that cannot
    be read.
    """

    def __init__(self, framework: Framework, warn: Callable[[str], None] = _log_warning) -> None:
        self._masters = framework.addresses
        self._identity = identify_reader(framework)
        self._warn = warn
        self._connector = AgentConnector(self._masters, self._identity)
        self._agents: dict[str, AgentOutput] = {}
        self._ended: dict[str, list[asyncio.Event]] = {}  # By task ID, with one for each reader.
        self._readers: set[asyncio.Task[str]] = set()

    def updated(self, status: TaskStatus) -> None:
        """Let the readers of a task finish if this status is terminal."""
        if is_ended(status.state):
            for ended in self._ended.pop(status.task_id, ()):
                ended.set()

    def follow(
        self, status: TaskStatus, sink: Sink, file: str = "stdout", prefix: bytes = b""
    ) -> asyncio.Task[str]:
        """Copy a file to `sink` as it grows, until the task has ended and the file is copied.

        `status` is the task's latest status. `sink` runs in a thread, so it may block. With a
        `prefix`, it receives only whole lines, each with that prefix. The result describes the part
        that could not be read, and is empty if there is none.
        """
        ended = asyncio.Event()
        self._ended.setdefault(status.task_id, []).append(ended)
        self.updated(status)
        source = Source(status.framework_id, status.task_id, file, prefix, sink)
        reader = asyncio.create_task(follow(self._agent(status.agent_id), source, ended))
        self._readers.add(reader)
        reader.add_done_callback(self._readers.discard)
        return reader

    async def read(self, status: TaskStatus, file: str = "stdout", offset: int = 0) -> bytes | None:
        """Return up to 256 KiB of a file from `offset`, or None if it cannot be read now."""
        source = Source(status.framework_id, status.task_id, file, b"", lambda _: None)
        chunk = await self._agent(status.agent_id).read(source, offset)
        return None if chunk is None else chunk.content

    async def close(self) -> None:
        """Stop all readers and close the connections."""
        for reader in self._readers:
            reader.cancel()
        await asyncio.gather(*self._readers, return_exceptions=True)
        for agent in self._agents.values():
            await agent.close()
        await self._connector.close()

    def _agent(self, agent_id: str) -> AgentOutput:
        if agent_id not in self._agents:
            locate = partial(find_agent, self._masters, self._identity)
            connect = partial(self._connector.connect, agent_id)
            self._agents[agent_id] = AgentOutput("", self._identity, locate, self._warn, connect)
        return self._agents[agent_id]
