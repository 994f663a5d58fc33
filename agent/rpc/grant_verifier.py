"""Verifies the grants with which clients reach this agent's tasks."""

import asyncio
import hmac
import secrets

import structlog

from protocol.errors import Malformed
from protocol.messages.link import Hello, LinkRefused, LinkRole
from protocol.messages.operator import TaskGrant
from protocol.security import scram
from protocol.security.directory import Account
from protocol.security.grants import KEY_BYTES, TTL_NS, Action, Claims, decode_ticket, derive_secret
from protocol.transport.connection import Peer

log = structlog.get_logger()

BAD_GRANT = "BAD_GRANT"
BAD_GRANT_TEXT = "the grant has expired, was revoked or is not for this agent; request a new one"
GRANTS_MAX = 4096  # Per connection, and more than an agent has tasks. The oldest one is dropped.

_Scope = tuple[str, str, str]  # An action, a framework id and a task id.


class GrantVerifier:
    """The directory of the agent's server, and the grants that each connection holds.

    The key lives as long as the process, so a restart invalidates all grants.
    """

    def __init__(self, agent_id: str) -> None:
        self.key = secrets.token_bytes(KEY_BYTES)
        self._agent_id = agent_id
        self._salt = secrets.token_bytes(scram.SALT_BYTES)
        self._held: dict[Peer, dict[_Scope, Claims]] = {}
        # For each removed principal, the latest expiry of a grant that predates the removal.
        self._revoked_until_ns: dict[str, int] = {}

    def now_ns(self) -> int:
        """Return the clock against which grants expire. Steps of the wall clock do not move it."""
        return int(asyncio.get_running_loop().time() * 1e9)

    def find(self, hello: Hello) -> Account | LinkRefused | None:
        """Return the account whose secret is that of the Hello's ticket, if it has a ticket."""
        if not hello.ticket:
            return None
        claims = self._read(hello.ticket)
        if claims is None:
            return LinkRefused(BAD_GRANT, BAD_GRANT_TEXT)
        verifier = scram.make_verifier(derive_secret(self.key, hello.ticket), self._salt)
        roles = frozenset({LinkRole.OPERATOR})
        return Account(claims.principal, (verifier,), scram.ITERATIONS, roles)

    def connected(self, peer: Peer, ticket: bytes) -> None:
        """Restrict a connection that has authenticated with a ticket to its grants."""
        self._held[peer] = {}
        if not peer.is_encrypted:
            peer.refuse("TLS_REQUIRED", "a grant is valid only on an encrypted connection")
        elif claims := self._read(ticket):
            self._hold(peer, claims)

    def disconnected(self, peer: Peer) -> None:
        """Forget a connection's grants."""
        self._held.pop(peer, None)

    def is_restricted(self, peer: Peer) -> bool:
        """Return whether a connection needs grants. A principal of a credentials file does not."""
        return peer in self._held

    def add(self, peer: Peer, grant: TaskGrant) -> bool:
        """Add a further grant of the same principal to a connection. Return whether it is valid."""
        claims = self._read(grant.ticket)
        if claims is None or claims.principal != peer.principal or peer not in self._held:
            return False
        expected = derive_secret(self.key, grant.ticket)
        if not hmac.compare_digest(expected.encode(), grant.secret.encode()):
            return False
        self._hold(peer, claims)
        return True

    def claims_for(
        self, peer: Peer, action: Action, framework_id: str = "", task_id: str = ""
    ) -> Claims | None:
        """Return the connection's unexpired grant for a task, or for the agent if none is named."""
        claims = self._held[peer].get((action, framework_id, task_id))
        return claims if claims is not None and claims.expires_ns > self.now_ns() else None

    def revoke(self, principal: str) -> None:
        """Refuse the existing grants of a removed principal, and close its connections."""
        now_ns = self.now_ns()
        pending = self._revoked_until_ns.items()
        self._revoked_until_ns = {name: end_ns for name, end_ns in pending if end_ns > now_ns}
        self._revoked_until_ns[principal] = now_ns + TTL_NS
        for peer in [each for each in self._held if each.principal == principal]:
            log.info("closing the connection of a removed principal", principal=principal)
            self._held[peer].clear()
            peer.refuse("REVOKED", f"the principal {principal} was removed")

    def _hold(self, peer: Peer, claims: Claims) -> None:
        held, scope = self._held[peer], (claims.action, claims.framework_id, claims.task_id)
        held.pop(scope, None)
        held[scope] = claims
        if len(held) > GRANTS_MAX:
            del held[next(iter(held))]

    def _read(self, ticket: bytes) -> Claims | None:
        """Return a ticket's claims, or None unless they are current and name this agent."""
        try:
            claims = decode_ticket(ticket)
        except Malformed:
            return None
        floor_ns = max(self.now_ns(), self._revoked_until_ns.get(claims.principal, 0))
        is_valid = claims.agent_id == self._agent_id and claims.expires_ns > floor_ns
        return claims if is_valid else None
