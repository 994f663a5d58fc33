"""The TCP server: accepts connections, enforces connection limits and announces the leader."""

import asyncio
import errno
import secrets
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from protocol.credentials import Credentials
from protocol.messages.link import Leader, LinkRole
from protocol.security.directory import Directory
from protocol.security.handshake import (
    Admit,
    HandshakeConfig,
    ServerHandshake,
    TokenBytes,
    admit_all,
)
from protocol.security.kerberos import Acceptor
from protocol.security.scram import ITERATIONS, Verifiers, make_verifier
from protocol.security.tls import ServerTls
from protocol.support.library_logging import log
from protocol.transport.announcer import LeaderAnnouncer
from protocol.transport.connection import Peer, Receiver
from protocol.transport.framing import FRAME_BYTES_HARD_MAX, FRAME_BYTES_MAX, HANDSHAKE_BYTES_MAX
from protocol.transport.handshake_queue import HandshakeQueue
from protocol.transport.keepalive import KeepaliveMonitor
from protocol.transport.plain_peers import PlainPeerWarnings
from protocol.transport.read_budget import ReadBudget
from protocol.transport.refused_agents import RefusedAgents
from protocol.transport.sender import FlushQueue
from protocol.transport.sockets import ANY_IPV6, bind_listener, format_address, is_simulated
from protocol.transport.tls_connection import AcceptedPeer

BACKLOG = 4096  # A whole cluster can reconnect at once; the default of 100 adds seconds.
REFUSED_MAX = 256  # Connections over the limit that get a refusal message; more are aborted.
EVICTABLE_AFTER_S = 0.25  # A handshake takes milliseconds. After this time it can be evicted.
STOP_S = 2.0  # How long `stop` waits for queued data to be sent.
RELOAD_S = 1.0  # How often the credentials file is read for new secrets.


@dataclass(frozen=True, slots=True)
class ServerConfig:
    """A server's identity, credentials, timeouts and limits. `credentials.tls` configures TLS.

    Raises: ValueError if a secure server has no credentials or the frame limit is out of range.
    """

    name: str
    cluster: str
    credentials: Credentials = field(repr=False)
    is_insecure: bool = False
    heartbeat_s: float = 2.0
    silence_s: float = 10.0
    frame_bytes_max: int = FRAME_BYTES_MAX
    connections_max: int = 16_384
    connections_per_ip_max: int = 4096
    greeting_s: float = 5.0
    iterations: int = ITERATIONS
    token_bytes: TokenBytes = field(default=secrets.token_bytes, repr=False)

    def __post_init__(self) -> None:
        if self.credentials.is_insecure and not self.is_insecure:
            raise ValueError("a server needs credentials unless it is configured insecure")
        if not HANDSHAKE_BYTES_MAX <= self.frame_bytes_max <= FRAME_BYTES_HARD_MAX:
            raise ValueError(
                f"frame_bytes_max is {self.frame_bytes_max}; "
                f"it must be {HANDSHAKE_BYTES_MAX} to {FRAME_BYTES_HARD_MAX}"
            )


