"""The listening side of links: who is let in, how many, and what all are told."""

import asyncio
import errno
import secrets
from collections import Counter, deque
from collections.abc import Mapping
from dataclasses import dataclass, field

from protocol.credentials import Credentials
from protocol.messages.link import Leader, LinkRole
from protocol.security.handshake import Admit, ServerHandshake, ServerTerms, TokenBytes, admit_all
from protocol.security.scram import ITERATIONS, Verifiers
from protocol.support.library_logging import log
from protocol.transport.connection import Peer, Receiver
from protocol.transport.framing import FRAME_BYTES_HARD_MAX, FRAME_BYTES_MAX, GREETING_BYTES_MAX
from protocol.transport.keepalive import Watch
from protocol.transport.read_budget import Turns
from protocol.transport.sender import Flushes

BACKLOG = 4096  # a whole cluster reconnects at once; the default of 100 costs it seconds
REFUSED_MAX = 256  # connections over the caps that are still told so; more are just cut
UNDISTURBED_S = 0.25  # to say who one is before others may take the place; it takes milliseconds
TOLD_AT_ONCE = 64  # who leads; each agent answers with all that it runs
STOP_S = 2.0  # a stopping server waits this long for what is queued to leave


@dataclass(frozen=True, slots=True)
class ServerConfig:
    """What a server is called, whom it lets in, and its bounds.

    Raises: ValueError when it would let nobody in, or its frames are out of bounds.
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
        if not GREETING_BYTES_MAX <= self.frame_bytes_max <= FRAME_BYTES_HARD_MAX:
            raise ValueError(
                f"frame_bytes_max is {self.frame_bytes_max}; "
                f"it must be {GREETING_BYTES_MAX} to {FRAME_BYTES_HARD_MAX}"
            )


class Server:
    """Accepts links on one port and hands each to the receiver of its role."""

    def __init__(
        self,
        config: ServerConfig,
        receivers: Mapping[LinkRole, Receiver],
        admit: Admit = admit_all,
    ) -> None:
        self._config = config
        self._admit = admit
        self._receivers = dict(receivers)
        self._leader: Leader | None = None
        self._untold: deque[Peer] = deque()  # they know an older word
        self._turns, self._flushes = Turns(), Flushes()
        self._listening: asyncio.Server | None = None
        self._watch: Watch | None = None
        self._open: dict[Peer, None] = {}
        self._strangers: dict[Peer, float] = {}  # since when they have not said who they are
        self._by_host: Counter[str] = Counter()
        self._is_stopping = False

    @property
    def peers(self) -> int:
        """How many links are open."""
        return len(self._open)

    async def start(self, host: str, port: int) -> int:
        """Listen and return the port, the one chosen where 0 was asked for.

        Raises: OSError naming the address and what to do.
        """
        assert self._listening is None
        config = self._config
        period_s = min(1.0, config.heartbeat_s / 2, config.silence_s / 4)
        self._watch = Watch(period_s, config.greeting_s)
        self._is_stopping = False
        terms = self._make_terms()
        loop = asyncio.get_running_loop()
        try:
            self._listening = await loop.create_server(
                lambda: Peer(
                    ServerHandshake(terms), self, config.silence_s, self._turns, self._flushes
                ),
                host,
                port,
                backlog=BACKLOG,
            )
        except OSError as error:
            raise OSError(error.errno, _explain_refused_port(error, host, port)) from error
        if config.is_insecure:
            log.warning("links are not authenticated: the server is insecure", server=config.name)
        actual_port: int = self._listening.sockets[0].getsockname()[1]
        return actual_port

    async def stop(self) -> None:
        """Stop listening, let what is queued leave, and end every link."""
        listening, self._listening = self._listening, None
        if listening is None:
            return
        assert self._watch is not None
        self._is_stopping = True
        listening.close()
        await self._watch.end_all("the server stops", STOP_S)
        await listening.wait_closed()

    def flush(self) -> None:
        """Write what is queued for all peers now, rather than in the next turn."""
        self._flushes.make()

    def announce_leader(self, leader: Leader) -> None:
        """Tell every open link who leads, and each new one right after its welcome.

        Thousands of agents are told some at a time, each time after what those before them said was
        heard; whoever else is linked goes first.
        """
        is_under_way = bool(self._untold)
        self._leader = leader
        self._untold = deque(sorted(self._open, key=lambda peer: peer.role == LinkRole.AGENT))
        if not is_under_way:
            self._tell_some()

    def _tell_some(self) -> None:
        assert self._leader is not None
        for _ in range(min(TOLD_AT_ONCE, len(self._untold))):
            self._untold.popleft().tell_leader(self._leader)
        if self._untold:
            self._turns.wait(self._tell_some)

    def opened(self, peer: Peer) -> None:
        """Count a connection in, or turn it away."""
        assert self._watch is not None
        self._watch.add(peer)
        self._by_host[peer.host] += 1
        config = self._config
        over_total = len(self._watch.peers) - config.connections_max
        over_host = self._by_host[peer.host] - config.connections_per_ip_max
        if max(over_total, over_host) > 0 and self._make_way(peer.host if over_host > 0 else ""):
            over_total, over_host = over_total - 1, over_host - 1
        if self._is_stopping:  # accepted in the turn in which the server stopped
            peer.drop("the server stops")
        elif max(over_total, over_host) > REFUSED_MAX:
            peer.drop("too many connections")
        elif over_total > 0:
            self._turn_away(peer, f"{config.connections_max} connections")
        elif over_host > 0:
            self._turn_away(peer, f"{config.connections_per_ip_max} connections from {peer.host}")
        else:
            self._strangers[peer] = asyncio.get_running_loop().time()

    def welcomed(self, peer: Peer) -> Receiver:
        """Count a link as open, tell it who leads, and name its receiver."""
        self._open[peer] = None
        self._strangers.pop(peer, None)
        if self._leader is not None:
            peer.tell_leader(self._leader)
        return self._receivers[peer.role]

    def closed(self, peer: Peer, reason: str) -> None:
        """Count a connection out."""
        assert self._watch is not None
        self._watch.discard(peer)
        self._open.pop(peer, None)
        self._strangers.pop(peer, None)
        self._by_host[peer.host] -= 1
        if self._by_host[peer.host] == 0:
            del self._by_host[peer.host]
        log.debug("connection closed", peer=peer.name, address=peer.address, reason=reason)

    def _make_way(self, host: str) -> bool:
        """Drop who has taken longest to say who it is, of this host or, if empty, of all.

        Anybody can connect and say nothing; nobody who belongs here may be kept out by that.
        """
        now_s = asyncio.get_running_loop().time()
        for peer, since_s in self._strangers.items():
            if now_s - since_s < UNDISTURBED_S:
                break
            if not host or peer.host == host:
                peer.drop("others wait")
                peer.connection_lost(None)  # counted out now, not in a later turn
                return True
        return False

    def _turn_away(self, peer: Peer, limit: str) -> None:
        text = f"{self._config.name} takes at most {limit}"
        log.warning("connection refused", address=peer.address, reason=text)
        peer.refuse("TOO_MANY", text, is_retryable=True)

    def _make_terms(self) -> ServerTerms:
        config = self._config
        return ServerTerms(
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
        )


def _explain_refused_port(error: OSError, host: str, port: int) -> str:
    if error.errno == errno.EADDRINUSE:
        return f"cannot listen on {host}:{port}: another process does; choose another port"
    if error.errno == errno.EACCES:
        return f"cannot listen on {host}:{port}: not permitted; choose a port above 1023"
    return f"cannot listen on {host}:{port}: {error.strerror or error}"
