"""Forward a standby's requests to the leading replica, and stream the responses back."""

import asyncio
import contextlib
from typing import Any

import httpx
from starlette.requests import Request
from starlette.responses import StreamingResponse
from starlette.types import Send

from protocol.errors import Unavailable
from rlog.client import Refusal
from schedulers.sdk.http.errors import NOT_APPLIED_HEADER, unavailable
from schedulers.sdk.replica import Replica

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

    def __init__(self, replica: Replica[Any]) -> None:
        self._replica = replica
        self._address, self._expiry = "", 0.0
        # Each request has its own connection, so a failure to connect proves that it was not sent.
        # The leader speaks plain HTTP, so no certificates are loaded.
        limits = httpx.Limits(max_connections=None, max_keepalive_connections=0)
        self._transport = httpx.AsyncHTTPTransport(verify=False, limits=limits, trust_env=False)

    async def find_leader(self) -> str:
        """Return the address of another replica that led most recently, or ""."""
        loop = asyncio.get_running_loop()
        if loop.time() >= self._expiry:
            with contextlib.suppress(Unavailable, Refusal, TimeoutError):
                async with asyncio.timeout(LOOKUP_S):
                    self._address = await self._replica.leader_address()
            self._expiry = loop.time() + ADDRESS_CACHE_S
        return "" if self._address == self._replica.address else self._address

    async def wait_until_replaced(self, address: str) -> None:
        """Return when `address` is no longer the leader's. A paused leader never responds."""
        while await self.find_leader() == address:  # noqa: ASYNC110 - The address is polled.
            await asyncio.sleep(ADDRESS_CACHE_S)

    async def forward(self, address: str, request: Request, send: Send) -> bool:
        """Relay the request and its response. Return False if the leader did not accept it.

        Raises: HttpError if the connection fails after the request was sent.
        """
        query = request.scope["query_string"]
        target = request.scope["raw_path"] + (b"?" + query if query else b"")
        headers = [each for each in request.headers.raw if each[0] not in NOT_COPIED]
        outgoing = httpx.Request(
            request.method,
            f"http://{address}",
            headers=[*headers, (FORWARDED_HEADER.encode(), b"true")],
            content=request.state.body,
            extensions={"timeout": {"connect": CONNECT_S}, "target": target},
        )
        try:
            async with contextlib.aclosing(
                await self._transport.handle_async_request(outgoing)
            ) as incoming:
                if NOT_APPLIED_HEADER in incoming.headers:
                    return False
                response = StreamingResponse(incoming.aiter_raw(), incoming.status_code)
                response.raw_headers = [
                    each for each in incoming.headers.raw if each[0].lower() not in NOT_COPIED
                ]
                await response(request.scope, request.receive, send)
        except (httpx.ConnectError, httpx.ConnectTimeout):
            return False
        except httpx.TransportError:
            message = f"the connection to the leader at {address} was lost before its response"
            raise unavailable(message, may_be_applied=True) from None
        return True
