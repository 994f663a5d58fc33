"""An outgoing connection that reconnects with exponential backoff."""

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass, replace

from protocol.messages.link import LinkRefused, LinkRole
from protocol.parsing.addresses import parse_address as parse_address  # noqa: PLC0414
from protocol.security.handshake import WRONG_SECRET, ClientHandshake, LinkIdentity
from protocol.security.kerberos import Initiator, KerberosError
from protocol.security.tls import native_client_context
from protocol.security.tls_settings import TlsError
from protocol.support.library_logging import log
from protocol.transport.connection import Peer, Receiver
from protocol.transport.keepalive import KeepaliveMonitor
from protocol.transport.plain_peers import PlainPeerWarnings
from protocol.transport.sockets import is_simulated
from protocol.transport.tls_connection import AGENT_ALPN, ALPN, OutgoingTlsPeer
from protocol.transport.tls_stream import TlsStream

STEADY_S = 1.0  # A connection that lasted this long resets the backoff.
STOP_S = 1.0  # How long `stop` waits for queued data to be sent.
EXPONENT_MAX = 30  # Prevents overflow of the backoff; the effective limit is `retry_max_s`.
# If a secret that has worked is refused, its file may be about to be replaced. The refusal becomes
# permanent, which ends a scheduler, only after this time.
ROTATION_GRACE_S = 30.0
REMINDER_S = 60.0  # A refused secret needs an operator, so its log line is repeated.


@dataclass(frozen=True, slots=True)
class ConnectionTimeouts:
    """Timeouts and reconnection backoff of a client's connections, in seconds.

    The delay before a reconnection is random (full jitter). It is at least `retry_first_s`, and its
    upper bound doubles with each failure up to `retry_max_s`. A connection on which nothing arrives
    for `silence_s` is closed.
    """

    retry_first_s: float = 0.1
    retry_max_s: float = 5.0
    connect_s: float = 5.0  # Timeout for the TCP connection, and again for the handshake.
    # After a permanent refusal, the delay is 50-100% of this or of `retry_max_s`, whichever is
    # larger.
    refused_s: float = 0.0
    silence_s: float = 10.0

    def delay_s(self, failures: int, rng: random.Random) -> float:
        """Return the delay after `failures` consecutive failures, which must be at least 1."""
        assert failures >= 1
        bound_s = self.retry_first_s * 2 ** min(failures, EXPONENT_MAX)
        return rng.uniform(self.retry_first_s, min(bound_s, self.retry_max_s))


