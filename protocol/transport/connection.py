"""One link: its greeting, frames both ways, heartbeats, and its end."""

import asyncio
from collections.abc import Callable
from functools import lru_cache
from typing import Protocol, cast

from protocol.errors import Denied, Malformed, UnknownMessage
from protocol.messages.link import Leader, LinkRefused, LinkRole
from protocol.security.handshake import Agreement
from protocol.support.library_logging import log
from protocol.transport.frames import (
    Body,
    Frame,
    Payload,
    Ping,
    Pong,
    decode_frame,
    decode_payload,
    encode_frame,
)
from protocol.transport.framing import Splitter
from protocol.transport.read_budget import Turns
from protocol.transport.sender import FRAME_OVERHEAD_BYTES, Flushes, Sender
from protocol.transport.sockets import name_remote, tune

ASKED_BYTES_MAX = 4 << 20  # the same of an operator, who need not ask for more than it reads
WRITE_HIGH_BYTES = 256 << 10  # above this a peer is not writable; below, nothing waits for it
FRAMES_PER_TURN_MAX = 64  # one peer must not hold the loop
LINGER_S = 1.0  # after a refusal: the other side reads it and closes
CLOSE_S = 5.0  # after a close: what is still queued may leave
REASON_CHARS_MAX = 200


class Receiver(Protocol):
    """Takes what comes over welcomed links."""

    def connected(self, peer: "Peer") -> None: ...

    def received(self, peer: "Peer", payload: bytes, epoch: int) -> None: ...

    def leader_changed(self, peer: "Peer", leader: Leader) -> None: ...

    def disconnected(self, peer: "Peer", reason: str) -> None: ...


class Greeter(Protocol):
    """One side of a greeting: `ServerHandshake` or `ClientHandshake`."""

    @property
    def agreement(self) -> Agreement | None: ...

    def first(self) -> Body | None: ...

    def receive(self, body: Body) -> Body | None: ...


class PeerOwner(Protocol):
    """Keeps peers: told when a connection stands, is welcomed, and is gone."""

    def opened(self, peer: "Peer") -> None: ...

    def welcomed(self, peer: "Peer") -> Receiver: ...

    def closed(self, peer: "Peer", reason: str) -> None: ...


