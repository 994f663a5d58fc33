"""Find the principal of a request from a session token, a secret or a Kerberos ticket."""

import asyncio
import base64
import hmac
import secrets
import time
from dataclasses import dataclass

from starlette.requests import Request

from protocol.credentials import PRINCIPAL_CHARS_MAX, SECRET_CHARS_MAX
from protocol.errors import Denied
from protocol.messages.link import LinkRole
from protocol.security.kerberos import KerberosError, NegotiateAcceptor, is_negotiate
from quorate.gateway.connections import Connections
from quorate.gateway.mirror import Mirror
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

    async def authenticate(self, request: Request) -> str:
        """Return the request's principal, or "" in an insecure cluster. Raises: HttpError."""
        if self._connections.credentials.is_insecure:
            return ""
        header = request.headers.get("authorization", "")
        if is_negotiate(header):
            return self.check_ticket(request)
        if (session := self._sessions.get(self._digest(header))) and self._is_valid(session):
            return session.principal
        if header.partition(" ")[0].lower() != "basic":
            text = "log in, or send a principal and its secret with HTTP basic authentication"
            raise self._challenge(request, text)
        principal, secret = _parse_basic(header)
        await self.check_secret(request, principal, secret)
        self._store(header, principal, SECRET_CACHE_S)
        return principal

    async def check_secret(self, request: Request, principal: str, secret: str) -> None:
        """Raises: HttpError unless the master accepts the secret for an operator connection."""
        wrong = self._challenge(request, "the principal or its secret is wrong")
        is_valid = 0 < len(principal) <= PRINCIPAL_CHARS_MAX and 0 < len(secret) <= SECRET_CHARS_MAX
        if not is_valid or not principal.isprintable():
            raise wrong
        async with self._handshakes:
            try:
                await self._connections.verify(principal, secret)
            except Denied as error:
                await asyncio.sleep(FAILURE_DELAY_S)
                if error.code == "WRONG_ROLE":
                    raise HttpError(403, f"principal {principal} lacks the role operator") from None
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

    def _require_user(self, principal: str) -> None:
        """Refuse unknown principals, and those of agents and join tokens."""
        credentials = self._connections.credentials
        is_operator = credentials.may(principal, LinkRole.OPERATOR)
        if not is_operator and principal not in self._mirror.state.access.users:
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


def _parse_basic(header: str) -> tuple[str, str]:
    try:
        decoded = base64.b64decode(header.partition(" ")[2].strip()).decode()
    except ValueError:
        return "", ""
    principal, _, secret = decoded.partition(":")
    return principal, secret
