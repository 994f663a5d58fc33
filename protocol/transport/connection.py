"""One TCP connection: its handshake, incoming frames, heartbeats and shutdown."""

import asyncio
from collections.abc import Callable
from functools import lru_cache
from typing import Protocol, cast

from protocol.errors import Denied, Malformed, UnknownMessage
from protocol.messages.link import Hello, Leader, LinkRefused, LinkRole
from protocol.security.directory import Account
from protocol.security.handshake import Agreement, ServerHandshake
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
from protocol.transport.framing import FrameSplitter
from protocol.transport.read_budget import ReadBudget
from protocol.transport.sender import FRAME_OVERHEAD_BYTES, FlushQueue, Sender
from protocol.transport.sockets import name_remote, tune

# The send queue limit for an operator, which can wait for one response before requesting more.
OPERATOR_QUEUED_BYTES_MAX = 4 << 20
WRITE_HIGH_BYTES = 256 << 10  # Above this many buffered bytes, `is_writable` is false.
# Frames per event-loop iteration, so that one peer cannot starve the rest.
FRAMES_PER_TURN_MAX = 64
LINGER_S = 1.0  # After a refusal, the time for the remote side to read it and close.
CLOSE_S = 5.0  # After `close`, the time for queued data to be sent.
REASON_CHARS_MAX = 200
NO_ANNOUNCEMENT = Leader()


class Receiver(Protocol):
    """Callbacks for connections that have completed the handshake."""

    def connected(self, peer: "Peer") -> None: ...

    def received(self, peer: "Peer", payload: bytes, epoch: int) -> None: ...

    def leader_changed(self, peer: "Peer", leader: Leader) -> None: ...

    def disconnected(self, peer: "Peer", reason: str) -> None: ...


class Handshake(Protocol):
    """One side of a handshake: `ServerHandshake` or `ClientHandshake`."""

    @property
    def agreement(self) -> Agreement | None: ...

    def first(self) -> Body | None: ...

    def receive(self, body: Body) -> Body | None: ...


Greeter = Handshake  # Alias for programs that use the earlier name.


class PeerOwner(Protocol):
    """Callbacks for a connection's lifecycle: TCP established, handshake complete, closed."""

    def opened(self, peer: "Peer") -> None: ...

    def welcomed(self, peer: "Peer") -> Receiver: ...

    def closed(self, peer: "Peer", reason: str) -> None: ...


