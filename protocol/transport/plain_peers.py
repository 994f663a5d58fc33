"""Warn about unencrypted connections without flooding the log."""

from protocol.support.library_logging import log
from protocol.transport.connection import Peer

INTERVAL_S = 3600.0
WARNINGS_MAX = 20  # Per interval. Thousands of agents can be waiting for their upgrade.
REMEDY = "upgrade the peer to a release with TLS, then set require_tls = true on every daemon"


class PlainPeerWarnings:
    """Warns at most once per interval about each pair of a host and a connection role."""

    def __init__(self) -> None:
        self._warned: set[tuple[str, int]] = set()
        self._until_s = 0.0

    def warn(self, peer: Peer, now_s: float) -> None:
        """Report that a connection has opened without TLS."""
        if now_s >= self._until_s:
            self._warned.clear()
            self._until_s = now_s + INTERVAL_S
        if (peer.host, peer.role) in self._warned or len(self._warned) >= WARNINGS_MAX:
            return
        self._warned.add((peer.host, peer.role))
        log.warning(
            f"the connection is not encrypted; {REMEDY}",
            peer=peer.name,
            address=peer.address,
            role=peer.role.name.lower(),
        )
