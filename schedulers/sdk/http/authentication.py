"""Check HTTP basic credentials through a handshake with the masters."""

import asyncio
import base64
import hmac
import random
import secrets

from protocol.credentials import PRINCIPAL_CHARS_MAX, SECRET_CHARS_MAX, Credential, Credentials
from protocol.messages.link import Leader, LinkRole
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.reconnecting_client import ReconnectingClient
from schedulers.identity import Framework
from schedulers.sdk.http.errors import HttpError, unavailable

CACHE_S = 30.0  # a revoked secret works for at most this long
CACHED_MAX = 1024
HANDSHAKES_MAX = 4  # concurrent checks, so that wrong secrets cannot flood the masters
DEADLINE_S = 5.0
CHALLENGE = {"www-authenticate": 'Basic realm="quorate", charset="UTF-8"'}


class Authenticator:
    """Accepts the cluster's principals that have the operator or the framework role."""

    def __init__(self, framework: Framework) -> None:
        self._framework = framework
        self._key = secrets.token_bytes(32)  # The cache holds keyed hashes instead of secrets.
        self._expiries: dict[bytes, float] = {}
        self._handshakes = asyncio.Semaphore(HANDSHAKES_MAX)

    async def authenticate(self, header: str) -> str:
        """Return the principal of an `Authorization` header. Raises: HttpError."""
        principal, secret = _parse(header)
        digest = hmac.digest(self._key, f"{principal}\0{secret}".encode(), "sha256")
        now = asyncio.get_running_loop().time()
        if self._expiries.get(digest, 0) > now:
            return principal
        try:
            async with asyncio.timeout(DEADLINE_S), self._handshakes:
                if self._expiries.get(digest, 0) <= now:
                    await self._verify(principal, secret)
                    self._expiries.pop(digest, None)
                    self._expiries[digest] = now + CACHE_S
        except TimeoutError:
            raise unavailable("no master responded to check the credentials; try again") from None
        if len(self._expiries) > CACHED_MAX:
            del self._expiries[next(iter(self._expiries))]
        return principal

    async def _verify(self, principal: str, secret: str) -> None:
        credentials = Credentials({principal: Credential(secret)})
        name, cluster = f"{self._framework.name}-http", self._framework.cluster
        for role in (LinkRole.OPERATOR, LinkRole.FRAMEWORK):
            identity = LinkIdentity(role, name, principal, credentials, cluster)
            refusal = await _Handshake().run(self._framework.addresses, identity)
            if not refusal:
                return
            if refusal != "WRONG_ROLE":
                raise HttpError(401, "the principal or its secret is wrong", headers=CHALLENGE)
        raise HttpError(403, f"principal {principal} needs the operator or the framework role")


class _Handshake:
    """Connects to all masters, and takes the first acceptance or refusal of the credentials."""

    def __init__(self) -> None:
        self._refusal: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    async def run(self, addresses: tuple[str, ...], identity: LinkIdentity) -> str:
        """Return the code of the refusal, or "" if a master accepts the identity."""
        connections = [
            ReconnectingClient(address, identity, self, random.Random(), on_ended=self._ended)
            for address in addresses
        ]
        for connection in connections:
            connection.start()
        try:
            return await self._refusal
        finally:
            await asyncio.shield(asyncio.gather(*(each.stop() for each in connections)))

    def connected(self, peer: Peer) -> None:
        if not self._refusal.done():
            self._refusal.set_result("")

    def received(self, peer: Peer, payload: bytes, epoch: int) -> None:
        """Ignore messages, because only the handshake matters."""

    def leader_changed(self, peer: Peer, leader: Leader) -> None:
        """Ignore the leader, because any master can check a secret."""

    def disconnected(self, peer: Peer, reason: str) -> None:
        """Ignore the end of a connection, because `_ended` handles it."""

    def _ended(self, connection: ReconnectingClient) -> None:
        code = connection.refusal[0] if connection.refusal else ""
        if code in ("WRONG_SECRET", "WRONG_ROLE") and not self._refusal.done():
            self._refusal.set_result(code)


def _parse(header: str) -> tuple[str, str]:
    scheme, _, encoded = header.partition(" ")
    try:
        principal, _, secret = base64.b64decode(encoded.strip()).decode().partition(":")
    except ValueError:
        principal = secret = ""
    is_valid = 0 < len(principal) <= PRINCIPAL_CHARS_MAX and 0 < len(secret) <= SECRET_CHARS_MAX
    if scheme.lower() != "basic" or not is_valid or not principal.isprintable():
        message = "send a principal of the cluster and its secret with HTTP basic authentication"
        raise HttpError(401, message, headers=CHALLENGE)
    return principal, secret
