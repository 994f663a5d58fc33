"""A native exec or attach session, whose output goes to Mesos streams of ProcessIO records."""

import asyncio
import contextlib
import signal
import time

from protocol.errors import Disconnected
from protocol.messages.operator import (
    AttachToTask,
    ExecInTask,
    Failed,
    OperatorMessage,
    StreamEnded,
    StreamInput,
    StreamOutput,
)
from protocol.transport.operator_client import DEADLINE_S, OperatorClient, ResponseStream
from quorate.gateway.errors import status_of
from quorate.gateway.mesos.translation.values import write_bytes
from quorate.gateway.mesos.wire.streams import RecordStream
from schedulers.sdk.http.errors import HttpError, unavailable

CREDIT_BYTES = 256 << 10  # The flow control window, fixed by protocol/operator.capnp.
CHUNK_BYTES = 64 << 10
STREAM_TYPES = {1: "STDOUT", 2: "STDERR"}


class Session:
    """It owns its connection to the agent. Closing that connection ends an exec command."""

    def __init__(self, principal: str) -> None:
        self.principal = principal
        self.has_input = False  # Whether a request is sending input. Mesos allows only one.
        self.ended = asyncio.Event()
        self.ended_s = 0.0
        self.wait_status = int(signal.SIGKILL)  # It stays so if the connection ends first.
        self._outputs: list[RecordStream] = []
        self._stream: ResponseStream | None = None
        self._relaying: asyncio.Task[None] | None = None
        self._sent_bytes = self._accepted_bytes = self._received_bytes = 0
        self._has_credit = asyncio.Event()

    async def start(self, client: OperatorClient, request: ExecInTask | AttachToTask) -> None:
        """Start the command. Raises: HttpError, Unavailable."""
        try:
            async with asyncio.timeout(DEADLINE_S):
                stream = await client.begin(request)
                first = await stream.receive()
            if isinstance(first, Failed):
                status = 503 if first.reason == "TOO_MANY" else status_of(first.reason)
                raise HttpError(status, first.text or first.reason)
        except BaseException as error:
            await client.close()
            if isinstance(error, TimeoutError):
                raise unavailable(f"the command did not start in {DEADLINE_S:g} s") from None
            raise
        self._stream = stream
        self._relaying = asyncio.ensure_future(self._relay(client, stream, first))

    def add_output(self, output: RecordStream) -> None:
        """Send all further output to this stream too, and close it at the end."""
        if self.ended.is_set():
            output.close()
        else:
            self._outputs.append(output)
            output.on_end(lambda: self._outputs.remove(output))

    async def write(self, content: bytes) -> None:
        """Send input, and wait while the command does not read. An ended session discards it."""
        for start in range(0, len(content), CHUNK_BYTES):
            chunk = content[start : start + CHUNK_BYTES]
            await self.flush(CREDIT_BYTES - len(chunk))
            self._sent_bytes += len(chunk)
            self.send(StreamInput(content=chunk))

    async def flush(self, pending_bytes_max: int = 0) -> None:
        """Wait until the agent has written the input, except for this many bytes."""
        while self._stream and self._sent_bytes - self._accepted_bytes > pending_bytes_max:
            self._has_credit.clear()
            await self._has_credit.wait()

    def send(self, message: StreamInput) -> None:
        if self._stream is not None:
            self._stream.send(message)

    def close(self) -> None:
        """Detach from a task, or end a command with SIGHUP and then SIGKILL."""
        if self._relaying is not None and not self.ended.is_set():
            self._relaying.cancel()

    async def _relay(
        self, client: OperatorClient, stream: ResponseStream, message: OperatorMessage
    ) -> None:
        try:
            with contextlib.suppress(Disconnected):
                while isinstance(message, StreamOutput):
                    await self._take(message)
                    message = await stream.receive()
            if isinstance(message, StreamEnded):
                self.wait_status = message.signal or message.exit_code << 8
                if message.text:
                    self._publish("STDERR", f"{message.text}\n".encode())
        finally:
            self._stream, self.ended_s = None, time.monotonic()
            self.ended.set()
            self._has_credit.set()
            for output in self._outputs:
                output.close()
            await client.close()

    async def _take(self, message: StreamOutput) -> None:
        if message.taken > self._accepted_bytes:
            self._accepted_bytes = message.taken
            self._has_credit.set()
        if message.content:
            self._publish(STREAM_TYPES[message.stream], message.content)
            for output in tuple(self._outputs):
                await output.drain()
            self._received_bytes += len(message.content)
            self.send(StreamInput(taken=self._received_bytes))

    def _publish(self, kind: str, content: bytes) -> None:
        record = {"type": "DATA", "data": {"type": kind, "data": write_bytes(content)}}
        for output in self._outputs:
            output.send(record)
