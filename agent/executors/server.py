"""The executor server, which connects the agent's core to the executors in its containers."""

import asyncio
import hmac
import os
import socket
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field

import structlog

from agent.checkpoint import CheckpointLoop, submit
from agent.core.executors import ExecutorLinked, ExecutorTold, ExecutorUnlinked
from agent.core.state import State
from agent.executors.socket_auth import listen, make_key, token_of
from agent.paths import Paths
from protocol.codecs.executor import decode_executor_message, encode_executor_message
from protocol.errors import Malformed, QuorateError, UnknownMessage
from protocol.messages.agent import PassedNote
from protocol.messages.executor import (
    ExecutorMessage,
    ExecutorNote,
    ExecutorStatus,
    ExecutorSubscribed,
    SubscribeExecutor,
)
from protocol.support.decision import Refused
from protocol.transport.streams import read_content

log = structlog.get_logger()

STRANGERS_MAX = 4  # Unauthenticated connections per executor socket. Further ones wait.
GREETING_S_MAX = 10.0
HANDSHAKE_BYTES_MAX = 32 << 10  # The subscription lists all of the executor's tasks.
TURNED_AWAY_S = 0.25  # A rejected connection holds its slot this long, which limits the retry rate.
UNDECIDED_MAX = 64  # Uncommitted status updates per executor. Reading pauses at this limit.
# Rate limits for framework messages, so that one executor cannot saturate the agent or its
# connection to the master.
NOTE_S, NOTES_BYTES_PER_S = 0.002, 16 << 20
UNSENT_BYTES_MAX = 16 << 20  # An executor with this much unread data is disconnected.


@dataclass(slots=True)
class _Line:
    """The state shared by all connections to one executor's socket."""

    writer: asyncio.StreamWriter | None = None
    works: set[asyncio.Task[None]] = field(default_factory=set)  # Accept loop and handlers.
    strangers: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(STRANGERS_MAX))

    def work(
        self, work: Coroutine[object, object, None], link: socket.socket | asyncio.StreamWriter
    ) -> None:
        """Run `work` until it ends or the endpoint is closed, and then close the connection."""
        task = asyncio.get_running_loop().create_task(work)
        self.works.add(task)
        task.add_done_callback(self.works.discard)
        task.add_done_callback(lambda task: link.close())


@dataclass(frozen=True, slots=True)
class _Caller:
    """One accepted connection to an executor's socket."""

    launch: int
    line: _Line
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


