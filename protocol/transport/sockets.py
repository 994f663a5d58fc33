"""Socket helpers: formatting of remote addresses, and TCP options."""

import contextlib
import socket


def name_remote(peername: object) -> tuple[str, str]:
    """Return the remote side's IP address and its ip:port."""
    if isinstance(peername, tuple) and len(peername) >= 2:
        host, port = str(peername[0]), peername[1]
        return host, f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return "", ""


def tune(sock: socket.socket | None) -> None:
    """Enable TCP_NODELAY and TCP keepalive."""
    # TCP keepalive only cleans up after a peer that disappears while this process is paused;
    # heartbeats cover the other cases. Simulated transports have no socket.
    if sock is None or sock.family not in (socket.AF_INET, socket.AF_INET6):
        return
    with contextlib.suppress(OSError):  # The reader reports a connection that is already reset.
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
