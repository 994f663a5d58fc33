"""A streaming response of RecordIO records, with heartbeats and a limit for slow readers."""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Mapping

import structlog
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from quorate.gateway.mesos.wire import codec, recordio
from quorate.gateway.mesos.wire.codec import Message

HEARTBEAT: Message = {"type": "HEARTBEAT"}
HEARTBEAT_S = 15.0
BACKLOG_BYTES_MAX = 32 << 20  # Queued records; the one that is being written does not count.
DRAINED_BYTES = 256 << 10
STALL_S_MAX = 120.0  # For the client to make room for one more record.
ABORT_CONNECTION = "abort_connection"  # The server puts this function into the request's state.

log = structlog.get_logger()


class RecordStream(Response):
    """Return it from a handler, and call `send` before or afterwards.

    Each record is one HTTP chunk, because some clients parse chunks separately. `ended` is set,
    and the functions given to `on_end` are called, when the response ends for any reason: `close`,
    a disconnect, or a client that reads too slowly.
    """

    def __init__(
        self,
        media_type: str,
        type_name: str,
        *,
        heartbeat: Message | None = HEARTBEAT,
        heartbeat_s: float = HEARTBEAT_S,
        headers: Mapping[str, str] | None = None,
        backlog_bytes_max: int = BACKLOG_BYTES_MAX,
    ) -> None:
        """`media_type` is the encoding of the records, and the default of Content-Type."""
        self.status_code, self.media_type, self.background = 200, media_type, None
        self.init_headers(headers)
        self.record_type, self._type_name = media_type, type_name
        self._heartbeat, self._heartbeat_s = heartbeat, heartbeat_s
        self._backlog: deque[bytes] = deque()
        self._backlog_bytes, self._backlog_bytes_max = 0, backlog_bytes_max
        self._callbacks: list[Callable[[], object]] = []
        self._has_work, self._has_room = asyncio.Event(), asyncio.Event()
        self._is_too_slow = asyncio.Event()
        self.is_open = True
        self.ended = asyncio.Event()

    def send(self, message: Message) -> None:
        """Queue a message without blocking. A stream that is no longer open ignores it."""
        if self.is_open:
            self.send_encoded(codec.encode(message, self.record_type, self._type_name))

    def send_encoded(self, record: bytes) -> None:
        """Like `send`, for a record that was encoded once for many streams."""
        if not self.is_open:
            return
        # The first record is exempt, because it may hold the state of a whole cluster.
        if self._backlog and self._backlog_bytes - len(self._backlog[0]) > self._backlog_bytes_max:
            self.close()
            self._is_too_slow.set()
            return
        self._backlog.append(recordio.frame(record))
        self._backlog_bytes += len(self._backlog[-1])
        self._has_work.set()

    async def drain(self) -> None:
        """Wait until the backlog is short. A producer that can pause calls it after `send`."""
        while self.is_open and self._backlog_bytes > DRAINED_BYTES:
            self._has_room.clear()
            await self._has_room.wait()

    def close(self) -> None:
        """End the response after the queued records."""
        self.is_open = False
        self._has_work.set()
        self._has_room.set()

    def on_end(self, callback: Callable[[], object]) -> None:
        if self.ended.is_set():
            callback()
        else:
            self._callbacks.append(callback)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        writing = asyncio.ensure_future(self._write(send))
        others = (wait_for_disconnect(receive), self._is_too_slow.wait(), self._send_heartbeats())
        tasks = [writing, *map(asyncio.ensure_future, others)]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if writing.done():
                writing.result()
        finally:
            for task in tasks:
                task.cancel()
            self._end()
        if self._is_too_slow.is_set():
            log.warning("closing a stream whose client reads too slowly", peer=scope.get("client"))
            if abort := scope.get("state", {}).get(ABORT_CONNECTION):
                abort()
                await wait_for_disconnect(receive)

    async def _write(self, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        while self.is_open or self._backlog:
            await self._has_work.wait()
            self._has_work.clear()
            while self._backlog:
                chunk = self._backlog.popleft()
                self._backlog_bytes -= len(chunk)
                if not await self._write_chunk(send, chunk):
                    return
                if self._backlog_bytes <= DRAINED_BYTES:
                    self._has_room.set()
        await self._write_chunk(send, b"")

    async def _write_chunk(self, send: Send, chunk: bytes) -> bool:
        """Return whether the client made room in time. An empty chunk ends the response."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(STALL_S_MAX):
                await send({"type": "http.response.body", "body": chunk, "more_body": bool(chunk)})
                return True
        self._is_too_slow.set()
        return False

    async def _send_heartbeats(self) -> None:
        while True:
            await asyncio.sleep(self._heartbeat_s)
            if self._heartbeat is not None:
                self.send(self._heartbeat)

    def _end(self) -> None:
        self.close()
        self._backlog.clear()
        self.ended.set()
        while self._callbacks:
            self._callbacks.pop(0)()


async def wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
