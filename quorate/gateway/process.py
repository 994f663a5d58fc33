"""The start and the end of a gateway process, which `protocol.support.gateway_process` runs."""

import asyncio
import os
import socket
import sys
from collections.abc import Awaitable, Iterable
from typing import TypeVar

import msgspec
from starlette.types import ASGIApp

from protocol.parsing.addresses import parse_address
from protocol.security.tls import ServerTls
from protocol.support.fd_limit import bound_connections
from protocol.support.gateway_process import GatewayConfig, uses_https
from protocol.support.reloading import reload_all
from schedulers.sdk.http.server import serving

NICENESS = 10  # The daemon comes first when both need the CPU.
CERTIFICATE_FILE = "http.pem"  # It is stored, so that clients keep trusting it.

T = TypeVar("T")


def receive_setup(kind: type[T]) -> tuple[socket.socket, T]:
    """Return the listening socket and the settings that the daemon has passed."""
    listener = socket.socket(fileno=int(sys.argv[1]))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    os.nice(NICENESS)
    return listener, msgspec.json.decode(sys.stdin.buffer.readline(), type=kind)


def load_tls(config: GatewayConfig, hosts: Iterable[str], directory: str) -> ServerTls | None:
    """Return the certificate, or None for plain HTTP. A generated one is stored in `directory`.

    Raises: ValueError.
    """
    if not uses_https(config):
        return None
    hosts = [*hosts, parse_address(config.http)[0], socket.gethostname()]
    return ServerTls(config.http_tls, hosts, os.path.join(directory, CERTIFICATE_FILE))


async def serve(
    app: ASGIApp,
    upkeep: Awaitable[None],
    listener: socket.socket,
    tls: ServerTls | None,
    connections_max: int,
) -> None:
    """Serve the application and run `upkeep` until the daemon closes this process's stdin."""
    running = asyncio.ensure_future(upkeep)

    def read_stdin() -> None:
        if os.read(sys.stdin.fileno(), 1024):
            reload_all()
        else:
            loop.remove_reader(sys.stdin.fileno())
            running.cancel()

    loop = asyncio.get_running_loop()
    loop.add_reader(sys.stdin.fileno(), read_stdin)
    context = tls.listener_context() if tls else None
    async with serving(app, listener, context, bound_connections(connections_max)):
        await asyncio.wait([running])
    if not running.cancelled():
        running.result()
