"""Keeps the agent's advertised address current when the host's addresses change."""

import asyncio
import ipaddress
from collections.abc import Callable, Sequence

import structlog

from protocol.transport.server import Server
from protocol.transport.sockets import ANY_IPV4, ANY_IPV6, format_address

log = structlog.get_logger()

CHECK_INTERVAL_S = 1.0  # A check only compares a few strings.


def choose_host(current: str, candidates: Sequence[str]) -> str:
    """Choose the host to advertise among the local addresses of the connections to the masters.

    The current host stays while it is in use. An address that other hosts can reach is never given
    up for the loopback address of the connection to a master on this host.
    """
    routable = [host for host in candidates if _is_routable(host)]
    if routable:
        return current if current in routable else routable[0]
    return current if not candidates or _is_routable(current) else candidates[0]


def _is_routable(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:  # The host name, which is advertised if there was no route at startup.
        return False
    return not address.is_loopback and not (address.version == 6 and address.is_link_local)


class AdvertisedAddress:
    """The address of the agent's server, which listens on a wildcard, as the masters see it."""

    def __init__(self, host: str, port: int, find_local_hosts: Callable[[], list[str]]) -> None:
        self._host = host
        self._port = port
        self._find_local_hosts = find_local_hosts

    def refresh(self) -> str:
        """Return the current address as host:port."""
        before, self._host = self._host, choose_host(self._host, self._find_local_hosts())
        address = format_address(self._host, self._port)
        if self._host != before:
            log.info("the agent's address changed", address=address, previous_host=before)
        return address

    async def follow(self, server: Server, listen_host: str, register: Callable[[], None]) -> None:
        """Register again when the address changes, and listen on IPv6 once that is advertised."""
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            if choose_host(self._host, self._find_local_hosts()) != self._host:
                register()
            if listen_host == ANY_IPV4 and ":" in self._host:
                await server.stop()
                try:
                    await server.start(ANY_IPV6, self._port)
                except OSError as error:
                    log.error("cannot listen on IPv6; restart the agent", reason=error.strerror)
                    await server.start(ANY_IPV4, self._port)
                listen_host = ANY_IPV6
