"""The executor API. An executor is a program that runs a framework's tasks in one container.

Subclass `Executor`, override `run`, and pass an instance to `serve`. The library connects to the
agent, resends unacknowledged status updates, and reconnects when the agent restarts.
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
RETRY_S_MIN, RETRY_S_MAX = 0.05, 2.0  # Bounds of the reconnection backoff.
MESSAGE_CHARACTERS_MAX = 500
PENDING_MAX = 64  # The limit on unacknowledged statuses per task.


class Executor:
    """Base class of a custom executor. All its tasks run concurrently on one event loop.

    The methods must not block. `link` is the executor's `AgentConnection`, which is set before the
    first task starts. Use it to report progress and to send messages to the scheduler.
    """

    link: AgentConnection

    async def run(self, task: TaskDescription) -> str | None:
        """Run one task. The task is reported as RUNNING when this method is called.

        If the method returns, the task is FINISHED, and the returned text becomes the status
        message. If it raises an exception, the task is FAILED. A kill or a shutdown cancels the
        coroutine, and the task is then KILLED. The method must stop any work that it started when
        it is cancelled.

        Mesos: `launchTask`. Cancellation replaces `killTask` and `shutdown`.
        """
        raise NotImplementedError

    def framework_message(self, content: bytes) -> None:
        """Called with a message from the scheduler. Delivery is best effort.

        An exception in this method ends the executor.

        Mesos: `frameworkMessage`.
        """
        self.noted(content)

    def noted(self, content: bytes) -> None:
        """Deprecated alias of `framework_message`."""


@dataclass(slots=True)
class _Run:
    """The state of one launch, kept until the agent acknowledges its terminal status."""

    description: TaskDescription
    work: asyncio.Future[str | None] | None
    sequence: int = 0
    pending: list[ExecutorStatus] = field(default_factory=list)


class AgentConnection:
    """An executor's connection to its agent. Mesos calls this `ExecutorDriver`."""

    def __init__(self, executor: Executor, environment: Mapping[str, str] | None = None) -> None:
        """Attach to the executor. `environment` defaults to the process environment.

        Raises: KeyError if QUORATE_EXECUTOR_TOKEN or QUORATE_SANDBOX is not set. The agent sets
        both in an executor's container.
        """
        environment = os.environ if environment is None else environment
        self._executor = executor
        self._token = environment["QUORATE_EXECUTOR_TOKEN"]
        self._sandbox = environment["QUORATE_SANDBOX"]
        self._runs: dict[int, _Run] = {}
        self._writer: asyncio.StreamWriter | None = None
        self._is_ending = False
        self._stopped = asyncio.Event()
        executor.link = self

    async def serve(self) -> None:
        """Run tasks, reconnecting as needed, until the agent shuts the executor down.

        On shutdown it cancels all tasks, and returns when the agent has acknowledged their terminal
        statuses.
        """
        stopped = asyncio.ensure_future(self._stopped.wait())
        pause_s = RETRY_S_MIN
        while not self._stopped.is_set():
            session = asyncio.ensure_future(self._serve_connection())
            await asyncio.wait((session, stopped), return_when=asyncio.FIRST_COMPLETED)
            session.cancel()
            pause_s = min(2 * pause_s, RETRY_S_MAX)
            with contextlib.suppress(asyncio.CancelledError, OSError, EOFError, Malformed):
                if await session:
                    pause_s = RETRY_S_MIN
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(asyncio.shield(stopped), pause_s)
        if self._writer is not None:
            self._writer.close()
            with contextlib.suppress(OSError):
                await self._writer.wait_closed()

    def tell(self, content: bytes) -> None:
        """Deprecated alias of `send_message`."""
        self.send_message(content)

    def send_message(self, content: bytes) -> None:
        """Send a best-effort message, which arrives in `Scheduler.framework_message`.

        The message is dropped if the agent is disconnected, and it is never retried.
        """
        self._send(ExecutorNote(content))

    def progress(self, task: TaskDescription, message: str) -> None:
        """Send a RUNNING status update with this message, truncated to 500 characters.

        The call has no effect if the task has ended.
        """
        for launch, run in self._runs.items():
            if run.description.task_id == task.task_id and run.work is not None:
                self._report(launch, TaskState.RUNNING, message)

    async def _serve_connection(self) -> bool:
        """Serve one connection until it closes. Return whether the subscription succeeded."""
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
                    self._handle(message)
            return self._writer is writer
        finally:
            if not self._stopped.is_set():
                self._writer = None
                writer.close()

    def _connect(self) -> socket.socket:
        """Connect through a directory descriptor, which avoids the length limit of socket paths."""
        client = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        directory = os.open(self._sandbox, os.O_RDONLY | os.O_DIRECTORY)
        try:
            client.connect(f"/proc/self/fd/{directory}/{SOCKET}")
        except OSError:
            client.close()
            raise
        finally:
            os.close(directory)
        client.setblocking(False)
        return client

    def _handle(self, message: ExecutorMessage) -> None:
        match message:
            case LaunchInExecutor(launch, description):
                if launch not in self._runs:
                    self._start(launch, description)
            case KillInExecutor(launch):
                self._cancel(launch)
            case ExecutorAcknowledge(launch, sequence):
                self._acknowledged(launch, sequence)
            case ExecutorNote(content):
                self._executor.framework_message(content)
            case ShutdownExecutor():
                self._is_ending = True
                for launch in self._runs:
                    self._cancel(launch)
                self._stop_if_idle()

    def _cancel(self, launch: int) -> None:
        run = self._runs.get(launch)
        if run is not None and run.work is not None:
            run.work.cancel()

    def _start(self, launch: int, description: TaskDescription) -> None:
        work = asyncio.ensure_future(self._executor.run(description))
        run = self._runs[launch] = _Run(description, work)
        self._report(launch, TaskState.RUNNING, "")

        def end(work: asyncio.Future[str | None]) -> None:
            run.work = None
            if work.cancelled():  # The coroutine may never have started.
                self._report(launch, TaskState.KILLED, "")
            elif error := work.exception():
                self._report(launch, TaskState.FAILED, f"{type(error).__name__}: {error}")
            else:
                self._report(launch, TaskState.FINISHED, work.result() or "")

        work.add_done_callback(end)

    def _report(self, launch: int, state: TaskState, message: str) -> None:
        run = self._runs[launch]
        run.sequence += 1
        status = ExecutorStatus(launch, run.sequence, state, message[:MESSAGE_CHARACTERS_MAX])
        if len(run.pending) >= PENDING_MAX:
            del run.pending[0]  # Keep the newest statuses while the agent is unreachable.
        run.pending.append(status)
        self._send(status)

    def _acknowledged(self, launch: int, sequence: int) -> None:
        run = self._runs.get(launch)
        if run is None:
            return
        run.pending = [status for status in run.pending if status.sequence > sequence]
        if run.work is None and not run.pending:
            del self._runs[launch]
        self._stop_if_idle()

    def _stop_if_idle(self) -> None:
        if self._is_ending and not self._runs:
            self._stopped.set()

    def _send(self, message: ExecutorMessage) -> None:
        if self._writer is not None:
            self._writer.write(encode_executor_message(message))


Link = AgentConnection  # Deprecated alias.


def serve(executor: Executor) -> None:
    """Run the executor on a new event loop until the agent shuts it down.

    Call this from the main program of the executor's container.

    Raises: KeyError if the process does not run in an executor's container.
    """

    async def run() -> None:
        await AgentConnection(executor).serve()

    asyncio.run(run())
