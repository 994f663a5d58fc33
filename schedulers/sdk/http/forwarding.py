"""Forward a standby's requests to the leading replica, and stream the responses back."""

import asyncio
import contextlib
import time
from dataclasses import replace
from typing import Any

import httpx
from starlette.requests import Request
from starlette.responses import StreamingResponse
from starlette.types import Send

from protocol.errors import Unavailable
from protocol.security import delegation
from protocol.security.kerberos import is_negotiate
from protocol.security.tls_settings import TlsSettings
from protocol.support.library_logging import log
from rlog.client import Refusal
from schedulers.sdk.http.authentication import request_target
from schedulers.sdk.http.endpoint import Endpoint
from schedulers.sdk.http.errors import NOT_APPLIED_HEADER, unavailable
from schedulers.sdk.replica import LeaderRecord, Replica

FORWARDED_HEADER = "quorate-forwarded"  # a request is forwarded at most once
CONNECT_S = 1.0
LOOKUP_S = 1.0
ADDRESS_CACHE_S = 0.5
# Headers that describe one connection, or that this replica has already acted on.
NOT_COPIED = frozenset(
    b"connection keep-alive transfer-encoding te trailer upgrade expect origin date server".split()
)


class Forwarder:
    """Sends requests to the address that the latest leader has stored."""

    def __init__(self, replica: Replica[Any], tls: TlsSettings) -> None:
        """`tls` holds the listener's settings. Its certificate also serves as a client's."""
        self._replica = replica
        self._leader, self._expiry = LeaderRecord(), 0.0
        own = replica.framework.credentials.tls
        self._tls = (
            replace(tls, tls_cert=own.tls_cert, tls_key=own.tls_key) if own.tls_cert else tls
        )
        self._failure = ""

    async def find_leader(self) -> LeaderRecord | None:
        """Return the record of another replica that led most recently."""
        loop = asyncio.get_running_loop()
        if loop.time() >= self._expiry:
            with contextlib.suppress(Unavailable, Refusal, TimeoutError):
                async with asyncio.timeout(LOOKUP_S):
                    self._leader = await self._replica.leader_record()
            self._expiry = loop.time() + ADDRESS_CACHE_S
        return None if self._leader.address in ("", self._replica.address) else self._leader

    async def wait_until_replaced(self, leader: LeaderRecord) -> None:
        """Return when another replica leads. A paused leader never responds."""
        while (await self.find_leader() or LeaderRecord()).address == leader.address:  # noqa: ASYNC110
            await asyncio.sleep(ADDRESS_CACHE_S)

    async def forward(self, leader: LeaderRecord, request: Request, send: Send) -> bool:
        """Relay the request and its response. Return False if the leader did not accept it.

        Raises: HttpError if the connection fails after the request was sent.
        """
        endpoint, target = Endpoint(leader.address, leader.certificate), request_target(request)
        headers = [each for each in request.headers.raw if each[0] not in NOT_COPIED]
        outgoing = httpx.Request(
            request.method,
            endpoint.url,
            headers=[*headers, (FORWARDED_HEADER.encode(), b"true")],
            content=request.state.body,
            extensions={"timeout": {"connect": CONNECT_S}, "target": target},
        )
        if request.state.principal and is_negotiate(request.headers.get("authorization", "")):
            # A ticket is valid once and for this host, so the standby vouches for the principal.
            outgoing.headers["authorization"] = delegation.sign_request(
                leader.key, request.state.principal, request.method, target, time.time()
            )
        try:
            async with contextlib.aclosing(await endpoint.send(outgoing, self._tls)) as incoming:
                if NOT_APPLIED_HEADER in incoming.headers:
                    return False
                response = StreamingResponse(incoming.aiter_raw(), incoming.status_code)
                response.raw_headers = [
                    each for each in incoming.headers.raw if each[0].lower() not in NOT_COPIED
                ]
                await response(request.scope, request.receive, send)
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            if str(error) != self._failure:
                self._failure = str(error)
                log.warning("cannot reach the leader", url=endpoint.url, reason=self._failure)
            return False
        except httpx.TransportError:
            message = (
                f"the connection to the leader at {leader.address} was lost before its response"
            )
            raise unavailable(message, may_be_applied=True) from None
        return True
