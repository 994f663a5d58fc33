"""Carry Raft messages between members. A member sends only over its outgoing connections."""

import asyncio
import random
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol, TypeVar

import structlog

from protocol.errors import Malformed
from protocol.messages.link import Hello, Leader, LinkRefused, LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.reconnecting_client import ConnectionTimeouts, ReconnectingClient
from rlog.config import LogConfig
from rlog.core.versions import FIRST, OldestMember, no_other_members
from rlog.fast_codec import decode_message, encode_message
from rlog.messages import AppendEntries, InstallSnapshot, RaftMessage, RequestVote
from rlog.raft.cluster_id import is_other
from rlog.raft.membership import Configuration, is_known
from rlog.raft.peer_discovery import PeerDiscovery

SILENCE_S = 10.0  # Closes connections to hosts that vanished. Elections react much earlier.
REFUSED_S = 2.0  # The delay before reconnecting to a member that refused the connection.
GUESTS_MAX = 16  # Connections to peers outside the configuration; more than a cluster has members.
TRACKED_NAMES_MAX = 64  # Bounds the tables that are keyed by the names of incoming peers.
NO_MEMBER, WRONG_ID = "NOT_A_VOTER", "WRONG_CLUSTER_ID"

log = structlog.get_logger()
T = TypeVar("T")


class TransportListener(Protocol):
    """The member that a transport delivers to."""

    def connected(self, name: str) -> None:
        """Handle a new outgoing connection to `name`."""

    def disconnected(self, name: str) -> None:
        """Handle the end of the outgoing connection to `name`."""

    def receive(self, name: str, message: RaftMessage) -> None:
        """Handle a message from `name`."""

    @property
    def configuration(self) -> Configuration:
        """The configuration in force in the local log."""

    @property
    def cluster_id(self) -> str:
        """The cluster id, or an empty string while it is unknown."""

    @property
    def is_removed(self) -> bool:
        """Whether this member has learned that it was removed."""


class Transport:
    """The outgoing connections of one member, and the handler for its incoming connections."""

    def __init__(
        self,
        config: LogConfig,
        identity: LinkIdentity,
        listener: TransportListener,
        rng: random.Random,
    ) -> None:
        self._identity = replace(
            identity, cluster_id=lambda: listener.cluster_id, log_version=config.version
        )
        self._listener = listener
        self._rng = rng
        election_timeout_s = config.election_timeout_s
        self._timeouts = ConnectionTimeouts(
            retry_first_s=election_timeout_s / 10,
            retry_max_s=election_timeout_s,
            connect_s=2 * election_timeout_s,
            silence_s=SILENCE_S,
            refused_s=REFUSED_S,
        )
        self._clients: dict[str, ReconnectingClient] = {}
        # Peers outside the configuration. Their connections are not reopened.
        self._guests: set[str] = set()
        self._leaving: set[asyncio.Task[None]] = set()
        self._is_open = True
        self._encoded: tuple[RaftMessage, bytes] | None = None
        self._discovery = PeerDiscovery(config, listener)
        self.incoming = Incoming(listener, self._discovery, self._connect_back)

    @property
    def reachable(self) -> frozenset[str]:
        """The peers to which a connection is open."""
        return frozenset(n for n, client in self._clients.items() if _is_open(client))

    def connection_error(self, name: str) -> str:
        """Return the reason why a member is not connected, or "" if it is."""
        client = self._clients.get(name)
        if client is None or client.peer is not None:
            return ""
        return client.refusal[1] if client.refusal is not None else client.failure

    def add_peer(self, name: str) -> None:
        """Connect to a member, and reconnect whenever the connection ends."""
        self._guests.discard(name)
        if name not in self._clients and self._is_open:
            outgoing = Outgoing(name, self._listener, self._discovery)
            end = self._drop_guest
            # The peer must use this exact name, or its messages could not be attributed to it.
            identity = replace(self._identity, expects=name)
            client = ReconnectingClient(
                name, identity, outgoing, self._rng, self._timeouts, on_ended=end
            )
            self._clients[name] = client
            client.start()

    def _connect_back(self, name: str) -> None:
        """Connect to a peer so that it can be answered. The local log may not list it yet."""
        if name not in self._clients and len(self._guests) < GUESTS_MAX:
            try:
                self.add_peer(name)
            except ValueError:
                return  # The name is not a valid address.
            self._guests.add(name)

    def _drop_guest(self, client: ReconnectingClient) -> None:
        """Drop a guest when its connection ends, instead of reconnecting."""
        if client.address in self._guests:
            self._guests.discard(client.address)
            self.remove_peer(client.address)

    def remove_peer(self, name: str) -> None:
        """Close the connection to a former member."""
        client = self._clients.pop(name, None)
        if client is not None:
            task = asyncio.get_running_loop().create_task(client.stop())
            self._leaving.add(task)
            task.add_done_callback(self._leaving.discard)

    def send(self, name: str, message: RaftMessage) -> None:
        """Send a message without batching, or drop it if the member is not connected."""
        client = self._clients.get(name)
        if client is not None and client.peer is not None:
            client.peer.send_at_once(self._encode(message))

    def is_writable(self, name: str) -> bool:
        """Whether the connection has buffer space for more than heartbeats."""
        client = self._clients.get(name)
        return client is not None and client.peer is not None and client.peer.is_writable

    async def stop(self) -> None:
        """Close all connections."""
        self._is_open = False
        for name in sorted(self._clients):
            await self._clients[name].stop()
        if self._leaving:
            await asyncio.wait(self._leaving)

    def _encode(self, message: RaftMessage) -> bytes:
        # Followers that keep up receive the same message in succession, so it is encoded once.
        if self._encoded is None or self._encoded[0] is not message:
            self._encoded = (message, encode_message(message))
        return self._encoded[1]


