"""The switchboard: connects the agent's core with the executors in its containers."""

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

STRANGERS_MAX = 4  # of one executor's callers that have not said who they are; others wait
GREETING_S_MAX = 10.0
GREETING_BYTES_MAX = 32 << 10  # it names all tasks that the executor has
TURNED_AWAY_S = 0.25  # before the next is heard in the place of one who was turned away
UNDECIDED_MAX = 64  # statuses of one executor; the next is read when one of them is durable
# An executor's notes keep the agent and its link to the master busy for a small part of the time.
NOTE_S, NOTES_BYTES_PER_S = 0.002, 16 << 20
UNSENT_BYTES_MAX = 16 << 20  # an executor that does not read is dropped


@dataclass(slots=True)
class _Line:
    """What one executor's connections have in common."""

    writer: asyncio.StreamWriter | None = None
    works: set[asyncio.Task[None]] = field(default_factory=set)  # that accept, and that speak
    strangers: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(STRANGERS_MAX))

    def work(
        self, work: Coroutine[object, object, None], link: socket.socket | asyncio.StreamWriter
    ) -> None:
        """Do this until it ends or the line does, and then close its link."""
        task = asyncio.get_running_loop().create_task(work)
        self.works.add(task)
        task.add_done_callback(self.works.discard)
        task.add_done_callback(lambda task: link.close())


@dataclass(frozen=True, slots=True)
class _Caller:
    """Who connected to an executor's socket."""

    launch: int
    line: _Line
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter


class Switchboard:
    """Owns the sockets of this agent's executors. The owner sets `loop` before the first."""

    loop: CheckpointLoop

    def __init__(self, paths: Paths) -> None:
        self.on_note: Callable[[PassedNote], None] = lambda note: None
        self._paths = paths
        self._key = b""
        self._lines: dict[int, _Line] = {}

    def open(self, launch: int, sandbox: str) -> str:
        """Hear the executor of this launch from now on; return its token. Raises: OSError."""
        self._key = self._key or make_key(self._paths)
        if launch not in self._lines:
            found = os.stat(sandbox)
            listener = listen(sandbox, (found.st_uid, found.st_gid))
            line = self._lines[launch] = _Line()
            line.work(self._accept(launch, line, listener), listener)
        return token_of(self._key, launch)

    def recover(self, state: State) -> None:
        """Hear all executors that an agent before this one left running.

        Their sandboxes are theirs: who made a socket impossible there is ended as a silent one.
        """
        for launch in state.live.values():
            record = state.tasks[launch]
            if record.description.execution.is_executor and record.is_started:
                task_id = record.description.task_id
                sandbox = self._paths.sandbox(record.framework_id, task_id, launch)
                try:
                    self.open(launch, str(sandbox))
                except OSError as error:
                    log.warning("an executor cannot be heard", launch=launch, reason=str(error))

    def is_connected(self, launch: int) -> bool:
        """Whether the executor has subscribed."""
        line = self._lines.get(launch)
        return line is not None and line.writer is not None

    def tell(self, launch: int, message: ExecutorMessage) -> None:
        """Send to an executor; nothing happens when it is not connected."""
        line = self._lines.get(launch)
        if line is None or line.writer is None:
            return
        if line.writer.transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            log.warning("an executor does not read what it is sent", launch=launch)
            line.writer.transport.abort()
            return
        line.writer.write(encode_executor_message(message))

    def pass_on(self, launch: int, content: bytes) -> None:
        """Tell an executor what its scheduler says."""
        self.tell(launch, ExecutorNote(content))

    def close(self, launch: int) -> None:
        """Hear it no more; harmless when there is none."""
        line = self._lines.pop(launch, None)
        if line is not None:
            for work in line.works:
                work.cancel()

    async def stop(self) -> None:
        """Let go of all; executors wait for the next agent."""
        works = [work for line in self._lines.values() for work in line.works]
        for launch in tuple(self._lines):
            self.close(launch)
        if works:
            await asyncio.wait(works)

    async def _accept(self, launch: int, line: _Line, listener: socket.socket) -> None:
        """Hear whoever connects, while few have not said who they are; the kernel has the rest.

        Anybody in the container may call, as often as it likes: that costs this agent nothing.
        """
        while True:
            await line.strangers.acquire()
            try:
                link, _ = await asyncio.get_running_loop().sock_accept(listener)
                reader, writer = await asyncio.open_unix_connection(sock=link)
            except OSError as error:
                log.warning("an executor cannot be heard", launch=launch, reason=str(error))
                await asyncio.sleep(GREETING_S_MAX)
                line.strangers.release()
            else:
                line.work(self._serve(_Caller(launch, line, reader, writer)), writer)

    async def _serve(self, caller: _Caller) -> None:
        """Speak with whoever connected, until it breaks off or the rules."""
        try:
            if await self._admit(caller):
                await self._listen(caller.launch, caller.reader)
        except (Malformed, asyncio.IncompleteReadError, TimeoutError) as error:
            log.warning("an executor is dropped", launch=caller.launch, reason=str(error))
        except (OSError, QuorateError, asyncio.CancelledError):
            pass  # it went, or this agent does
        finally:
            if caller.line.writer is caller.writer:
                caller.line.writer = None
                self.loop.submit(ExecutorUnlinked(caller.launch))

    async def _admit(self, caller: _Caller) -> bool:
        """Whether it has subscribed; one who has not keeps its place for a moment."""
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
        """Take a subscription; False when it is not known to run yet: it tries again."""
        launch, line = caller.launch, caller.line
        async with asyncio.timeout(GREETING_S_MAX):
            message = decode_executor_message(await read_content(caller.reader, GREETING_BYTES_MAX))
        if not isinstance(message, SubscribeExecutor):
            raise UnknownMessage("it does not subscribe")
        if not hmac.compare_digest(message.token.encode(), token_of(self._key, launch).encode()):
            raise Malformed("it has a wrong token")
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
                failed.append(reply)  # not noted: it says it again when it subscribes again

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
