"""The `/metrics` endpoint of a daemon, served on the daemon's event loop."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator

import structlog
import uvicorn
from prometheus_client import CollectorRegistry, make_asgi_app
from uvicorn.protocols.http.h11_impl import H11Protocol

from protocol.transport.sockets import bind_listener, format_address

log = structlog.get_logger()

SHUTDOWN_S_MAX = 1
CONNECTIONS_MAX, PER_HOST_MAX = 64, 16  # far more than a few scrapers need
CONNECTION_S_MAX = 10.0  # time allowed to send the request and read the response
REQUEST_BYTES_MAX = 16 << 10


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


async def serve(host: str, port: int, registry: CollectorRegistry) -> Exporter:
    """Serve `registry` at http://host:port/metrics. Port 0 selects a free port.

    Raises: OSError, naming the address, if it cannot be bound.
    """
    try:
        listener = bind_listener(host, port)
        listener.listen(CONNECTIONS_MAX)
    except OSError as error:
        text = f"metrics address {format_address(host, port)} cannot be used: {error.strerror}"
        raise OSError(error.errno, text) from error
    config = uvicorn.Config(
        make_asgi_app(registry),
        log_config=None,
        access_log=False,
        lifespan="off",
        http=_Connection,
        ws="none",
        backlog=CONNECTIONS_MAX,
        headers=[("connection", "close")],
        h11_max_incomplete_event_size=REQUEST_BYTES_MAX,
        timeout_graceful_shutdown=SHUTDOWN_S_MAX,
    )
    server = _SignalFreeServer(config)
    address = format_address(host, listener.getsockname()[1])
    serving = asyncio.get_running_loop().create_task(server.serve(sockets=[listener]))
    log.info("serving metrics", url=f"http://{address}/metrics")
    return Exporter(server, serving, address)
