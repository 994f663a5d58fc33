"""Write to the standard input of a framework's own tasks."""

import asyncio
from collections.abc import AsyncIterable

from protocol.errors import Denied
from protocol.messages.operator import (
    AttachToTask,
    Failed,
    IssueGrant,
    StreamInput,
    StreamOutput,
)
from protocol.messages.values import TaskStatus
from protocol.transport.operator_client import ResponseStream
from schedulers.identity import Framework
from schedulers.task_io.agent_connector import AgentConnector
from schedulers.task_io.queries import identify_reader

WINDOW_BYTES = 256 << 10  # The flow-control window; see protocol/operator.capnp.
CHUNK_BYTES = 32 << 10


class TaskInput:
    """Sends input to running tasks that were launched with `Console(has_input=True)`.

    The framework's principal needs the `exec` action in the tasks' role.
    """

    def __init__(self, framework: Framework) -> None:
        self._connector = AgentConnector(framework.addresses, identify_reader(framework))

    async def send(self, status: TaskStatus, address: str, chunks: AsyncIterable[bytes]) -> None:
        """Send the chunks and then the end of input. Returns early if the task ends.

        `address` is that of the task's offer.

        Raises: Denied, Unavailable, Disconnected.
        """
        task = status.framework_id, status.task_id
        grant = IssueGrant(0, "exec", *task, status.agent_id, "attach")
        agent = await self._connector.connect_for(grant, address)
        try:
            await _Session(await agent.begin(AttachToTask(0, *task))).run(chunks)
        finally:
            await agent.close()

    async def close(self) -> None:
        """Close the connections to the masters."""
        await self._connector.close()


class _Session:
    """One attachment to a task. It discards the output, which `TaskOutput` reads without loss."""

    def __init__(self, stream: ResponseStream) -> None:
        self._stream = stream
        self._sent_bytes = self._written_bytes = self._output_bytes = 0
        self._has_written = asyncio.Event()

    async def run(self, chunks: AsyncIterable[bytes]) -> None:
        if not await self._receive():  # The first message signals that input is accepted.
            return
        jobs = [asyncio.create_task(each) for each in (self._write(chunks), self._read())]
        try:
            done, _ = await asyncio.wait(jobs, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
        finally:
            for job in jobs:
                job.cancel()
            await asyncio.gather(*jobs, return_exceptions=True)

    async def _write(self, chunks: AsyncIterable[bytes]) -> None:
        async for chunk in chunks:
            for start in range(0, len(chunk), CHUNK_BYTES):
                await self._wait_for_backlog(WINDOW_BYTES - CHUNK_BYTES)
                content = chunk[start : start + CHUNK_BYTES]
                self._sent_bytes += len(content)
                self._stream.send(StreamInput(content=content))
        await self._wait_for_backlog(0)
        self._stream.send(StreamInput(is_end=True))

    async def _wait_for_backlog(self, bytes_max: int) -> None:
        while self._sent_bytes - self._written_bytes > bytes_max:
            self._has_written.clear()
            await self._has_written.wait()

    async def _read(self) -> None:
        while await self._receive():
            pass

    async def _receive(self) -> bool:
        """Handle one message, and return whether the task is still running."""
        message = await self._stream.receive()
        if isinstance(message, Failed):
            raise Denied(message.reason, message.text)
        if not isinstance(message, StreamOutput):
            return False
        if message.taken:
            self._written_bytes = message.taken
            self._has_written.set()
        if message.content:
            self._output_bytes += len(message.content)
            self._stream.send(StreamInput(taken=self._output_bytes))
        return True
