"""Sockets: what the other end is called, and how ours behave."""

import contextlib
import socket


def name_remote(peername: object) -> tuple[str, str]:
    """The remote's ip, and its ip:port."""
    if isinstance(peername, tuple) and len(peername) >= 2:
        host, port = str(peername[0]), peername[1]
        return host, f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    return "", ""


def tune(sock: socket.socket | None) -> None:
    """Send at once what is small, and notice an end that says nothing."""
    # Kernel keepalive only clears up after a peer that is gone while this process is paused;
    # heartbeats do the rest. Simulated transports have no socket.
    if sock is None or sock.family not in (socket.AF_INET, socket.AF_INET6):
        return
    with contextlib.suppress(OSError):  # already reset by the other side, as its reader will tell
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
