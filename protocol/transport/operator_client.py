"""Request/response client for the operator API of the leader or of an agent."""

import asyncio
import random
from collections.abc import Callable
from dataclasses import replace

from protocol.codecs.operator import decode_operator_message, encode_operator_message
from protocol.errors import Denied, Disconnected, Overloaded, TimedOut, Unavailable
from protocol.messages.link import Leader
from protocol.messages.operator import (
    AskMember,
    ChangeOnce,
    Failed,
    OperatorMessage,
    SetSecret,
    ToldByMember,
)
from protocol.model.operator_calls import Change, ReadRequest
from protocol.security.handshake import LinkIdentity
from protocol.support.jitter import default_rng
from protocol.transport.connection import Peer
from protocol.transport.leader_tracker import LeaderTracker
from protocol.transport.reconnecting_client import ReconnectingClient
from protocol.transport.sockets import may_carry_secrets

DEADLINE_S = 10.0
LEADER_WAIT_S = 1.0  # How long to wait for a leader announcement before using any master.
CONNECT_FAILURES_MAX = 3  # Failed attempts per address before `connect` gives up; about a second.
RETRY_S = 0.2
STALE_AFTER_S = 2.0  # Time without a leader before a stale read; longer than an election.
CONNECTIONS_MAX = 16  # Limits the connections opened by following leaders at new addresses.
PENDING_MAX = 1024
RETRIED = frozenset({"NOT_LEADER", "OVERLOADED", "UNAVAILABLE"})


class ResponseStream:
    """A streaming request, bound to one connection for its whole lifetime."""

    def __init__(self, peer: Peer, call: int) -> None:
        self.peer = peer
        self._call = call
        # Bounded by the stream's flow control.
        self._messages: asyncio.Queue[OperatorMessage | str] = asyncio.Queue()

    def take(self, part: OperatorMessage | str) -> None:
        """Queue a received message, or the reason why the connection closed."""
        self._messages.put_nowait(part)

    def send(self, message: OperatorMessage) -> None:
        """Send a further message of this request."""
        self.peer.send(encode_operator_message(replace(message, call=self._call)))

    async def receive(self) -> OperatorMessage:
        """Return the next message of the response. Raises: Disconnected."""
        part = await self._messages.get()
        if isinstance(part, str):
            raise Disconnected(f"the connection to {self.peer.name} was lost: {part}")
        return part