class Peer(Sender):
    """The other end of one link; becomes open at the welcome and ends once.

    Every fault of the other side ends this link with one log line and nothing else.
    """

    def __init__(
        self,
        greeter: Greeter,
        owner: PeerOwner,
        silence_s: float,
        turns: Turns | None = None,
        flushes: Flushes | None = None,
    ) -> None:
        """`turns`, `flushes`: shared with the owner's other peers, unless this is one of few."""
        super().__init__(flushes)
        self.name = ""
        self.principal = ""
        self.role = LinkRole.UNSET
        self.host = ""  # remote ip
        self.address = ""  # remote ip:port
        self.cluster = ""
        self.refusal: LinkRefused | None = None  # what the other side, or our check of it, said
        self._greeter = greeter
        self._hello = greeter.first()  # the caller's; None on the answering side
        self._owner = owner
        self._receiver: Receiver | None = None
        self._splitter = Splitter()
        self._turns = turns
        self._heartbeat_s = silence_s
        self._silence_s = silence_s
        self._heard_s = 0.0
        self._stepped_s = 0.0  # when the greeting got on: it has few steps, each in its time
        self._is_draining = False
        self._ends_s: float | None = None  # set once ending: when the connection is cut
        self._reason = ""

    def tell_leader(self, leader: Leader) -> None:
        """Queue who leads; nothing happens once the link is not open."""
        if self.is_open:
            self._post(_encode_leader(leader))

    def refuse(self, code: str, text: str, is_retryable: bool = False) -> None:
        """End the link, telling the other side why."""
        if self._ends_s is not None or self._transport is None:
            return
        self._post(encode_frame(Frame(0, LinkRefused(code, text[:REASON_CHARS_MAX], is_retryable))))
        if self._ends_s is None:
            # The other side closes once it has read this; a close now could discard it there.
            self._end(f"refused: {text or code}", LINGER_S)

    def close(self, reason: str = "") -> None:
        """End the link after what is queued has left."""
        if self._ends_s is not None or self._transport is None:
            return
        self.flush()
        self._end(reason or "closed here", CLOSE_S)
        self._transport.close()

    def drop(self, reason: str) -> None:
        """End the link at once; what is queued is lost."""
        if self._transport is None:
            return
        if self._ends_s is None:
            self._end(reason, 0.0)
        self._queue.clear()
        self._queued_bytes = 0
        self._transport.abort()

    def check(self, now_s: float, greeting_s: float) -> None:
        """Do what time asks for: end what overstays, drop who is silent, ping who is idle."""
        if self._ends_s is not None:
            if now_s >= self._ends_s:
                self.drop(self._reason)
        elif not self.is_open:
            if now_s - self._stepped_s > greeting_s and not self._is_draining:
                self._drop_logged("greeting not finished in time")
        elif now_s - self._heard_s > self._silence_s:
            self._drop_logged(f"silent for {self._silence_s:g} s")
        elif now_s - self._spoke_s >= self._heartbeat_s:
            self._post(_PING)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports are stream transports without being asyncio's.
        transport = cast(asyncio.Transport, transport)
        self._transport = transport
        self._heard_s = self._spoke_s = self._stepped_s = self._loop.time()
        transport.set_write_buffer_limits(high=WRITE_HIGH_BYTES)
        self.host, self.address = name_remote(transport.get_extra_info("peername"))
        tune(transport.get_extra_info("socket"))
        self._owner.opened(self)
        if self._ends_s is None and self._hello is not None:
            self._post(encode_frame(Frame(0, self._hello)))

    def connection_lost(self, exc: Exception | None) -> None:
        if self._transport is None:
            return  # the owner said so before
        if self._ends_s is None:
            self._reason = str(exc) if exc is not None else "closed by the other side"
        self._ends_s = 0.0
        self.is_open = False
        self._transport = None
        self._splitter.clear()
        self._queue.clear()
        if self._receiver is not None:
            receiver, self._receiver = self._receiver, None
            try:
                receiver.disconnected(self, self._reason)
            except Exception:
                log.exception("handling of a lost link failed", peer=self.name)
        self._owner.closed(self, self._reason)

    def eof_received(self) -> bool:
        # The transport closes once it has written what is queued, which may be never.
        if self._ends_s is None:
            self._end("closed by the other side", CLOSE_S)
        return False

    def data_received(self, data: bytes) -> None:
        if self._ends_s is not None:
            return
        self._heard_s = self._loop.time()
        if self.is_open and self._splitter.is_empty:
            if data in _HEARTBEATS:
                if data == _PING:
                    self._post(_PONG)
                return
            if self._turns is None or self._turns.has_room:
                payload = decode_payload(data)  # mostly one is all that comes
                if payload is not None and len(data) <= self._splitter.frame_bytes_max:
                    self._handle_safely(self._hand_on, *payload, len(data))
                    return
        self._splitter.feed(data)
        if not self._is_draining:
            self._drain()

    def _drain(self) -> None:
        self._handle_safely(self._handle_frames)

    def _handle_safely(self, handle: Callable[..., None], *what: object) -> None:
        """Let whatever is wrong with a message, or with what we do about it, end this link only."""
        try:
            handle(*what)
        except Malformed as error:
            self._drop_logged(f"malformed message: {error}")
        except Exception:
            log.exception("handling of a message failed", peer=self.name, address=self.address)
            self.drop("handling of a message failed")

    def _hand_on(self, epoch: int, content: bytes, size_bytes: int) -> None:
        if self._turns is not None:
            self._turns.charge(size_bytes)
        assert self._receiver is not None
        self._receiver.received(self, content, epoch)

    def _handle_frames(self) -> None:
        """Handle the frames that are whole, at most FRAMES_PER_TURN_MAX of them in this turn."""
        turns = self._turns
        for _ in range(FRAMES_PER_TURN_MAX):
            if turns is not None and not turns.has_room:
                break
            segments = None if self._ends_s is not None else self._splitter.next_frame()
            if segments is None:
                self._hear_again()
                return
            if turns is not None:
                turns.charge(sum(map(len, segments)))
            self._handle(decode_frame(segments))
        self._drain_later()

    def _drain_later(self) -> None:
        if not self._is_draining and self._transport is not None:
            self._is_draining = True
            self._transport.pause_reading()
        if self._turns is None:
            self._loop.call_soon(self._drain)
        else:
            self._turns.wait(self._drain)

    def _hear_again(self) -> None:
        if self._is_draining and self._transport is not None:
            self._transport.resume_reading()
        self._is_draining = False

    def _handle(self, frame: Frame) -> None:
        body = frame.body
        if isinstance(body, LinkRefused):
            self._take_refusal(body)
        elif self._receiver is None:
            self._greet(body)
        elif isinstance(body, Payload):
            self._receiver.received(self, body.content, frame.epoch)
        elif isinstance(body, Ping):
            self._post(encode_frame(Frame(0, Pong(body.number))))
        elif isinstance(body, Leader) and self._hello is not None:
            self._receiver.leader_changed(self, body)
        elif not isinstance(body, Pong):
            raise UnknownMessage(f"{type(body).__name__} after the welcome")

    def _greet(self, body: Body) -> None:
        self._stepped_s = self._loop.time()
        try:
            answer = self._greeter.receive(body)
        except Denied as denied:
            self._take_refusal(LinkRefused(denied.code, denied.text))
            return
        if isinstance(answer, LinkRefused):
            log.warning("link refused", address=self.address, code=answer.code, reason=answer.text)
            self.refuse(answer.code, answer.text, answer.is_retryable)
            return
        if answer is not None:
            self._post(encode_frame(Frame(0, answer)))
        agreement = self._greeter.agreement
        if agreement is not None:
            self._open(agreement)

    def _open(self, agreement: Agreement) -> None:
        self.name, self.principal = agreement.name, agreement.principal
        self.role, self.cluster = agreement.role, agreement.cluster
        self._heartbeat_s = agreement.heartbeat_s
        self._splitter.frame_bytes_max = agreement.frame_bytes_max
        self.payload_bytes_max = agreement.frame_bytes_max - FRAME_OVERHEAD_BYTES
        if self.role == LinkRole.REPLICA:
            self._turns = None  # who leads must be heard however many others speak
        elif self.role == LinkRole.OPERATOR:
            self._queued_bytes_max = ASKED_BYTES_MAX
        self.is_open = True
        self._receiver = self._owner.welcomed(self)
        self._receiver.connected(self)

    def _take_refusal(self, refusal: LinkRefused) -> None:
        text = "".join(c for c in refusal.text[:REASON_CHARS_MAX] if c.isprintable())
        code = "".join(c for c in refusal.code[:REASON_CHARS_MAX] if c.isprintable())
        self.refusal = LinkRefused(code, text, refusal.is_retryable)
        self.close(f"refused by the other side: {text or code}")

    def _drop_logged(self, reason: str) -> None:
        log.warning("peer dropped", peer=self.name, address=self.address, reason=reason)
        self.drop(reason)

    def _end(self, reason: str, grace_s: float) -> None:
        self.is_open = False
        self._reason = reason
        self._ends_s = self._loop.time() + grace_s


@lru_cache(maxsize=4)
def _encode_leader(leader: Leader) -> bytes:
    return encode_frame(Frame(0, leader))


_PING, _PONG = encode_frame(Frame(0, Ping(0))), encode_frame(Frame(0, Pong(0)))
_HEARTBEATS = (_PONG, _PING)  # known by their bytes: with 10,000 links they are most of what comes
