"""Authenticates clients against the principals in this master's applied state."""

import asyncio
import secrets
from collections.abc import Callable

from master.core.acl.records import Access, User
from master.core.settings import SECOND_NS
from protocol.credentials import Credentials
from protocol.messages.link import Hello, LinkRefused, LinkRole
from protocol.messages.values import SecretVerifier
from protocol.model.access import JOIN_PREFIX
from protocol.security import scram
from protocol.security.directory import ALL_ROLES, Account, to_verifier
from protocol.transport.connection import Peer
from protocol.transport.server import Server

USER_ROLES = frozenset((LinkRole.OPERATOR, LinkRole.FRAMEWORK))
AGENT_ROLES = frozenset((LinkRole.AGENT,))
JOIN_ROLES = frozenset((LinkRole.OPERATOR,))
REVOKED = "the principal was removed, or its secret is no longer valid"


class LogDirectory:
    """A `Directory` of the users, agents and join tokens in the log.

    A user in the log replaces an entry of the credentials file with the same name, except on the
    connections of masters and agents.
    """

    def __init__(
        self,
        access: Callable[[], Access],
        credentials: Credentials,
        wall_ns: Callable[[], int],
        has_caught_up: Callable[[], bool],
    ) -> None:
        self._access, self._credentials, self._wall_ns = access, credentials, wall_ns
        self._file_salts: dict[str, bytes] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._has_caught_up = has_caught_up

    def find(self, hello: Hello) -> Account | LinkRefused | None:
        """Return the principal's account, or None to use the credentials file."""
        name = hello.principal
        is_in_file = self._credentials.secret_of(name) is not None
        if hello.role == LinkRole.REPLICA or (is_in_file and hello.role not in USER_ROLES):
            return None
        if account := self._find_in_log(name):
            return account
        if is_in_file:
            return self._widen(name)
        if self._has_caught_up():
            return None
        # A definite refusal would stop agents and schedulers whose principal is not applied yet.
        text = "this master has not caught up with a leader and does not know the principal yet"
        return LinkRefused("NOT_READY", text, is_retryable=True)

    def close_revoked(self, server: Server) -> None:
        """Close the connections whose secret is no longer valid, now and when an overlap ends."""
        server.close_where(self._is_revoked, REVOKED)
        self.stop()
        now_ns = self._wall_ns()
        ends = [u.overlap_until_ns for u in self._access().users.values()]
        if end_ns := min((each for each in ends if each > now_ns), default=0):
            loop, after_s = asyncio.get_running_loop(), (end_ns - now_ns) / SECOND_NS
            self._timer = loop.call_later(after_s + 0.01, self.close_revoked, server)

    def stop(self) -> None:
        """Cancel the timer of `close_revoked`."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _find_in_log(self, name: str) -> Account | None:
        access = self._access()
        if self._credentials.may(name, LinkRole.REPLICA):
            return None
        if user := access.users.get(name):
            return _account_of(name, self._verifiers_of(user), USER_ROLES)
        if agent := access.agents.get(name):
            return _account_of(name, (agent.verifier,), AGENT_ROLES)
        token = (
            access.tokens.get(name[len(JOIN_PREFIX) :]) if name.startswith(JOIN_PREFIX) else None
        )
        # An expired token still connects, so that `JoinAgent` can explain the refusal.
        return _account_of(name, (token.verifier,), JOIN_ROLES) if token else None

    def _verifiers_of(self, user: User) -> tuple[SecretVerifier, ...]:
        if user.previous is not None and self._wall_ns() < user.overlap_until_ns:
            return user.verifier, user.previous
        return (user.verifier,)

    def _file_roles(self, name: str) -> frozenset[LinkRole]:
        """Once the rules govern the operator API, schedulers and masters may use it too."""
        roles = frozenset(role for role in ALL_ROLES if self._credentials.may(name, role))
        is_widened = self._access().is_enforced and roles & {LinkRole.FRAMEWORK, LinkRole.REPLICA}
        return roles | {LinkRole.OPERATOR} if is_widened else roles

    def _widen(self, name: str) -> Account | None:
        roles, valid = self._file_roles(name), self._credentials.secrets_of(name)
        is_unchanged = self._credentials.may(name, LinkRole.OPERATOR) == (
            LinkRole.OPERATOR in roles
        )
        if is_unchanged or not valid:
            return None
        if name not in self._file_salts:
            self._file_salts[name] = secrets.token_bytes(scram.SALT_BYTES)
        verifiers = tuple(scram.make_verifier(each, self._file_salts[name]) for each in valid)
        return Account(name, verifiers, scram.ITERATIONS, roles, True)

    def _is_revoked(self, peer: Peer) -> bool:
        account, agreement = peer.account, peer.agreement
        if account is None or agreement is None or peer.role == LinkRole.REPLICA:
            return False
        name = account.principal
        if account.is_from_file:
            user = self._access().users.get(name)
            if user is not None and peer.role in USER_ROLES:
                return user.rotated_ns > 0  # An import keeps the secret, and so the connection.
            return not agreement.actor and peer.role not in self._file_roles(name)
        now = self._find_in_log(name)
        if now is None:
            return True
        # Kerberos and `act_as` use no verifier of the principal.
        is_by_secret = agreement.verifier is not None and not agreement.actor
        return is_by_secret and agreement.verifier not in now.verifiers


def _account_of(
    name: str, stored: tuple[SecretVerifier, ...], roles: frozenset[LinkRole]
) -> Account:
    verifiers = tuple(to_verifier(each) for each in stored if each.stored)
    return Account(name, verifiers, stored[0].iterations or scram.ITERATIONS, roles)