class OperatorClient:
    """Send operator requests to the leader, following failovers, or to one agent.

    Create a client with `connect` or `connect_agent`, and close it with `close`.
    """

    def __init__(
        self,
        identity: LinkIdentity,
        deadline_s: float,
        asks_leader: bool,
        rng: random.Random | None = None,
    ) -> None:
        self._identity = identity
        self._deadline_s = deadline_s
        self._asks_leader = asks_leader
        self._rng = rng or default_rng()  # For jitter and idempotency tokens.
        self._connections: dict[str, ReconnectingClient] = {}
        self._tracker = LeaderTracker()
        self._open: dict[Peer, None] = {}
        self._calls = 0
        self._pending: dict[int, tuple[Peer, asyncio.Future[OperatorMessage]]] = {}
        self._streams: dict[int, ResponseStream] = {}
        self._changed = asyncio.Event()  # Set when a connection or the leader changes.
        self._last_error = ""  # Why the last attempt of a request failed.
        self._is_stale_reported = False
        # If set, enables stale reads while there is no leader, and is called for the first one.
        self.on_stale_read: Callable[[ToldByMember], None] | None = None

    @classmethod
    async def connect(
        cls,
        addresses: tuple[str, ...],
        identity: LinkIdentity,
        deadline_s: float = DEADLINE_S,
        rng: random.Random | None = None,
    ) -> "OperatorClient":
        """Return a client for these masters as soon as one connection is open.

        Raises: Unavailable if no master responds; Denied if all of them refuse; ValueError if an
        address is invalid.
        """
        client = cls(identity, deadline_s, asks_leader=True, rng=rng)
        client._tracker = LeaderTracker(masters=len(dict.fromkeys(addresses)))
        await client._open_connections(addresses)
        return client

    @classmethod
    async def connect_agent(
        cls, address: str, identity: LinkIdentity, deadline_s: float = DEADLINE_S
    ) -> "OperatorClient":
        """Return a connected client for the agent at `address`. Raises: the errors of `connect`."""
        client = cls(identity, deadline_s, asks_leader=False)
        await client._open_connections((address,))
        return client

    async def ask(
        self, message: OperatorMessage, deadline_s: float | None = None
    ) -> OperatorMessage:
        """Send a request and return its response, retrying across failovers and reconnections.

        A change carries an idempotency token, so retries apply it only once. A task's secret is
        never sent without TLS; the response is then `Failed`.
        Raises: TimedOut at the deadline; Unavailable if the response cannot be sent; Overloaded if
        `PENDING_MAX` requests are pending.
        """
        timeout_s = self._deadline_s if deadline_s is None else deadline_s
        if len(self._pending) >= PENDING_MAX:
            raise Overloaded(f"{PENDING_MAX} requests are already pending")
        self._last_error = ""
        needs_tls = isinstance(message, SetSecret)
        if isinstance(message, Change):
            token = f"{self._rng.getrandbits(128):032x}"
            message = ChangeOnce(token=token, change=encode_operator_message(message))
        try:
            async with asyncio.timeout(timeout_s):
                return await self._ask_until_answered(message, needs_tls=needs_tls)
        except TimeoutError:
            hint = "; the change may still be applied: check before you retry"
            text = f"{self._explain()}{hint if isinstance(message, ChangeOnce) else ''}"
            raise TimedOut(f"no response in {timeout_s:g} s: {text}") from None

    async def begin(self, message: OperatorMessage) -> ResponseStream:
        """Send a streaming request. The stream lasts until the client is closed."""
        peer = await self._find_peer()
        self._calls += 1
        stream = self._streams[self._calls] = ResponseStream(peer, self._calls)
        stream.send(message)
        return stream

    async def close(self) -> None:
        """Close all connections and fail the pending requests."""
        for _, answer in self._pending.values():
            if not answer.done():
                answer.set_exception(Unavailable("the client was closed"))
        for connection in self._connections.values():
            await connection.stop()

    def connected(self, peer: Peer) -> None:
        """Record an open connection."""
        self._open[peer] = None
        self._changed.set()

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Deliver a response to its stream or pending request."""
        answer = decode_operator_message(payload)
        stream = self._streams.get(answer.call)
        if stream is not None and stream.peer is peer:
            stream.take(answer)
            return
        asked = self._pending.get(answer.call)
        if asked is not None and asked[0] is peer and not asked[1].done():
            asked[1].set_result(answer)

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        """Handle a master's leader announcement."""
        if self._tracker.record(peer, leader):
            self._follow(leader.address)
        self._changed.set()

    def disconnected(self, peer: Peer, reason: str) -> None:
        """Fail the requests and streams of a closed connection."""
        self._open.pop(peer, None)
        self._tracker.forget(peer)
        for stream in self._streams.values():
            if stream.peer is peer:
                stream.take(reason)
        for asked, answer in self._pending.values():
            if asked is peer and not answer.done():
                answer.set_exception(
                    Disconnected(reason) if peer.refusal is None else Unavailable(reason)
                )
        self._changed.set()

    async def _open_connections(self, addresses: tuple[str, ...]) -> None:
        if not addresses:
            raise ValueError("no address is given")
        for address in dict.fromkeys(addresses):
            self._connections[address] = self._make_connection(address)
        for connection in self._connections.values():
            connection.start()
        try:
            async with asyncio.timeout(self._deadline_s):
                while not self._open:
                    self._raise_if_all_failed()
                    await self._await_change()
        except TimeoutError:
            await self.close()
            raise Unavailable(self._explain()) from None
        except BaseException:
            await self.close()
            raise

    def _make_connection(self, address: str) -> ReconnectingClient:
        return ReconnectingClient(
            address, self._identity, self, self._rng, on_ended=self._on_attempt_ended
        )

    def _on_attempt_ended(self, connection: ReconnectingClient) -> None:
        self._changed.set()

    def _follow(self, address: str) -> None:
        """Connect to a leader that is not among the configured addresses."""
        if not address or address in self._connections or self._tracker.leader is not None:
            return
        if not self._asks_leader or len(self._connections) >= CONNECTIONS_MAX:
            return
        try:
            connection = self._make_connection(address)
        except ValueError:
            return  # Ignore an invalid address; another master may announce a valid one.
        self._connections[address] = connection
        connection.start()

    def _raise_if_all_failed(self) -> None:
        connections = self._connections.values()
        refused = [connection for connection in connections if connection.refusal is not None]
        if len(refused) == len(connections):
            assert refused[0].refusal is not None
            code, text = refused[0].refusal
            raise Denied(code, f"{text} (from {refused[0].address})")
        if all(connection.failures >= CONNECT_FAILURES_MAX for connection in connections):
            raise Unavailable(self._explain())

    async def _ask_until_answered(
        self, message: OperatorMessage, *, needs_tls: bool
    ) -> OperatorMessage:
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        while True:
            peer = await self._find_peer()
            if needs_tls and not may_carry_secrets(peer):
                text = f"the secret was not sent, because the connection to {peer.name} has no TLS"
                return Failed(0, "NOT_PERMITTED", f"{text}; remove `disable_tls` on both sides")
            try:
                answer = await self._ask_once(peer, message)
            except Disconnected as gone:
                self._last_error = f"the connection to {peer.name} was lost ({gone})"
                continue
            if not isinstance(answer, Failed) or answer.reason not in RETRIED:
                return answer
            self._last_error = f"{peer.name} replied {answer.reason} {answer.text}".rstrip()
            self._follow(answer.leader)
            is_late = loop.time() - began_s > STALE_AFTER_S and self._tracker.leader is None
            if is_late and self.on_stale_read is not None and isinstance(message, ReadRequest):
                known = await self._read_stale(message)
                if known is not None:
                    return known
            await asyncio.sleep(self._rng.uniform(0, RETRY_S))

    async def _read_stale(self, message: ReadRequest) -> OperatorMessage | None:
        """Return the possibly stale response of the master with the highest applied index."""
        question = AskMember(question=encode_operator_message(message))
        asked = [self._ask_once(peer, question) for peer in tuple(self._open)]
        responses = await asyncio.gather(*asked, return_exceptions=True)
        known = [answer for answer in responses if isinstance(answer, ToldByMember)]
        if not known:
            return None
        newest = max(known, key=lambda answer: answer.index)
        if self.on_stale_read is not None and not self._is_stale_reported:
            self._is_stale_reported = True
            self.on_stale_read(newest)
        return decode_operator_message(newest.answer)

    async def _ask_once(self, peer: Peer, message: OperatorMessage) -> OperatorMessage:
        self._calls += 1
        call = self._calls
        answer: asyncio.Future[OperatorMessage] = asyncio.get_running_loop().create_future()
        self._pending[call] = (peer, answer)
        try:
            peer.send(encode_operator_message(replace(message, call=call)))
            return await answer
        finally:
            del self._pending[call]

    async def is_encrypted(self) -> bool:
        """Return whether the connection that carries the calls uses TLS. Raises: TimedOut."""
        try:
            async with asyncio.timeout(self._deadline_s):
                return (await self._find_peer()).is_encrypted
        except TimeoutError:
            raise TimedOut(f"no leader responded within {self._deadline_s:g} s") from None

    async def _find_peer(self) -> Peer:
        """Return the leader's connection or, if no leader appears in time, any open connection.

        The fallback is round-robin, because any one master may be cut off from the others.
        """
        if self._asks_leader and not await self._is_leader_found():
            self._tracker.trust()  # Most of the configured masters may have been removed.
        while True:
            leader = self._tracker.leader
            peer = leader if leader is not None else next(iter(self._open), None)
            if peer is not None:
                if peer in self._open:
                    self._open[peer] = self._open.pop(peer)
                return peer
            await self._await_change()

    async def _is_leader_found(self) -> bool:
        try:
            async with asyncio.timeout(LEADER_WAIT_S):
                while self._tracker.leader is None:
                    await self._await_change()
        except TimeoutError:
            return False
        return True

    async def _await_change(self) -> None:
        self._changed.clear()
        await self._changed.wait()

    def _explain(self) -> str:
        """Describe why no response arrived, and the remedy."""
        if not self._open:
            tried = ", ".join(
                f"{connection.address} ({connection.failure or 'no response'})"
                for connection in self._connections.values()
            )
            if not self._asks_leader:
                return (
                    f"the agent at {tried} does not respond; check that it is running and reachable"
                )
            return (
                f"no master responded at {tried}; check that `quorate master` is running, "
                f"or pass other addresses with --masters"
            )
        names = ", ".join(peer.name for peer in self._open)
        if self._asks_leader and self._tracker.leader is None:
            return f"no leader; {names} responded: check that a majority of masters is running"
        return self._last_error or f"{names} received the request but has not responded; try again"