class Server:
    """Accept connections on one port and route each to the receiver for its role."""

    def __init__(
        self,
        config: ServerConfig,
        receivers: Mapping[LinkRole, Receiver],
        admit: Admit = admit_all,
        directory: Directory | None = None,
    ) -> None:
        """Accounts in `directory` take precedence over those of the credentials."""
        self.tls: ServerTls | None = None  # Set by `start`, unless TLS is disabled.
        self.refused_agents = RefusedAgents()
        self._reload_timer: asyncio.TimerHandle | None = None
        self._directory = directory
        self._plain_warnings = PlainPeerWarnings()
        self._config = config
        self._admit = admit
        self._receivers = dict(receivers)
        self._read_budget, self._flushes = ReadBudget(), FlushQueue()
        self._announcer = LeaderAnnouncer(self._read_budget)
        self._listening: asyncio.Server | None = None
        self._keepalive: KeepaliveMonitor | None = None
        self._open: dict[Peer, None] = {}
        # Connections still in the handshake, with the time at which each was accepted.
        self._handshaking: dict[Peer, float] = {}
        self._by_host: Counter[str] = Counter()
        self._is_stopping = False

    @property
    def peers(self) -> int:
        """The number of open connections."""
        return len(self._open)

    @property
    def is_backlogged(self) -> bool:
        """Whether received frames are waiting for a later event-loop iteration."""
        return self._read_budget.is_backlogged

    @property
    def credentials(self) -> Credentials:
        """The principals of the server's credentials file."""
        return self._config.credentials

    @property
    def open_peers(self) -> tuple[Peer, ...]:
        """The connections that have completed the handshake and are not closing."""
        return tuple(peer for peer in self._open if peer.is_open)

    def close_where(
        self,
        predicate: Callable[[Peer], bool],
        reason: str,
        code: str = "REVOKED",
        *,
        is_retryable: bool = True,
    ) -> int:
        """Refuse each open connection that satisfies the predicate, and return their number.

        No further message of those connections is delivered. By default their clients reconnect,
        and the new handshake decides whether they still have access.
        """
        matching = [peer for peer in self.open_peers if predicate(peer)]
        for peer in matching:
            peer.refuse(code, reason, is_retryable)
        return len(matching)

    async def start(self, host: str, port: int) -> int:
        """Start listening and return the port, which the kernel chooses if `port` is 0.

        Raises: OSError, which names the address, certificate or keytab, and the remedy.
        """
        assert self._listening is None
        config = self._config
        period_s = min(1.0, config.heartbeat_s / 2, config.silence_s / 4)
        self._keepalive = KeepaliveMonitor(period_s, config.greeting_s)
        self._is_stopping = False
        try:
            if not config.credentials.tls.disable_tls and not is_simulated():
                self.tls = ServerTls(config.credentials.tls)
            handshake_config = self._handshake_config()
        except ValueError as error:
            raise OSError(str(error)) from None
        tls, queue = self.tls, HandshakeQueue()
        loop = asyncio.get_running_loop()

        def accept() -> Peer:
            queue.note_accept()
            handshake = ServerHandshake(handshake_config)
            budget, flushes = self._read_budget, self._flushes
            return AcceptedPeer(handshake, self, config.silence_s, budget, flushes, tls, queue)

        try:
            if host == ANY_IPV6:  # The event loop's own socket would refuse IPv4.
                listener = bind_listener(host, port)
                self._listening = await loop.create_server(accept, sock=listener, backlog=BACKLOG)
            else:
                self._listening = await loop.create_server(accept, host, port, backlog=BACKLOG)
        except OSError as error:
            raise OSError(error.errno, _explain_refused_port(error, host, port)) from error
        if config.is_insecure:
            log.warning("authentication is disabled: the server is insecure", server=config.name)
        if config.credentials.tls.disable_tls:
            log.warning("TLS is disabled: traffic is not encrypted", server=config.name)
        if config.credentials.path and not is_simulated():
            self._reload_secrets(handshake_config.verifiers)
        actual_port: int = self._listening.sockets[0].getsockname()[1]
        return actual_port

    async def stop(self) -> None:
        """Stop listening, send the queued data and close every connection."""
        listening, self._listening = self._listening, None
        if listening is None:
            return
        assert self._keepalive is not None
        self._is_stopping = True
        if self._reload_timer is not None:
            self._reload_timer.cancel()
        listening.close()
        await self._keepalive.end_all("the server is shutting down", STOP_S)
        await listening.wait_closed()

    def flush(self) -> None:
        """Write every connection's queued frames now and not in the next iteration."""
        self._flushes.make()

    def announce_leader(self, leader: Leader) -> None:
        """Announce the leader on every open connection, and on each new one after its handshake."""
        self._announcer.announce(leader, self._open)

    def opened(self, peer: Peer) -> None:
        """Register a new TCP connection, or refuse it if it exceeds a limit."""
        assert self._keepalive is not None
        self._keepalive.add(peer)
        self._by_host[peer.host] += 1
        config = self._config
        over_total = len(self._keepalive.peers) - config.connections_max
        over_host = self._by_host[peer.host] - config.connections_per_ip_max
        if max(over_total, over_host) > 0 and self._evict_handshaking(
            peer.host if over_host > 0 else ""
        ):
            over_total, over_host = over_total - 1, over_host - 1
        if self._is_stopping:  # Accepted in the iteration in which the server stopped.
            peer.drop("the server is shutting down")
        elif max(over_total, over_host) > REFUSED_MAX:
            peer.drop("too many connections")
        elif over_total > 0:
            self._refuse_over_limit(peer, f"{config.connections_max} connections")
        elif over_host > 0:
            self._refuse_over_limit(
                peer, f"{config.connections_per_ip_max} connections from {peer.host}"
            )
        else:
            self._handshaking[peer] = asyncio.get_running_loop().time()

    def welcomed(self, peer: Peer) -> Receiver:
        """Mark a connection as open, announce the leader to it and return its receiver."""
        self._open[peer] = None
        if peer.role == LinkRole.AGENT:
            self.refused_agents.discard(peer.name)
        self._handshaking.pop(peer, None)
        if self.tls is not None and not peer.is_encrypted:
            self._plain_warnings.warn(peer, asyncio.get_running_loop().time())
        if self._announcer.latest is not None:
            peer.send_leader(self._announcer.latest)
        return self._receivers[peer.role]

    def closed(self, peer: Peer, reason: str) -> None:
        """Unregister a closed connection."""
        assert self._keepalive is not None
        self._keepalive.discard(peer)
        self._open.pop(peer, None)
        self._handshaking.pop(peer, None)
        self._by_host[peer.host] -= 1
        if self._by_host[peer.host] == 0:
            del self._by_host[peer.host]
        if (hello := peer.rejected_hello) is not None and hello.role == LinkRole.AGENT:
            self.refused_agents.add(hello.name, peer.host, time.monotonic())
        log.debug("connection closed", peer=peer.name, address=peer.address, reason=reason)

    def _reload_secrets(self, verifiers: Verifiers) -> None:
        """Follow the credentials file, and close the connections whose secret has expired."""
        loop = asyncio.get_running_loop()
        self._reload_timer = loop.call_later(RELOAD_S, self._reload_secrets, verifiers)
        self.credentials.refresh()
        if changed := verifiers.update():
            self.close_where(
                lambda peer: self._has_expired_secret(peer, changed),
                "the secret was replaced in the server's credentials file",
            )

    def _has_expired_secret(self, peer: Peer, changed: set[str]) -> bool:
        agreement = peer.agreement
        if agreement is None or agreement.account is None or agreement.verifier is None:
            return False
        account, used = agreement.account, agreement.verifier
        principal = agreement.actor or account.principal  # An actor is always in the file.
        if principal not in changed or not (agreement.actor or account.is_from_file):
            return False
        iterations = self._config.iterations if agreement.actor else account.iterations
        valid = self.credentials.secrets_of(principal)
        return all(make_verifier(each, used.salt, iterations) != used for each in valid)

    def _evict_handshaking(self, host: str) -> bool:
        """Evict the oldest unauthenticated connection from `host`, or from any host if it is empty.

        Otherwise idle, unauthenticated connections could lock out legitimate clients.
        """
        now_s = asyncio.get_running_loop().time()
        for peer, since_s in self._handshaking.items():
            if now_s - since_s < EVICTABLE_AFTER_S:
                break
            if not host or peer.host == host:
                peer.drop("evicted during the handshake: too many connections")
                peer.connection_lost(None)  # Free the slot now and not in a later iteration.
                return True
        return False

    def _refuse_over_limit(self, peer: Peer, limit: str) -> None:
        text = f"{self._config.name} accepts at most {limit}"
        log.warning("connection refused", address=peer.address, reason=text)
        peer.refuse("TOO_MANY", text, is_retryable=True)

    def _handshake_config(self) -> HandshakeConfig:
        config = self._config
        keytab = config.credentials.tls.kerberos_keytab
        return HandshakeConfig(
            name=config.name,
            cluster=config.cluster,
            credentials=config.credentials,
            verifiers=Verifiers(config.credentials, config.token_bytes, config.iterations),
            roles=frozenset(self._receivers),
            is_insecure=config.is_insecure,
            heartbeat_s=config.heartbeat_s,
            frame_bytes_max=config.frame_bytes_max,
            admit=self._admit,
            token_bytes=config.token_bytes,
            directory=self._directory,
            offers_tls=self.tls is not None,
            requires_tls=self.tls is not None and config.credentials.tls.server_needs_tls,
            acceptor=Acceptor(keytab) if keytab else None,
        )


def _explain_refused_port(error: OSError, host: str, port: int) -> str:
    address = format_address(host, port)
    if error.errno == errno.EADDRINUSE:
        return f"cannot listen on {address}: the address is in use; choose another port"
    if error.errno == errno.EACCES:
        return f"cannot listen on {address}: not permitted; choose a port above 1023"
    return f"cannot listen on {address}: {error.strerror or error}"