def _is_open(client: ReconnectingClient) -> bool:
    return client.peer is not None and client.peer.is_open


class Outgoing:
    """Handles an outgoing connection, on which the peer sends only its leader and member list."""

    def __init__(self, name: str, listener: TransportListener, discovery: PeerDiscovery) -> None:
        self._name = name
        self._listener = listener
        self._discovery = discovery

    def connected(self, peer: Peer) -> None:
        self._listener.connected(self._name)

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        raise Malformed("a replica sent a Raft message over a connection that it did not open")

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        self._discovery.learn_members(self._name, leader.masters)

    def disconnected(self, peer: Peer, reason: str) -> None:
        self._listener.disconnected(self._name)


class Incoming:
    """Admits incoming connections with the role REPLICA and validates their messages."""

    def __init__(
        self,
        listener: TransportListener,
        discovery: PeerDiscovery,
        connect_back: Callable[[str], None],
    ) -> None:
        self._listener = listener
        self._discovery = discovery
        self._connect_back = connect_back
        # Refused peers, which are logged once although they retry.
        self._refused: dict[str, None] = {}
        self._versions: dict[str, int] = {}  # The highest log version that each peer supports.

    def admit(self, hello: Hello) -> LinkRefused | None:
        """Refuse unknown replicas and those of other clusters. Ignore all other roles."""
        if hello.role != LinkRole.REPLICA:
            return None
        if self._listener.is_removed and not hello.cluster_id:
            return None  # A new member may have no other source for the current member list.
        refusal = self._refusal_of(hello.name, hello.cluster_id)
        if refusal is None:
            self._refused.pop(hello.name, None)
            _remember(self._versions, hello.name, max(FIRST, hello.log_version))
        return refusal

    def slowest(self) -> OldestMember:
        """Return the other member that supports the lowest log version."""
        others = self._discovery.others
        known = [OldestMember(name, self._versions.get(name, 0)) for name in others]
        return min(known, key=lambda one: one.version, default=no_other_members())

    def connected(self, peer: Peer) -> None:
        return

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        if not peer.is_open:
            return
        message = decode_message(payload)
        if isinstance(message, (RequestVote, AppendEntries, InstallSnapshot)):
            check_message(message)
            # Either side may have learned its cluster id since the handshake.
            refusal = self._refusal_of(peer.name, message.cluster_id)
            if refusal is not None:
                peer.refuse(refusal.code, refusal.text)
                return
            self._connect_back(peer.name)
        self._listener.receive(peer.name, message)

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        return

    def disconnected(self, peer: Peer, reason: str) -> None:
        return

    def _refusal_of(self, name: str, theirs: str) -> LinkRefused | None:
        """Return the reason to refuse a replica, or None.

        A replica with the same cluster id is always accepted, because its log may be more recent.
        """
        ours = self._listener.cluster_id
        if ours and ours == theirs:
            return None
        if is_other(ours, theirs):
            self._log_once(name, "refused a member of another cluster", ours=ours, theirs=theirs)
            return LinkRefused(
                WRONG_ID,
                f"{name} belongs to the cluster with id {theirs}, but this cluster has id {ours}; "
                "check the peer addresses on both sides",
            )
        known = self._discovery
        if known.is_member(name) or (ours and theirs):
            return None
        if theirs and known.is_discovering:
            self._refresh_members(name)
        else:
            self._log_once(name, "refused a replica that is not a member")
        return LinkRefused(NO_MEMBER, known.explain_refusal(name))

    def _refresh_members(self, name: str) -> None:
        """Fetch the member lists of the trusted peers before the refused peer retries."""
        for known in self._discovery.trusted:
            self._connect_back(known)
        self._log_once(
            name,
            "refused an unknown replica until a known member reports it",
            known=",".join(self._discovery.seeds),
        )

    def _log_once(self, name: str, event: str, **fields: str) -> None:
        if name in self._refused:
            return
        log.error(event, name=name, **fields)
        _remember(self._refused, name, None)


def _remember(table: dict[str, T], name: str, value: T) -> None:
    """Store a value under a peer's name. The table is bounded because peers choose their names."""
    if name not in table and len(table) >= TRACKED_NAMES_MAX:
        table.clear()
    table[name] = value


def check_message(message: RaftMessage) -> None:
    """Reject a message that a correct member never sends. Raises: Malformed."""
    if isinstance(message, AppendEntries):
        index, term = message.previous_index, message.previous_term
        for entry in message.entries:
            if entry.index != index + 1 or not term <= entry.term <= message.term:
                raise Malformed(f"entry {entry.index} does not follow entry {index}")
            if not is_known(entry.command):
                raise Malformed(f"entry {entry.index} has an unknown kind")
            index, term = entry.index, entry.term
    elif isinstance(message, InstallSnapshot) and not (message.index and message.voters):
        raise Malformed("a snapshot has no index or no voters")
