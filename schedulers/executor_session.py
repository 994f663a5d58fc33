"""An executor's connection to its agent, which delivers every status once and in order."""

import asyncio
import contextlib
import os
import socket
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from itertools import islice

from protocol.codecs.executor import decode_executor_message, encode_executor_message
from protocol.errors import Malformed
from protocol.messages.executor import (
    ExecutorAcknowledge,
    ExecutorMessage,
    ExecutorStatus,
    ExecutorSubscribed,
    LaunchInExecutor,
    SubscribeExecutor,
)
from protocol.model.status_details import validate_details
from protocol.model.task import is_ended
from protocol.transport.streams import read_content

SOCKET = "executor.sock"
RETRY_S_MIN, RETRY_S_MAX = 0.05, 2.0  # Bounds of the reconnection backoff.
MESSAGE_CHARACTERS_MAX = 500
WINDOW = 8  # Statuses per task that are sent ahead of the agent's acknowledgements.


@dataclass(slots=True)
class _Stream:
    """The statuses of one launch, kept until the agent acknowledges the terminal one."""

    sequence: int = 0
    is_ended: bool = False
    pending: deque[ExecutorStatus] = field(default_factory=deque)


class ExecutorSession:
    """Connects to the agent, reconnects when it restarts, and resends unacknowledged statuses.

    `handle` receives the agent's messages. It receives each launch only once.
    """

    def __init__(
        self, handle: Callable[[ExecutorMessage], None], environment: Mapping[str, str]
    ) -> None:
        """Raises: KeyError if QUORATE_EXECUTOR_TOKEN or QUORATE_SANDBOX is not set."""
        self._handle = handle
        self._token = environment["QUORATE_EXECUTOR_TOKEN"]
        self._sandbox = environment["QUORATE_SANDBOX"]
        self._streams: dict[int, _Stream] = {}
        self._writer: asyncio.StreamWriter | None = None
        self._acknowledged = asyncio.Event()
        self._stopped = asyncio.Event()

    @property
    def is_idle(self) -> bool:
        """Whether the agent has acknowledged the terminal status of every task."""
        return not self._streams

    async def serve(self) -> None:
        """Exchange messages until `stop` is called. An exception of `handle` propagates."""
        stopped = asyncio.ensure_future(self._stopped.wait())
        pause_s = RETRY_S_MIN
        while not self._stopped.is_set():
            connection = asyncio.ensure_future(self._serve_connection())
            await asyncio.wait((connection, stopped), return_when=asyncio.FIRST_COMPLETED)
            connection.cancel()
            pause_s = min(2 * pause_s, RETRY_S_MAX)
            with contextlib.suppress(asyncio.CancelledError, OSError, EOFError, Malformed):
                if await connection:
                    pause_s = RETRY_S_MIN
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(asyncio.shield(stopped), pause_s)
        if self._writer is not None:
            self._writer.close()
            with contextlib.suppress(OSError):
                await self._writer.wait_closed()

    def stop(self) -> None:
        self._stopped.set()

    def report(self, status: ExecutorStatus) -> int:
        """Queue a status of a task that has not ended, and return its sequence number.

        Raises: ValueError if its data or labels are too large.
        """
        if error := validate_details(status):
            raise ValueError(error)
        stream = self._streams[status.launch]
        message = status.message[:MESSAGE_CHARACTERS_MAX].encode(errors="replace").decode()
        data = bytes(status.data)  # Raises TypeError now, and not when the status is sent.
        stream.sequence += 1
        stream.is_ended = is_ended(status.state)
        stream.pending.append(replace(status, sequence=stream.sequence, message=message, data=data))
        if len(stream.pending) <= WINDOW:
            self.send(stream.pending[-1])
        return stream.sequence

    async def drain(self, launch: int, pending_max: int = WINDOW) -> None:
        """Wait until at most `pending_max` statuses of the task are unacknowledged."""
        while (stream := self._streams.get(launch)) and len(stream.pending) > pending_max:
            self._acknowledged.clear()
            await self._acknowledged.wait()

    async def flush(self) -> None:
        """Wait until the agent has acknowledged the statuses of all tasks."""
        while waiting := [launch for launch, each in self._streams.items() if each.pending]:
            for launch in waiting:
                await self.drain(launch, 0)

    def send(self, message: ExecutorMessage) -> None:
        """Send a message, or drop it if the agent is disconnected."""
        if self._writer is not None:
            self._writer.write(encode_executor_message(message))

    async def _serve_connection(self) -> bool:
        """Serve one connection until it closes. Return whether the subscription succeeded."""
        reader, writer = await asyncio.open_unix_connection(sock=self._connect())
        writer.write(encode_executor_message(SubscribeExecutor(self._token, tuple(self._streams))))
        try:
            while content := await read_content(reader):
                message = decode_executor_message(content)
                match message:
                    case ExecutorSubscribed():
                        self._writer = writer
                        for stream in self._streams.values():
                            self._send_window(stream, 0)
                    case LaunchInExecutor(launch):
                        if launch in self._streams:
                            continue
                        self._streams[launch] = _Stream()
                    case ExecutorAcknowledge(launch, sequence):
                        self._advance(launch, sequence)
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

    def _advance(self, launch: int, sequence: int) -> None:
        """Drop the acknowledged statuses of a task, and send those that now fit in the window."""
        stream = self._streams.get(launch)
        if stream is None:
            return
        sent = WINDOW
        while stream.pending and stream.pending[0].sequence <= sequence:
            stream.pending.popleft()
            sent -= 1
        self._send_window(stream, max(0, sent))
        if stream.is_ended and not stream.pending:
            del self._streams[launch]
        self._acknowledged.set()

    def _send_window(self, stream: _Stream, start: int) -> None:
        for status in islice(stream.pending, start, WINDOW):
            self.send(status)
