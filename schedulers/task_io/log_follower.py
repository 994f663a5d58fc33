"""Stream the output of tasks by polling their sandbox files on the agents."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from protocol.errors import Denied, QuorateError
from protocol.messages.operator import Failed, FileChunk, ReadFile
from protocol.model.access import DENIED
from protocol.model.file_chunks import ChunkAssembler
from protocol.security.handshake import LinkIdentity
from protocol.transport.operator_client import OperatorClient

CHUNK_BYTES = 256 << 10
POLL_S_MIN = 0.05
POLL_S_MAX = 0.5
READS_MAX = 16  # Concurrent reads per agent.
GIVE_UP_S = 10.0  # After a task ends, stop waiting for an unresponsive agent after this time.
REQUEST_TIMEOUT_S = 5.0  # An agent that restarts at the same address responds within this time.
RETRY_S = 2.0  # The delay between attempts to reach an agent.
LINE_BYTES_MAX = 64 << 10  # Longer lines are split.
REMEDIES = {
    "SECRET_NEEDED": "; pass --credentials FILE",
    "WRONG_SECRET": "; check that the secret in --credentials matches the agent's",
    "WRONG_ROLE": "; add the principal to the masters' log with `quorate user import`",
}


@dataclass(frozen=True, slots=True)
class Source:
    """A task's output file and its destination. An empty prefix copies the bytes unchanged."""

    framework_id: str
    task_id: str
    file: str
    prefix: bytes
    sink: Callable[[bytes], None]


def write_stdout(content: bytes) -> None:
    """Write to stdout and flush. Raises: BrokenPipeError."""
    sys.stdout.buffer.write(content)
    sys.stdout.buffer.flush()


def write_stderr(content: bytes) -> None:
    """Write to stderr and flush. Raises: BrokenPipeError."""
    sys.stderr.buffer.write(content)
    sys.stderr.buffer.flush()


class AgentOutput:
    """Reads files from one agent over a lazily opened connection.

    `locate` returns the agent's current address, and is also used if `address` is empty. `warn` is
    called once with the reason if the files cannot be read. `connect` opens a client for an address
    and a source; by default the client authenticates with `identity`.
    """

    def __init__(
        self,
        address: str,
        identity: LinkIdentity,
        locate: Callable[[Source], Awaitable[str]],
        warn: Callable[[str], None],
        connect: Callable[[str, Source], Awaitable[OperatorClient]] | None = None,
    ) -> None:
        self.is_denied = False  # The agent refused access, so a retry would fail too.
        self._address = address
        self._connect = connect or (
            lambda address, _: OperatorClient.connect_agent(address, identity, GIVE_UP_S)
        )
        self._locate = locate
        self.warn = warn
        self._client: OperatorClient | None = None
        self._opening = asyncio.Lock()
        self._reads = asyncio.Semaphore(READS_MAX)
        self._next_try_s = 0.0
        self._has_warned = False

    async def read(self, source: Source, offset: int) -> FileChunk | None:
        """Return the next chunk from `offset`, or None if it is currently unavailable."""
        request = ReadFile(
            framework_id=source.framework_id,
            task_id=source.task_id,
            file=source.file,
            offset=offset,
            length=CHUNK_BYTES,
        )
        async with self._reads:
            client = await self._open(source)
            if client is None:
                return None
            try:
                answer = await client.ask(request, REQUEST_TIMEOUT_S)
            except QuorateError as error:
                await self._drop(client, error, source)
                return None
            if isinstance(answer, Failed) and answer.reason == DENIED:
                await self._drop(client, Denied(answer.reason, answer.text), source)
        # The sandbox appears shortly after the launch, so the caller retries a refusal.
        return answer if isinstance(answer, FileChunk) else None

    async def close(self) -> None:
        """Close the connection."""
        if self._client is not None:
            await self._client.close()

    async def _open(self, source: Source) -> OperatorClient | None:
        async with self._opening:
            if self._client is None and asyncio.get_running_loop().time() >= self._next_try_s:
                self._address = self._address or await self._locate(source)
                if not self._address:
                    self._next_try_s = asyncio.get_running_loop().time() + RETRY_S
                    return None
                try:
                    self._client = await self._connect(self._address, source)
                    self.is_denied = False
                except QuorateError as error:
                    await self._recover(error, source)
            return self._client

    async def _drop(self, client: OperatorClient, error: QuorateError, source: Source) -> None:
        """Close an unresponsive connection, unless another read has already closed it."""
        async with self._opening:
            if self._client is client:
                self._client = None
                await client.close()
                await self._recover(error, source)

    async def _recover(self, error: QuorateError, source: Source) -> None:
        """Switch to the agent's new address. If it has none, warn and delay the next attempt."""
        address = await self._locate(source)
        if address and address != self._address:
            self._address = address
            return
        self.is_denied = isinstance(error, Denied)
        self._next_try_s = asyncio.get_running_loop().time() + RETRY_S
        if self._has_warned:
            return
        self._has_warned = True
        why = f"{error} Retrying."
        if isinstance(error, Denied):
            why = f"refused: {error}{REMEDIES.get(error.code, '')}"
        self.warn(f"cannot read task output from {self._address}: {why}")


