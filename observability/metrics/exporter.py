"""The HTTP listener of a daemon, for `/metrics` and further routes, on the daemon's event loop."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Awaitable, Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple, TypeAlias
from urllib.parse import parse_qsl

import structlog
import uvicorn
from prometheus_client import CollectorRegistry
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.protocols.http.h11_impl import H11Protocol

from observability.metrics.page import Page
from protocol.security.tls import ServerTls
from protocol.security.tls_config import TlsConfig
from protocol.security.tls_settings import TlsError
from protocol.support.settings import ConfigError
from protocol.transport.sockets import bind_listener, format_address

log = structlog.get_logger()

SHUTDOWN_S_MAX = 1
CONNECTIONS_MAX, PER_HOST_MAX = 64, 16  # far more than a few scrapers need
CONNECTION_S_MAX = 10.0  # time allowed to send the request and read the response
REQUEST_BYTES_MAX = 16 << 10


class Response(NamedTuple):
    """The response of a route."""

    status: int
    body: bytes
    content_type: str = "text/plain; charset=utf-8"


# A route receives the query parameters. It runs on the daemon's event loop and must not block.
Route: TypeAlias = Callable[[Mapping[str, str]], Response | Awaitable[Response]]
_Send: TypeAlias = Callable[[dict[str, Any]], Awaitable[None]]


class _Router:
    """An ASGI application that serves the routes, and the metrics at every other path."""

    def __init__(self, metrics: Page, routes: Mapping[str, Route]) -> None:
        self._metrics = metrics
        self._routes = routes

    async def __call__(self, scope: dict[str, Any], receive: Any, send: _Send) -> None:
        route = self._routes.get(scope["path"].removesuffix("/"))
        if route is None:
            await self._metrics(scope, receive, send)
            return
        response = route(dict(parse_qsl(scope["query_string"].decode("latin-1"))))
        if not isinstance(response, Response):
            response = await response
        headers = [
            (b"content-type", response.content_type.encode()),
            (b"content-length", b"%d" % len(response.body)),
            (b"x-content-type-options", b"nosniff"),
        ]
        await send({"type": "http.response.start", "status": response.status, "headers": headers})
        await send({"type": "http.response.body", "body": response.body})


def health_routes(explain_unready: Callable[[], str]) -> dict[str, Route]:
    """Return `/health` and `/ready`. `explain_unready` returns "" while the daemon is ready."""

    def ready(query: Mapping[str, str]) -> Response:
        reason = explain_unready()
        return (
            Response(503, f"not ready: {reason}\n".encode()) if reason else Response(200, b"ok\n")
        )

    return {"/health": lambda query: Response(200, b"ok\n"), "/ready": ready}


class _Connection(H11Protocol):
    """An unauthenticated connection with a deadline. uvicorn sets none for the first request."""

    _end: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        callers = [each.client for each in self.connections if isinstance(each, _Connection)]
        hosts = [client[0] for client in callers if client]
        from_host = hosts.count(self.client[0]) if self.client else 0
        if len(hosts) > CONNECTIONS_MAX or from_host > PER_HOST_MAX:
            transport.abort()
        else:
            self._end = self.loop.call_later(CONNECTION_S_MAX, transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._end is not None:
            self._end.cancel()
        super().connection_lost(exc)


class _TlsConnection(_Connection):
    """A connection that starts TLS once it is accepted, so that the limits cover the handshake."""

    def __init__(self, tls: ServerTls, **arguments: Any) -> None:
        super().__init__(**arguments)
        self._tls = tls
        self._early: bytes | None = b""  # Data that is decrypted before `start_tls` returns.

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        if not transport.is_closing():
            transport.pause_reading()
            handshake = self.loop.create_task(self._start_tls(transport))
            self.tasks.add(handshake)
            handshake.add_done_callback(self.tasks.discard)

    def data_received(self, data: bytes) -> None:
        if self._early is None:
            super().data_received(data)
        else:
            self._early += data

    async def _start_tls(self, transport: asyncio.Transport) -> None:
        secured = None
        # A failed handshake raises OSError, and a transport that is already closed RuntimeError.
        with contextlib.suppress(OSError, RuntimeError):
            secured = await self.loop.start_tls(
                transport,
                self,
                self._tls.current.context,
                server_side=True,
                ssl_handshake_timeout=CONNECTION_S_MAX,
            )
        if secured is None:
            transport.abort()
            if self in self.connections:
                self.connection_lost(None)
            return
        self.transport, self.flow = secured, FlowControl(secured)
        early, self._early = self._early, None
        if early:
            self.data_received(early)


class _SignalFreeServer(uvicorn.Server):
    """A uvicorn server that leaves the daemon's signal handlers alone."""

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


class Exporter:
    """A running endpoint. Prometheus scrapes it at `address`."""

    def __init__(self, server: uvicorn.Server, serving: asyncio.Task[None], address: str) -> None:
        self._server = server
        self._serving = serving
        self.address = address

    async def stop(self) -> None:
        self._server.should_exit = True
        await self._serving


async def serve(
    host: str,
    port: int,
    registry: CollectorRegistry,
    routes: Mapping[str, Route] | None = None,
    security: TlsConfig | None = None,
) -> Exporter:
    """Serve `registry` at /metrics, and each route at its path. Port 0 selects a free port.

    `security` is the daemon's settings, which may select HTTPS.
    Raises: OSError, naming the address, if it cannot be bound; ConfigError for a bad certificate.
    """
    connection: Any = _Connection
    if security is not None and security.has_metrics_tls:
        try:
            tls = ServerTls(security.http_tls, (host, socket.gethostname()))
        except TlsError as error:
            raise ConfigError(f"metrics: {error}") from None
        connection = partial(_TlsConnection, tls)
    page = Page(registry)
    await page.open()
    try:
        listener = bind_listener(host, port)
        listener.listen(CONNECTIONS_MAX)
    except OSError as error:
        text = f"metrics address {format_address(host, port)} cannot be used: {error.strerror}"
        raise OSError(error.errno, text) from error
    config = uvicorn.Config(
        _Router(page, routes or {}),
        interface="asgi3",
        log_config=None,
        access_log=False,
        lifespan="off",
        http=connection,
        ws="none",
        backlog=CONNECTIONS_MAX,
        headers=[("connection", "close")],
        h11_max_incomplete_event_size=REQUEST_BYTES_MAX,
        timeout_graceful_shutdown=SHUTDOWN_S_MAX,
    )
    server = _SignalFreeServer(config)
    address = format_address(host, listener.getsockname()[1])
    serving = asyncio.get_running_loop().create_task(server.serve(sockets=[listener]))
    scheme = "http" if connection is _Connection else "https"
    log.info("serving metrics", url=f"{scheme}://{address}/metrics")
    return Exporter(server, serving, address)