class Peer(Sender):
    """One connection to a remote process. It opens after the handshake and cannot be reopened.

    Any protocol violation by the remote side is logged once and closes only this connection.
    """

    def __init__(
        self,
        greeter: Handshake,
        owner: PeerOwner,
        silence_s: float,
        turns: ReadBudget | None = None,
        flushes: FlushQueue | None = None,
    ) -> None:
        """A server shares `turns` and `flushes` among its connections; a client omits them."""
        super().__init__(flushes)
        self.name = ""
        self.principal = ""
        self.role = LinkRole.UNSET
        self.host = ""  # The remote IP address.
        self.address = ""  # The remote ip:port.
        self.local_host = ""  # The local IP address.
        self.cluster = ""
        self.is_encrypted = False
        self.agreement: Agreement | None = None  # Set when the connection opens.
        self.announcement = NO_ANNOUNCEMENT  # The last one that the server sent to this client.
        # Set if the server refused, or failed the client's checks.
        self.refusal: LinkRefused | None = None
        self._handshake = greeter
        self._hello = greeter.first()  # None on the server side.
        self._owner = owner
        self._receiver: Receiver | None = None
        self._splitter = FrameSplitter()
        self._read_budget = turns
        self._heartbeat_s = silence_s
        self._silence_s = silence_s
        self._standby_factor = 1
        self._last_received_s = 0.0
        self._handshake_step_s = (
            0.0  # Time of the last handshake step; each step has its own timeout.
        )
        self._is_draining = False
        self._ends_s: float | None = None  # While closing, the time at which to abort.
        self._reason = ""

    @property
    def account(self) -> Account | None:
        """The client's account at the time of the handshake. None if the server is insecure."""
        return None if self.agreement is None else self.agreement.account

    @property
    def rejected_hello(self) -> Hello | None:
        """The unauthenticated Hello of a client whose secret this server has refused."""
        return self._handshake.rejected if isinstance(self._handshake, ServerHandshake) else None

    @property
    def certificate(self) -> bytes:
        """The remote side's certificate in DER format, or b"" if it presented none."""
        return b""

    def send_leader(self, leader: Leader) -> None:
        """Queue a leader announcement. Does nothing if the connection is not open."""
        if self.is_open:
            if self.role == LinkRole.AGENT:
                self.set_standby_factor(leader.standby_factor or 1)
            self._post(_encode_leader(leader))

    tell_leader = send_leader  # Alias for programs that use the earlier name.

    def set_standby_factor(self, factor: int) -> None:
        """Multiply the heartbeat interval and the silence timeout. A lower factor restarts both."""
        if factor < self._standby_factor:
            self._last_received_s = self._last_sent_s = self._loop.time()
        self._standby_factor = factor

    def refuse(self, code: str, text: str, is_retryable: bool = False) -> None:
        """Send a refusal and close the connection."""
        if self._ends_s is not None or self._transport is None:
            return
        self._post(encode_frame(Frame(0, LinkRefused(code, text[:REASON_CHARS_MAX], is_retryable))))
        if self._ends_s is None:
            # Let the remote side close first: closing now could discard the refusal unread.
            self._end(f"refused: {text or code}", LINGER_S)

    def close(self, reason: str = "") -> None:
        """Close the connection after the queued data is sent."""
        if self._ends_s is not None or self._transport is None:
            return
        self.flush()
        self._end(reason or "closed locally", CLOSE_S)
        self._transport.close()

    def drop(self, reason: str) -> None:
        """Abort the connection and discard the queued data."""
        if self._transport is None:
            return
        if self._ends_s is None:
            self._end(reason, 0.0)
        self._queue.clear()
        self._queued_bytes = 0
        self._transport.abort()

    def check(self, now_s: float, greeting_s: float) -> None:
        """Enforce the close, handshake and silence timeouts, and ping an idle connection.

        A peer is not timed out while this side has paused reading from it.
        """
        silence_s = self._silence_s * self._standby_factor
        if self._ends_s is not None:
            if now_s >= self._ends_s:
                self.drop(self._reason)
        elif not self.is_open:
            if now_s - self._handshake_step_s > greeting_s and not self._is_draining:
                self._drop_logged("handshake timed out")
        elif now_s - self._last_received_s > silence_s and not self._is_draining:
            self._drop_logged(f"nothing received for {silence_s:g} s")
        elif now_s - self._last_sent_s >= self._heartbeat_s * self._standby_factor:
            self._post_at_once(_PING)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # uvloop's transports implement the interface but do not subclass asyncio's.
        transport = cast(asyncio.Transport, transport)
        self._transport = transport
        self._last_received_s = self._last_sent_s = self._handshake_step_s = self._loop.time()
        transport.set_write_buffer_limits(high=WRITE_HIGH_BYTES)
        self.host, self.address = name_remote(transport.get_extra_info("peername"))
        self.local_host = name_remote(transport.get_extra_info("sockname"))[0]
        tune(transport.get_extra_info("socket"))
        self._owner.opened(self)
        if self._ends_s is None:
            self._begin_handshake()

    def _begin_handshake(self) -> None:
        if self._hello is not None:
            self._post(encode_frame(Frame(0, self._hello)))

    def connection_lost(self, exc: Exception | None) -> None:
        if self._transport is None:
            return  # The owner has already called this.
        if self._ends_s is None:
            self._reason = str(exc) if exc is not None else "closed by the peer"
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
                log.exception("the disconnect handler failed", peer=self.name)
        self._owner.closed(self, self._reason)

    def eof_received(self) -> bool:
        # The transport closes only after its buffer drains, which may never happen.
        if self._ends_s is None:
            self._end("closed by the peer", CLOSE_S)
        return False

    def data_received(self, data: bytes) -> None:
        if self._ends_s is not None:
            return
        self._last_received_s = self._loop.time()
        if self.is_open and self._splitter.is_empty:
            if data in _HEARTBEATS:
                if data == _PING:
                    self._post(_PONG)
                return
            if self._read_budget is None or self._read_budget.has_room:
                payload = decode_payload(data)  # Fast path: a read usually holds exactly one frame.
                if payload is not None and len(data) <= self._splitter.frame_bytes_max:
                    self._handle_safely(self._deliver, *payload, len(data))
                    return
        self._splitter.feed(data)
        if not self._is_draining:
            self._drain()

    def _drain(self) -> None:
        self._handle_safely(self._handle_frames)

    def _handle_safely(self, handle: Callable[..., None], *args: object) -> None:
        """Call a handler. Any error in the message or the handler closes only this connection."""
        try:
            handle(*args)
        except Malformed as error:
            self._drop_logged(f"malformed message: {error}")
        except Exception:
            log.exception("the message handler failed", peer=self.name, address=self.address)
            self.drop("the message handler failed")

    def _deliver(self, epoch: int, content: bytes, size_bytes: int) -> None:
        if self._read_budget is not None:
            self._read_budget.charge(size_bytes)
        assert self._receiver is not None
        self._receiver.received(self, content, epoch)

    def _handle_frames(self) -> None:
        """Handle complete frames, at most `FRAMES_PER_TURN_MAX` in this event-loop iteration."""
        turns = self._read_budget
        for _ in range(FRAMES_PER_TURN_MAX):
            if turns is not None and not turns.has_room:
                break
            segments = None if self._ends_s is not None else self._splitter.next_frame()
            if segments is None:
                self._resume_reading()
                return
            if turns is not None:
                turns.charge(sum(map(len, segments)))
            self._handle(decode_frame(segments))
        self._drain_later()

    def _drain_later(self) -> None:
        if not self._is_draining and self._transport is not None:
            self._is_draining = True
            self._transport.pause_reading()
        if self._read_budget is None:
            self._loop.call_soon(self._drain)
        else:
            self._read_budget.wait(self._drain)

    def _resume_reading(self) -> None:
        if self._is_draining and self._transport is not None:
            self._transport.resume_reading()
            self._last_received_s = self._loop.time()
        self._is_draining = False

    def _handle(self, frame: Frame) -> None:
        body = frame.body
        if isinstance(body, LinkRefused):
            self._take_refusal(body)
        elif self._receiver is None:
            self._handle_handshake(body)
        elif isinstance(body, Payload):
            self._receiver.received(self, body.content, frame.epoch)
        elif isinstance(body, Ping):
            self._post(encode_frame(Frame(0, Pong(body.number))))
        elif isinstance(body, Leader) and self._hello is not None:
            self.announcement = body
            self._receiver.leader_changed(self, body)
        elif not isinstance(body, Pong):
            raise UnknownMessage(f"unexpected {type(body).__name__} after the handshake")

    def _handle_handshake(self, body: Body) -> None:
        self._handshake_step_s = self._loop.time()
        try:
            answer = self._handshake.receive(body)
        except Denied as denied:
            self._take_refusal(LinkRefused(denied.code, denied.text))
            return
        if isinstance(answer, LinkRefused):
            log.warning(
                "handshake refused", address=self.address, code=answer.code, reason=answer.text
            )
            self.refuse(answer.code, answer.text, answer.is_retryable)
            return
        if answer is not None:
            self._post(encode_frame(Frame(0, answer)))
        agreement = self._handshake.agreement
        if agreement is not None:
            self._open(agreement)
        elif isinstance(self._handshake, ServerHandshake):
            self._splitter.frame_bytes_max = self._handshake.frame_bytes_max

    def _open(self, agreement: Agreement) -> None:
        self.agreement = agreement
        self.name, self.principal = agreement.name, agreement.principal
        self.role, self.cluster = agreement.role, agreement.cluster
        self._heartbeat_s = agreement.heartbeat_s
        self._splitter.frame_bytes_max = agreement.frame_bytes_max
        self.payload_bytes_max = agreement.frame_bytes_max - FRAME_OVERHEAD_BYTES
        if self.role == LinkRole.REPLICA:
            # Raft traffic is exempt from the read budget, so that heartbeats are not delayed.
            self._read_budget = None
        elif self.role == LinkRole.OPERATOR:
            self._queued_bytes_max = OPERATOR_QUEUED_BYTES_MAX
        self.is_open = True
        self._receiver = self._owner.welcomed(self)
        self._receiver.connected(self)

    def _take_refusal(self, refusal: LinkRefused) -> None:
        text = "".join(c for c in refusal.text[:REASON_CHARS_MAX] if c.isprintable())
        code = "".join(c for c in refusal.code[:REASON_CHARS_MAX] if c.isprintable())
        self.refusal = LinkRefused(code, text, refusal.is_retryable)
        self.close(f"refused by the peer: {text or code}")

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
# Recognized by their bytes without decoding: with 10,000 connections, most frames are heartbeats.
_HEARTBEATS = (_PONG, _PING)