async def follow(output: AgentOutput, source: Source, ended: asyncio.Event) -> str:
    """Copy a growing file until the task has ended and the file is fully copied.

    Returns: a description of the output that could not be read, or an empty string.
    Raises: BrokenPipeError.
    """
    loop = asyncio.get_running_loop()
    lines = LineWriter(source)
    label = f"{source.file} of {source.task_id}"
    chunks = ChunkAssembler(lines.write, lambda text: output.warn(f"{label}: {text}"))
    pause_s = POLL_S_MIN
    given_up_s: float | None = None
    while True:
        was_ended = ended.is_set()
        chunk = await output.read(source, chunks.offset)
        if chunk is not None and chunks.has_new_data(chunk):
            # Write in a thread, so that a full pipe does not block the event loop.
            await loop.run_in_executor(None, chunks.add, chunk)
            pause_s = POLL_S_MIN
            continue
        if chunk is not None and (chunk.is_final or was_ended):
            break
        if chunk is None and was_ended:
            given_up_s = given_up_s or loop.time() + GIVE_UP_S
            if output.is_denied or loop.time() >= given_up_s:
                await loop.run_in_executor(None, _finish, chunks, lines)
                return f"{label} from byte {chunks.offset} on"
        await _wait(ended, pause_s if not was_ended else POLL_S_MIN)
        pause_s = min(2 * pause_s, POLL_S_MAX)
    await loop.run_in_executor(None, _finish, chunks, lines)
    return ""


def _finish(chunks: ChunkAssembler, lines: "LineWriter") -> None:
    chunks.finish()
    lines.finish()


async def _wait(ended: asyncio.Event, pause_s: float) -> None:
    """Sleep for `pause_s`, but wake early if the task ends in the meantime."""
    if ended.is_set():
        await asyncio.sleep(pause_s)
        return
    try:
        async with asyncio.timeout(pause_s):
            await ended.wait()
    except TimeoutError:
        return


class LineWriter:
    """Prefixes each line, and writes only whole lines so that tasks' output is not interleaved."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._partial = b""

    def write(self, content: bytes) -> None:
        """Write the complete lines and buffer the rest."""
        prefix, sink = self._source.prefix, self._source.sink
        if not prefix:
            sink(content)
            return
        *lines, self._partial = (self._partial + content).split(b"\n")
        if len(self._partial) > LINE_BYTES_MAX:
            lines.append(self._partial)
            self._partial = b""
        if lines:
            sink(b"".join(prefix + line + b"\n" for line in lines))

    def finish(self) -> None:
        """Write the final line if it has no newline."""
        if self._partial:
            self._source.sink(self._source.prefix + self._partial + b"\n")
            self._partial = b""
