"""Socket helpers: formatting of addresses, listening on IPv4 and IPv6, and TCP options."""

import asyncio
import contextlib
import socket

ANY_IPV4, ANY_IPV6 = "0.0.0.0", "::"  # noqa: S104 - the wildcard addresses
MAPPED_PREFIX = "::ffff:"  # A dual-stack socket shows an IPv4 address with this prefix.


def is_simulated() -> bool:
    """Return whether the running loop has a simulated network, which must stay deterministic."""
    return getattr(asyncio.get_running_loop(), "has_simulated_network", False)


def may_carry_secrets(connection: object) -> bool:
    """Return whether a connection uses TLS, or is simulated and so never leaves this process."""
    return getattr(connection, "is_encrypted", False) or is_simulated()


def format_address(host: str, port: int) -> str:
    """Return `host:port`, with brackets around an IPv6 host."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def choose_listen_host(host: str, advertised: str) -> str:
    """Return the host to listen on, so that the advertised host reaches the server.

    The IPv4 wildcard becomes the dual-stack wildcard if `advertised` has only IPv6 addresses.
    """
    return ANY_IPV6 if host == ANY_IPV4 and _is_ipv6_only(advertised) else host


def bind_listener(host: str, port: int) -> socket.socket:
    """Return a bound TCP socket. The IPv6 wildcard also accepts IPv4 connections.

    Raises: OSError.
    """
    listener = socket.socket(socket.AF_INET6 if _is_ipv6_only(host) else socket.AF_INET)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if host == ANY_IPV6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        # Resolving keeps the interface of a link-local address, such as fe80::1%eth0.
        listener.bind(socket.getaddrinfo(host, port, listener.family, listener.type)[0][4])
    except OSError:
        listener.close()
        raise
    return listener


def _is_ipv6_only(host: str) -> bool:
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return False
    return all(family == socket.AF_INET6 for family, *_ in found)


def name_remote(peername: object) -> tuple[str, str]:
    """Return the IP address and the ip:port of a socket's peer name or own name."""
    if isinstance(peername, tuple) and len(peername) >= 2:
        host, port = str(peername[0]), peername[1]
        if "." in host:
            host = host.removeprefix(MAPPED_PREFIX)
        return host, format_address(host, port)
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