class ReconnectingClient:
    """One outgoing connection that is reopened whenever it closes, until `stop` is called."""

    def __init__(
        self,
        address: str,
        identity: LinkIdentity,
        receiver: Receiver,
        rng: random.Random,
        timeouts: ConnectionTimeouts | None = None,
        *,
        on_ended: Callable[["ReconnectingClient"], None] | None = None,
    ) -> None:
        """`on_ended` is called after each attempt, whether it failed or connected and later closed.

        Raises: ValueError if the address is not `host:port`.
        """
        self.address = address
        self.peer: Peer | None = None  # Set while the connection is open.
        self.failures = 0  # Consecutive failed attempts.
        self.failure = ""  # The reason for the last failure.
        self.refusal: tuple[str, str] | None = None  # Code and text of a permanent refusal.
        self._host, self._port = parse_address(address)
        self._identity = identity
        self._receiver = receiver
        self._rng = rng
        self._timeouts = timeouts or ConnectionTimeouts()
        self._check_period_s = min(1.0, self._timeouts.silence_s / 4)
        self._on_ended = on_ended
        self._task: asyncio.Task[None] | None = None
        self._keepalive: KeepaliveMonitor | None = None
        self._gone: asyncio.Future[str] | None = None
        self._opened_s: float | None = None  # When the current attempt completed its handshake.
        self._backoff: asyncio.Future[None] | None = None  # Pending during the backoff delay.
        self._not_before_s = 0.0  # The earliest time for the next attempt.
        self._reported: set[str] = set()  # Kinds of failure logged since the last connection.
        self._plain_warnings = PlainPeerWarnings()
        self._has_connected = False
        self._wrong_since_s: float | None = None  # Since when the file's secret is refused.
        self._reminder_s = 0.0  # The earliest time at which a refused secret is logged again.

    def start(self) -> None:
        """Start connecting in the background."""
        assert self._task is None
        self._keepalive = KeepaliveMonitor(self._check_period_s, self._timeouts.connect_s)
        self._task = asyncio.get_running_loop().create_task(self._run())

    async def stop(self) -> None:
        """Close the connection and stop reconnecting."""
        task, self._task = self._task, None
        if task is None:
            return
        task.cancel()
        await asyncio.wait([task])
        assert self._keepalive is not None
        await self._keepalive.end_all("closed locally", STOP_S)

    def retry_soon(self) -> None:
        """Cut the current backoff short, because the server is now likely to be reachable."""
        if self._backoff is not None and self.refusal is None:
            self.failures, self._not_before_s = 0, 0.0
            delay_s = self._rng.uniform(0.0, self._timeouts.retry_first_s)
            asyncio.get_running_loop().call_later(delay_s, _settle, self._backoff)

    def postpone(self, delay_s: float) -> None:
        """Make no attempt within `delay_s`, unless `retry_soon` is called."""
        self._not_before_s = asyncio.get_running_loop().time() + delay_s

    def set_standby(self, is_standby: bool) -> None:
        """Start or end the standby of the open connection, if its server allows standby."""
        if self.peer is not None and self._keepalive is not None:
            factor = (self.peer.announcement.standby_factor or 1) if is_standby else 1
            self.peer.set_standby_factor(factor)
            self._keepalive.set_period(self._check_period_s * factor)

    def opened(self, peer: Peer) -> None:
        """Start keepalive checks on a new TCP connection."""
        assert self._keepalive is not None
        self._keepalive.add(peer)

    def welcomed(self, peer: Peer) -> Receiver:
        """Mark the connection as open after the handshake."""
        self.peer = peer
        self._has_connected, self._wrong_since_s = True, None
        self._opened_s = asyncio.get_running_loop().time()
        if self.refusal is None:  # After a refusal another is likely, so do not log each attempt.
            self._reported.clear()
            log.info("connection opened", address=self.address, peer=peer.name)
        if self._supports_tls and not peer.is_encrypted:
            self._plain_warnings.warn(peer, self._opened_s)
        return self._receiver

    def closed(self, peer: Peer, reason: str) -> None:
        """Mark the connection as closed."""
        assert self._keepalive is not None
        self.peer = None
        self._keepalive.discard(peer)
        self._keepalive.set_period(self._check_period_s)
        if self._gone is not None and not self._gone.done():
            self._gone.set_result(reason)

    async def _run(self) -> None:
        while True:
            refusal = await self._attempt()
            if refusal and refusal.code == WRONG_SECRET and self._identity.credentials.path:
                refusal = self._handle_wrong_secret(refusal)
            self._update_backoff(refusal)
            self._report()
            delay_s = self._timeouts.delay_s(max(self.failures, 1), self._rng)
            if self.refusal is not None:
                longest_s = max(self._timeouts.retry_max_s, self._timeouts.refused_s)
                delay_s = max(delay_s, self._rng.uniform(0.5, 1.0) * longest_s)
            await self._wait(max(delay_s, self._postponed_s()))
            if (delay_s := self._postponed_s()) > self._timeouts.retry_first_s:
                await self._wait(delay_s)  # The attempt was postponed during the delay.

    def _postponed_s(self) -> float:
        return self._not_before_s - asyncio.get_running_loop().time()

    async def _wait(self, delay_s: float) -> None:
        loop = asyncio.get_running_loop()
        self._backoff = loop.create_future()
        timer = loop.call_later(delay_s, _settle, self._backoff)
        try:
            await self._backoff
        finally:
            timer.cancel()
            self._backoff = None

    @property
    def _supports_tls(self) -> bool:
        return not self._identity.credentials.tls.disable_tls and not is_simulated()

    async def _attempt(self) -> LinkRefused | None:
        """Connect with the secret that the file holds now. Return the refusal, if there is one.

        The previous secret is tried next, because the server may not know the new one yet.
        """
        credentials = self._identity.credentials
        credentials.refresh()
        for secret in credentials.secrets_of(self._identity.principal) or (None,):
            refusal = await self._attempt_with(secret)
            if refusal is None or refusal.code != WRONG_SECRET:
                break
        return refusal

    def _handle_wrong_secret(self, refusal: LinkRefused) -> LinkRefused:
        """Log the remedy, and return the refusal, which is retryable during the grace period."""
        now_s = asyncio.get_running_loop().time()
        if self._wrong_since_s is None:
            self._wrong_since_s = self._reminder_s = now_s
        if now_s >= self._reminder_s:
            self._reminder_s = now_s + REMINDER_S
            log.error(
                "the secret was refused; retrying",
                address=self.address,
                principal=self._identity.principal,
                reason=refusal.text,
                remedy=explain_wrong_secret(self._identity.credentials.path),
            )
        self._reported.update(("refused", "no answer"))  # The line above replaces the general one.
        is_in_grace = self._has_connected and now_s - self._wrong_since_s < ROTATION_GRACE_S
        return replace(refusal, is_retryable=is_in_grace)

    async def _attempt_with(self, secret: str | None) -> LinkRefused | None:
        """Connect, without TLS only if the server lacks it. Return the refusal, if there is one."""
        self._opened_s = None
        if self._supports_tls:
            try:
                secure = await self._make_tls_peer(secret)
            except (KerberosError, TlsError) as error:
                self.failure = str(error)
                code = "NO_TICKET" if isinstance(error, KerberosError) else "BAD_TLS_SETTINGS"
                return LinkRefused(code, self.failure)
            except ValueError:
                self.failure = "invalid host name"
                return None
            if await self._connect_once(secure) is None or not secure.was_rejected:
                return secure.refusal
            if self._identity.credentials.tls.client_needs_tls:
                self.failure = (
                    "TLS is required, but the server hung up; it may be a release without TLS"
                )
                return None
        handshake = ClientHandshake(self._identity, supports_tls=self._supports_tls, secret=secret)
        plain = Peer(handshake, self, self._timeouts.silence_s)
        await self._connect_once(plain)
        return plain.refusal

    async def _make_tls_peer(self, secret: str | None) -> OutgoingTlsPeer:
        """Raises: KerberosError; TlsError; ValueError if the host name is invalid."""
        identity, initiator = self._identity, None
        alpn = AGENT_ALPN if identity.role == LinkRole.AGENT else ALPN
        context = native_client_context(identity.credentials.tls, alpn)
        if identity.uses_kerberos:
            loop = asyncio.get_running_loop()
            initiator = await loop.run_in_executor(None, Initiator, self._host)
        handshake = ClientHandshake(identity, supports_tls=True, initiator=initiator, secret=secret)
        stream = TlsStream(context, self._host.partition("%")[0].removesuffix("."))
        return OutgoingTlsPeer(handshake, self, self._timeouts.silence_s, stream)

    async def _connect_once(self, peer: Peer) -> Peer | None:
        """Connect and wait until the connection closes. Return None if connecting failed."""
        loop = asyncio.get_running_loop()
        gone: asyncio.Future[str] = loop.create_future()
        self._gone = gone
        try:
            async with asyncio.timeout(self._timeouts.connect_s):
                await loop.create_connection(lambda: peer, self._host, self._port)
        except TimeoutError:
            self.failure = "no response"
            # The connection may have been established in the same iteration as the timeout.
            self._drop_all()
            return None
        except asyncio.CancelledError:
            self._drop_all()
            raise
        except (OSError, UnicodeError) as error:  # An invalid host name raises UnicodeError.
            self.failure = explain_failure(error)
            return None
        self.failure = await gone
        return peer

    def _drop_all(self) -> None:
        assert self._keepalive is not None
        for peer in tuple(self._keepalive.peers):
            peer.drop(self.failure)
            # uvloop does not call `connection_lost` if connecting was cancelled just as it
            # succeeded.
            peer.connection_lost(None)

    def _update_backoff(self, refusal: LinkRefused | None) -> None:
        """Update the backoff state after an attempt has ended."""
        is_final = refusal is not None and not refusal.is_retryable
        self.refusal = (refusal.code, refusal.text) if refusal is not None and is_final else None
        now_s = asyncio.get_running_loop().time()
        is_steady = self._opened_s is not None and now_s - self._opened_s >= STEADY_S
        self.failures = 0 if is_steady else self.failures + 1

    def _report(self) -> None:
        """Log the end of an attempt, once per kind of failure since the last connection."""
        is_lost = self._opened_s is not None
        kind = "refused" if self.refusal else "lost" if is_lost else "no answer"
        if kind == "lost":
            log.info("connection lost", address=self.address, reason=self.failure)
        elif kind not in self._reported:
            log.warning("connection failed; retrying", address=self.address, reason=self.failure)
            self._reported.add(kind)
        if self._on_ended is not None:
            try:
                self._on_ended(self)
            except Exception:
                log.exception("the on_ended callback failed", address=self.address)


def _settle(rest: "asyncio.Future[None]") -> None:
    if not rest.done():
        rest.set_result(None)


def explain_wrong_secret(path: str) -> str:
    """Return the remedy for a refusal of the secret in the credentials file at `path`."""
    return (
        f"if the secret was rotated, write the new one to {path}; "
        "`quorate user list` shows whether the principal still exists"
    )


def explain_failure(error: OSError | UnicodeError) -> str:
    """Return a short description of a failure to connect."""
    if isinstance(error, ConnectionRefusedError):
        return "connection refused"
    if isinstance(error, UnicodeError):
        return "invalid host name"
    return (error.strerror or str(error) or type(error).__name__).lower()


LinkPace = ConnectionTimeouts  # Alias for programs that use the earlier name.
