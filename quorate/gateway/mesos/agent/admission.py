"""Decide whether an agent's gateway serves a request, and for which principal.

An agent cannot act for other principals, and knows none of their secrets. Its gateway therefore
logs in to the masters with each caller's own secret.
"""

import asyncio
import contextlib
import hmac
import secrets
import time

from starlette.requests import Request

from protocol.errors import Denied
from protocol.support.gateway_process import uses_https
from quorate.gateway.mesos.agent.call import AgentCall, Login
from quorate.gateway.mesos.agent.gateway import AgentGateway
from quorate.gateway.mesos.router import Route
from quorate.gateway.origins import OwnHosts, is_from_browser
from schedulers.sdk.http.basic_authentication import parse_basic
from schedulers.sdk.http.errors import HttpError

SECRET_CACHE_S = 10.0
CACHED_MAX = 1024
HANDSHAKES_MAX = 4  # With the delay, this limits the rate at which secrets can be guessed.
FAILURE_DELAY_S = 0.25


class Admission:
    """The `admit` function of an agent's router. A public route gets the empty principal."""

    def __init__(self, gateway: AgentGateway) -> None:
        config = gateway.config
        self._gateway = gateway
        self._needs_https = uses_https(config) and not config.http_allow_plaintext
        self._own_hosts = OwnHosts(gateway.address, gateway.agent_address)
        self._key = secrets.token_bytes(32)
        self._verified_until_s: dict[bytes, float] = {}
        self._handshakes = asyncio.Semaphore(HANDSHAKES_MAX)

    async def __call__(self, request: Request, route: Route[AgentCall]) -> AgentCall:
        gateway, config = self._gateway, self._gateway.config
        nameless = Login("", gateway.credentials, b"")
        if route.is_public:
            return AgentCall(gateway, request, nameless)
        if self._needs_https and request.scope["scheme"] != "https":
            text = (
                "this gateway serves only HTTPS; use an https:// URL, or start the agent with "
                "--set http_allow_plaintext=true for clients without TLS"
            )
            raise HttpError(400, text)
        if (config.insecure or config.http_anonymous) and is_from_browser(request):
            self._own_hosts.require(request)
        if config.insecure:
            return AgentCall(gateway, request, nameless)
        given = parse_basic(request.headers.get("authorization", ""))
        if not config.http_anonymous:
            if given is None:
                raise HttpError(
                    401, "send a principal and its secret with HTTP basic authentication"
                )
            return await self._log_in(request, *given)
        if given is not None:
            # Some clients always send a login, even to a cluster that does not know it.
            with contextlib.suppress(HttpError):
                return await self._log_in(request, *given)
        gateway.credentials.refresh()
        secret = gateway.credentials.secret_of(config.http_anonymous) or ""
        return await self._log_in(request, config.http_anonymous, secret)

    async def _log_in(self, request: Request, principal: str, secret: str) -> AgentCall:
        digest = hmac.digest(self._key, f"{principal}\n{secret}".encode(), "sha256")
        credentials = self._gateway.credentials.with_secret(principal, secret)
        call = AgentCall(self._gateway, request, Login(principal, credentials, digest))
        if self._verified_until_s.get(digest, 0.0) <= time.monotonic():
            await self._verify(call)
            if len(self._verified_until_s) >= CACHED_MAX:
                self._verified_until_s.clear()
            self._verified_until_s[digest] = time.monotonic() + SECRET_CACHE_S
        return call

    async def _verify(self, call: AgentCall) -> None:
        """Use a new handshake, because a pooled connection outlasts the rotation of a secret."""
        async with self._handshakes:
            try:
                client = await call.connect_to_masters()
            except Denied as error:
                await asyncio.sleep(FAILURE_DELAY_S)
                if error.code == "WRONG_ROLE":
                    text = f"principal {call.principal} lacks the role operator"
                    raise HttpError(403, text) from None
                raise HttpError(401, "the principal or its secret is wrong") from None
        await client.close()