class Switchboard:
    """Owns the sockets of this agent's executors. The owner sets `loop` before the first `open`."""

    loop: CheckpointLoop

    def __init__(self, paths: Paths) -> None:
        self.on_note: Callable[[PassedNote], None] = lambda note: None
        self._paths = paths
        self._key = b""
        self._lines: dict[int, _Line] = {}

    def open(self, launch: int, sandbox: str) -> str:
        """Listen on the socket of an executor, and return the executor's token.

        Raises: OSError.
        """
        self._key = self._key or make_key(self._paths)
        if launch not in self._lines:
            found = os.stat(sandbox)
            listener = listen(sandbox, (found.st_uid, found.st_gid))
            line = self._lines[launch] = _Line()
            line.work(self._accept(launch, line, listener), listener)
        return token_of(self._key, launch)

    def recover(self, state: State) -> None:
        """Reopen the sockets of the executors that kept running while the agent was down.

        An executor can block the socket's path in its sandbox. It then cannot subscribe and is
        killed after the subscription timeout.
        """
        for launch in state.live.values():
            record = state.tasks[launch]
            if record.description.execution.is_executor and record.is_started:
                task_id = record.description.task_id
                sandbox = self._paths.sandbox(record.framework_id, task_id, launch)
                try:
                    self.open(launch, str(sandbox))
                except OSError as error:
                    log.warning(
                        "cannot accept executor connections", launch=launch, reason=str(error)
                    )

    def is_connected(self, launch: int) -> bool:
        """Return whether the executor is subscribed."""
        line = self._lines.get(launch)
        return line is not None and line.writer is not None

    def tell(self, launch: int, message: ExecutorMessage) -> None:
        """Send a message to an executor. The message is dropped if it is not connected."""
        line = self._lines.get(launch)
        if line is None or line.writer is None:
            return
        if line.writer.transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            log.warning("disconnecting an executor that does not read its messages", launch=launch)
            line.writer.transport.abort()
            return
        line.writer.write(encode_executor_message(message))

    def pass_on(self, launch: int, content: bytes) -> None:
        """Forward a framework message from the scheduler to an executor."""
        self.tell(launch, ExecutorNote(content))

    def close(self, launch: int) -> None:
        """Close an executor's socket and connections, if there are any."""
        line = self._lines.pop(launch, None)
        if line is not None:
            for work in line.works:
                work.cancel()

    async def stop(self) -> None:
        """Close all sockets. The executors reconnect after the agent restarts."""
        works = [work for line in self._lines.values() for work in line.works]
        for launch in tuple(self._lines):
            self.close(launch)
        if works:
            await asyncio.wait(works)

    async def _accept(self, launch: int, line: _Line, listener: socket.socket) -> None:
        """Accept connections while few are unauthenticated. The rest wait in the kernel's backlog.

        Any process in the container can connect, and this limit keeps a flood cheap for the agent.
        """
        while True:
            await line.strangers.acquire()
            try:
                link, _ = await asyncio.get_running_loop().sock_accept(listener)
                reader, writer = await asyncio.open_unix_connection(sock=link)
            except OSError as error:
                log.warning("cannot accept executor connections", launch=launch, reason=str(error))
                await asyncio.sleep(GREETING_S_MAX)
                line.strangers.release()
            else:
                line.work(self._serve(_Caller(launch, line, reader, writer)), writer)

    async def _serve(self, caller: _Caller) -> None:
        """Serve one connection until it closes or violates the protocol."""
        try:
            if await self._admit(caller):
                await self._listen(caller.launch, caller.reader)
        except (Malformed, asyncio.IncompleteReadError, TimeoutError) as error:
            log.warning("executor connection dropped", launch=caller.launch, reason=str(error))
        except (OSError, QuorateError, asyncio.CancelledError):
            pass  # The executor disconnected, or the agent is stopping.
        finally:
            if caller.line.writer is caller.writer:
                caller.line.writer = None
                self.loop.submit(ExecutorUnlinked(caller.launch))

    async def _admit(self, caller: _Caller) -> bool:
        """Run the handshake and return whether it succeeded. A failure frees its slot late."""
        is_admitted, strangers = False, caller.line.strangers
        try:
            is_admitted = await self._greet(caller)
        finally:
            if is_admitted:
                strangers.release()
            else:
                asyncio.get_running_loop().call_later(TURNED_AWAY_S, strangers.release)
        return is_admitted

    async def _greet(self, caller: _Caller) -> bool:
        """Accept a subscription. Return False if the start is not recorded yet; it is retried."""
        launch, line = caller.launch, caller.line
        async with asyncio.timeout(GREETING_S_MAX):
            message = decode_executor_message(
                await read_content(caller.reader, HANDSHAKE_BYTES_MAX)
            )
        if not isinstance(message, SubscribeExecutor):
            raise UnknownMessage("the first message is not a subscription")
        if not hmac.compare_digest(message.token.encode(), token_of(self._key, launch).encode()):
            raise Malformed("invalid executor token")
        record = self.loop.state.tasks.get(launch)
        if record is None or not record.is_started:
            return False
        if line.writer is not None:
            line.writer.close()
        line.writer = caller.writer
        names = (self.loop.state.agent_id, record.framework_id, record.description.task_id)
        self.tell(launch, ExecutorSubscribed(*names))
        log.info("executor subscribed", launch=launch, tasks=len(message.launches))
        reply = await submit(self.loop, ExecutorLinked(launch, message.launches))
        return not isinstance(reply, Refused)

    async def _listen(self, launch: int, reader: asyncio.StreamReader) -> None:
        room = asyncio.Semaphore(UNDECIDED_MAX)
        failed: list[QuorateError] = []

        def decided(reply: object) -> None:
            room.release()
            if isinstance(reply, QuorateError):
                failed.append(reply)  # The executor resends the update after it resubscribes.

        while content := await read_content(reader):
            message = decode_executor_message(content)
            if failed:
                raise failed[0]
            if isinstance(message, ExecutorStatus):
                await room.acquire()
                self.loop.submit(ExecutorTold(launch, message), decided, len(content))
            elif isinstance(message, ExecutorNote):
                if record := self.loop.state.tasks.get(launch):
                    names = (record.framework_id, record.description.task_id)
                    self.on_note(PassedNote(*names, message.content))
                await asyncio.sleep(max(NOTE_S, len(content) / NOTES_BYTES_PER_S))
            else:
                raise UnknownMessage(f"{type(message).__name__} from an executor")
