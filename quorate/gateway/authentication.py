"""Find the principal of a request from a session token, a secret or a Kerberos ticket."""

import asyncio
import hmac
import secrets
import time
from dataclasses import dataclass

from starlette.requests import Request

from protocol.errors import Denied
from protocol.messages.link import LinkRole
from protocol.security.kerberos import KerberosError, NegotiateAcceptor, is_negotiate
from quorate.gateway.connections import Connections
from quorate.gateway.mirror import Mirror
from schedulers.sdk.http.basic_authentication import is_valid_login, parse_basic
from schedulers.sdk.http.errors import HttpError

SESSION_S = 12 * 3600.0
SECRET_CACHE_S = 30.0  # Basic authentication repeats the handshake after this time.
SESSIONS_MAX = 32  # Per principal, so that one principal cannot end the sessions of others.
HANDSHAKES_MAX = 4  # Concurrent checks, so that wrong secrets cannot flood the master.
FAILURE_DELAY_S = 0.25
CONSOLE_HEADER = "quorate-console"  # The console has a login form and needs no basic challenge.


@dataclass(frozen=True, slots=True)
class _Session:
    principal: str
    expires_s: float
    version: tuple[int, int] | None  # The principal's version at the login.


class Authenticator:
    """Keeps sessions in memory. Removing a principal or rotating its secret ends its sessions."""

    def __init__(
        self, connections: Connections, mirror: Mirror, kerberos: NegotiateAcceptor | None
    ) -> None:
        self._connections, self._mirror, self._kerberos = connections, mirror, kerberos
        self._key = secrets.token_bytes(32)  # Sessions are stored under keyed hashes.
        self._sessions: dict[bytes, _Session] = {}
        self._handshakes = asyncio.Semaphore(HANDSHAKES_MAX)

    async def authenticate(
        self, request: Request, role: LinkRole = LinkRole.OPERATOR, anonymous: str = ""
    ) -> str:
        """Return the request's principal, or "" in an insecure cluster. Raises: HttpError.

        The principal must have `role`. A request that names no principal of the cluster acts as
        `anonymous`, if that is set.
        """
        if self._connections.credentials.is_insecure:
            return ""
        header = request.headers.get("authorization", "")
        if is_negotiate(header):
            return self.check_ticket(request)
        cached = f"{role.name}\n{header}"  # A check for one role says nothing about another.
        for key in (header, cached):
            if (session := self._sessions.get(self._digest(key))) and self._is_valid(session):
                return session.principal
        principal, secret = parse_basic(header) or ("", "")
        if anonymous and not self._is_known(principal):
            return self._check_anonymous(anonymous, role)
        if header.partition(" ")[0].lower() != "basic":
            text = "log in, or send a principal and its secret with HTTP basic authentication"
            raise self._challenge(request, text)
        await self.check_secret(request, principal, secret, role)
        self._store(cached, principal, SECRET_CACHE_S)
        return principal

    async def check_secret(
        self, request: Request, principal: str, secret: str, role: LinkRole = LinkRole.OPERATOR
    ) -> None:
        """Raises: HttpError unless the master accepts the secret and the principal has `role`."""
        wrong = self._challenge(request, "the principal or its secret is wrong")
        if not is_valid_login(principal, secret):
            raise wrong
        async with self._handshakes:
            try:
                await self._connections.verify(principal, secret)
            except Denied as error:
                is_secret_right = error.code == "WRONG_ROLE"  # The handshake asks for `operator`.
                if is_secret_right and self._connections.credentials.may(principal, role):
                    return
                await asyncio.sleep(FAILURE_DELAY_S)
                if is_secret_right:
                    text = f"principal {principal} lacks the role {role.name.lower()}"
                    raise HttpError(403, text) from None
                raise wrong from None
        self._require_user(principal)

    def check_ticket(self, request: Request) -> str:
        """Return the principal of a `Negotiate` header. Raises: HttpError."""
        header = request.headers.get("authorization", "")
        if self._kerberos is None:
            raise self._challenge(request, "Kerberos needs HTTPS and the setting kerberos_keytab")
        if not is_negotiate(header):
            text = "no Kerberos ticket was sent; run kinit, and enable Negotiate in the browser"
            raise HttpError(401, text, headers={"www-authenticate": "Negotiate"})
        try:
            principal, reply = self._kerberos.authenticate(header)
        except KerberosError as error:
            raise HttpError(401, str(error)) from None
        self._require_user(principal)
        if self._connections.credentials.may(principal, LinkRole.REPLICA):
            raise HttpError(403, f"{principal} is a master's principal and cannot use Kerberos")
        request.state.response_headers["www-authenticate"] = reply
        return principal

    def start_session(self, principal: str) -> str:
        """Return a new bearer token."""
        token = secrets.token_urlsafe(32)
        self._store(f"Bearer {token}", principal, SESSION_S)
        return token

    def end_session(self, request: Request) -> None:
        self._sessions.pop(self._digest(request.headers.get("authorization", "")), None)

    def drop_expired(self) -> None:
        self._sessions = {key: each for key, each in self._sessions.items() if self._is_valid(each)}

    def _store(self, header: str, principal: str, duration_s: float) -> None:
        own = [key for key, each in self._sessions.items() if each.principal == principal]
        if len(own) >= SESSIONS_MAX:
            del self._sessions[own[0]]
        session = _Session(principal, time.monotonic() + duration_s, self._version_of(principal))
        self._sessions[self._digest(header)] = session

    def _is_known(self, principal: str) -> bool:
        in_file = principal in self._connections.credentials.principals
        return in_file or principal in self._mirror.state.access.users

    def _check_anonymous(self, principal: str, role: LinkRole) -> str:
        if self._connections.credentials.may(principal, LinkRole.REPLICA):
            text = f"http_anonymous names {principal}, a master's principal; name a user instead"
            raise HttpError(403, text)
        self._require_user(principal, role)
        return principal

    def _require_user(self, principal: str, role: LinkRole = LinkRole.OPERATOR) -> None:
        """Refuse unknown principals, and those of agents and join tokens."""
        has_role = self._connections.credentials.may(principal, role)
        if not has_role and principal not in self._mirror.state.access.users:
            text = f"{principal} is not a user of this cluster; `quorate user add` creates one"
            raise HttpError(403, text)

    def _version_of(self, principal: str) -> tuple[int, int] | None:
        user = self._mirror.state.access.users.get(principal)
        return None if user is None else (user.created_ns, user.rotated_ns)

    def _is_valid(self, session: _Session) -> bool:
        is_current = session.version == self._version_of(session.principal)
        return is_current and time.monotonic() < session.expires_s

    def _digest(self, header: str) -> bytes:
        return hmac.digest(self._key, header.encode(), "sha256")

    def _challenge(self, request: Request, text: str) -> HttpError:
        schemes = ["Negotiate"] * bool(self._kerberos) + ['Basic realm="quorate", charset="UTF-8"']
        challenge = "Bearer" if CONSOLE_HEADER in request.headers else ", ".join(schemes)
        extra = {"has_kerberos": self._kerberos is not None}
        return HttpError(401, text, extra=extra, headers={"www-authenticate": challenge})
