"""Executors: programs that run tasks of a framework in one container, and what serves them.

Override `Executor.run`, and let `serve` do the rest: it speaks with the agent, repeats what got
lost, and goes on when the agent restarts.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field

from protocol.codecs.executor import decode_executor_message, encode_executor_message
from protocol.errors import Malformed
from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorMessage,
    ExecutorNote,
    ExecutorStatus,
    ExecutorSubscribed,
    KillInExecutor,
    LaunchInExecutor,
    ShutdownExecutor,
    SubscribeExecutor,
)
from protocol.messages.values import TaskDescription, TaskState
from protocol.transport.streams import read_content

SOCKET = "executor.sock"
AGAIN_S_MIN, AGAIN_S_MAX = 0.05, 2.0  # between attempts to reach the agent
MESSAGE_CHARACTERS_MAX = 500
PENDING_MAX = 64  # statuses of one task that no agent has acknowledged


class Executor:
    """Runs tasks, all at once and on one event loop; override `run`."""

    link: Link  # set before the first task

    async def run(self, task: TaskDescription) -> str | None:
        """Do a task: it has finished when this returns, with the text as its last message.

        It has failed when this raises. A kill cancels it; what it began must end then.
        """
        raise NotImplementedError

    def noted(self, content: bytes) -> None:
        """The scheduler sent this; it may get lost. One that raises ends the executor."""


@dataclass(slots=True)
class _Run:
    """One launch until the agent has acknowledged its end."""

    description: TaskDescription
    work: asyncio.Future[str | None] | None
    said: int = 0
    pending: list[ExecutorStatus] = field(default_factory=list)


class Link:
    """Keeps the executor connected with its agent."""

    def __init__(self, executor: Executor, environment: Mapping[str, str] | None = None) -> None:
        """Raises: KeyError outside of an executor's container."""
        environment = os.environ if environment is None else environment
        self._executor = executor
        self._token = environment["QUORATE_EXECUTOR_TOKEN"]
        self._sandbox = environment["QUORATE_SANDBOX"]
        self._runs: dict[int, _Run] = {}
        self._writer: asyncio.StreamWriter | None = None
        self._is_ending = False
        self._is_over = asyncio.Event()
        executor.link = self

    async def serve(self) -> None:
        """Run what comes until the agent says that it is over."""
        over = asyncio.ensure_future(self._is_over.wait())
        pause_s = AGAIN_S_MIN
        while not self._is_over.is_set():
            hearing = asyncio.ensure_future(self._hear())
            await asyncio.wait((hearing, over), return_when=asyncio.FIRST_COMPLETED)
            hearing.cancel()
            pause_s = min(2 * pause_s, AGAIN_S_MAX)
            with contextlib.suppress(asyncio.CancelledError, OSError, EOFError, Malformed):
                if await hearing:
                    pause_s = AGAIN_S_MIN
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(asyncio.shield(over), pause_s)
        if self._writer is not None:
            self._writer.close()
            with contextlib.suppress(OSError):
                await self._writer.wait_closed()

    def tell(self, content: bytes) -> None:
        """Send something to the scheduler, which hears it in `noted`; it may get lost."""
        self._send(ExecutorNote(content))

    def progress(self, task: TaskDescription, message: str) -> None:
        """Tell how far a running task is."""
        for launch, run in self._runs.items():
            if run.description.task_id == task.task_id and run.work is not None:
                self._say(launch, TaskState.RUNNING, message)

    async def _hear(self) -> bool:
        """Speak with the agent once; whether it knew us."""
        reader, writer = await asyncio.open_unix_connection(sock=self._connect())
        writer.write(encode_executor_message(SubscribeExecutor(self._token, tuple(self._runs))))
        try:
            while content := await read_content(reader):
                message = decode_executor_message(content)
                if isinstance(message, ExecutorSubscribed):
                    self._writer = writer
                    for run in self._runs.values():
                        for status in run.pending:
                            self._send(status)
                else:
                    self._take(message)
            return self._writer is writer
        finally:
            if not self._is_over.is_set():
                self._writer = None
                writer.close()

    def _connect(self) -> socket.socket:
        """Return a connection; named through a descriptor, for paths of any length."""
        link = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        directory = os.open(self._sandbox, os.O_RDONLY | os.O_DIRECTORY)
        try:
            link.connect(f"/proc/self/fd/{directory}/{SOCKET}")
        except OSError:
            link.close()
            raise
        finally:
            os.close(directory)
        link.setblocking(False)
        return link

    def _take(self, message: ExecutorMessage) -> None:
        match message:
            case LaunchInExecutor(launch, description):
                if launch not in self._runs:
                    self._begin(launch, description)
            case KillInExecutor(launch):
                self._cancel(launch)
            case ExecutorAcknowledge(launch, sequence):
                self._forget(launch, sequence)
            case ExecutorNote(content):
                self._executor.noted(content)
            case ShutdownExecutor():
                self._is_ending = True
                for launch in self._runs:
                    self._cancel(launch)
                self._check_over()

    def _cancel(self, launch: int) -> None:
        run = self._runs.get(launch)
        if run is not None and run.work is not None:
            run.work.cancel()

    def _begin(self, launch: int, description: TaskDescription) -> None:
        work = asyncio.ensure_future(self._executor.run(description))
        run = self._runs[launch] = _Run(description, work)
        self._say(launch, TaskState.RUNNING, "")

        def end(work: asyncio.Future[str | None]) -> None:
            run.work = None
            if work.cancelled():  # perhaps before its first step
                self._say(launch, TaskState.KILLED, "")
            elif error := work.exception():
                self._say(launch, TaskState.FAILED, f"{type(error).__name__}: {error}")
            else:
                self._say(launch, TaskState.FINISHED, work.result() or "")

        work.add_done_callback(end)

    def _say(self, launch: int, state: TaskState, message: str) -> None:
        run = self._runs[launch]
        run.said += 1
        status = ExecutorStatus(launch, run.said, state, message[:MESSAGE_CHARACTERS_MAX])
        if len(run.pending) >= PENDING_MAX:
            del run.pending[0]  # the agent is away; the newest matter
        run.pending.append(status)
        self._send(status)

    def _forget(self, launch: int, sequence: int) -> None:
        run = self._runs.get(launch)
        if run is None:
            return
        run.pending = [status for status in run.pending if status.sequence > sequence]
        if run.work is None and not run.pending:
            del self._runs[launch]
        self._check_over()

    def _check_over(self) -> None:
        if self._is_ending and not self._runs:
            self._is_over.set()

    def _send(self, message: ExecutorMessage) -> None:
        if self._writer is not None:
            self._writer.write(encode_executor_message(message))


def serve(executor: Executor) -> None:
    """Run an executor as the program that its container was started for."""

    async def run() -> None:
        await Link(executor).serve()

    asyncio.run(run())
