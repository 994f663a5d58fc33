"""The sending half of a link: frames leave together, in order, and never pile up without end."""

import asyncio
from abc import abstractmethod
from collections.abc import Callable

from protocol.support.library_logging import log
from protocol.transport.frames import encode_payload
from protocol.transport.framing import GREETING_BYTES_MAX


class Flushes:
    """Those that are due of one server's peers."""

    def __init__(self) -> None:
        self._due: list[Callable[[], None]] = []

    def add(self, flush: Callable[[], None]) -> None:
        """Have a peer's queue written in the next turn of the event loop at the latest."""
        if not self._due:
            asyncio.get_running_loop().call_soon(self.make)
        self._due.append(flush)

    def make(self) -> None:
        """Write all that is queued now."""
        due, self._due = self._due, []
        for flush in due:
            flush()


QUEUED_BYTES_MAX = 16 << 20  # a peer that is this far behind is dropped: memory has an end
FRAME_OVERHEAD_BYTES = 256  # what a frame adds around its payload, generously


class Sender(asyncio.Protocol):
    """Sends to one peer; frames of one turn of the event loop leave in one write."""

    name: str
    is_open = False  # welcomed and not ending

    def __init__(self, flushes: Flushes | None) -> None:
        """`flushes`: shared with the owner's other peers, unless this is one of few."""
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._spoke_s = 0.0
        self.payload_bytes_max = GREETING_BYTES_MAX  # the biggest that the other side takes
        self._flush_soon = self._loop.call_soon if flushes is None else flushes.add
        self._queue: list[bytes] = []
        self._queued_bytes_max = QUEUED_BYTES_MAX
        self._queued_bytes = 0  # in the queue
        self._unsent_bytes = 0  # in the transport, at the last look
        self._is_paused = False
        self._ready: Callable[[], None] | None = None  # called when it is writable

    @abstractmethod
    def refuse(self, code: str, text: str, is_retryable: bool = False) -> None:
        """End the link, telling the other side why."""

    @abstractmethod
    def _drop_logged(self, reason: str) -> None:
        """End the link at once."""

    @property
    def is_writable(self) -> bool:
        """Whether more may be sent without it only piling up."""
        return self.is_open and not self._is_paused

    def send(self, payload: bytes, epoch: int = 0) -> None:
        """Queue a payload, decided under `epoch`; nothing happens once the link is not open.

        A payload over `payload_bytes_max` ends the link, as does a queue over its bound:
        a message must not vanish from the middle of a stream.
        """
        if self._may_send(payload):
            self._post(*encode_payload(epoch, payload))

    def send_at_once(self, payload: bytes) -> None:
        """Send without waiting for what else this turn of the event loop may bring."""
        if not self._may_send(payload):
            return
        if self._transport is None or self._queue or self._is_paused:
            self._post(*encode_payload(0, payload))
            self.flush()
        else:
            self._transport.writelines(encode_payload(0, payload))
            self._spoke_s = self._loop.time()

    def _may_send(self, payload: bytes) -> bool:
        if self.is_open and len(payload) > self.payload_bytes_max:
            text = f"a payload of {len(payload)} bytes; at most {self.payload_bytes_max}"
            log.error("message too large to send", peer=self.name, reason=text)
            self.refuse("TOO_LARGE", text, is_retryable=True)
        return self.is_open

    def when_writable(self, ready: Callable[[], None]) -> None:
        """Have this called once the peer is writable, instead of what waited for that before."""
        self._ready = ready
        self._loop.call_soon(self._tell_ready)

    def flush(self) -> None:
        """Write what is queued now, rather than at the end of this turn of the event loop."""
        if self._transport is None or not self._queue:
            return
        self._transport.writelines(self._queue)
        self._queue.clear()
        self._queued_bytes = 0
        self._unsent_bytes = self._transport.get_write_buffer_size()
        self._spoke_s = self._loop.time()

    def pause_writing(self) -> None:
        self._is_paused = True

    def resume_writing(self) -> None:
        self._is_paused = False
        self._tell_ready()

    def _tell_ready(self) -> None:
        if self.is_writable and self._ready is not None:
            ready, self._ready = self._ready, None
            ready()

    def _post(self, *frame: bytes) -> None:
        """Queue a frame, whole or in pieces."""
        transport, size = self._transport, sum(map(len, frame))
        assert transport is not None
        if self._queued_bytes + self._unsent_bytes + size > self._queued_bytes_max:
            self._unsent_bytes = transport.get_write_buffer_size()
            if self._queued_bytes + self._unsent_bytes + size > self._queued_bytes_max:
                self._drop_logged(f"over {self._queued_bytes_max} bytes are queued for it")
                return
        if not self._queue:
            self._flush_soon(self.flush)
        self._queue += frame
        self._queued_bytes += size
