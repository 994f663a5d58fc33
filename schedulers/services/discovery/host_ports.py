"""Find the service ports that HAProxy cannot bind on this host.

HAProxy does not start, and keeps its old configuration at a reload, if one `bind` fails.
"""

import contextlib
import errno
import ipaddress
import socket
from collections.abc import Collection, Iterable

import psutil

PROGRAM = "haproxy"


def find_unusable(
    address: str, ports: Iterable[int], configured: Collection[int]
) -> dict[int, str]:
    """Return the reason for each port that HAProxy cannot bind at the IP address.

    Only root can see which process of another user holds a port. Such a port counts as HAProxy's
    own if it is in `configured`, the ports of HAProxy's present configuration.
    """
    errors = {port: error for port in ports if (error := _bind_error(address, port))}
    # Any other error says nothing about the port: HAProxy may have the address that we lack.
    doubtful = [port for port, error in errors.items() if error in (errno.EADDRINUSE, errno.EACCES)]
    holders = _holders(address) if doubtful else {}
    unusable = {}
    for port in doubtful:
        if port not in holders and errors[port] == errno.EACCES:
            continue  # The port is free, and HAProxy usually starts with the right to bind it.
        holder = holders.get(port, "")
        if PROGRAM not in holder and (holder or port not in configured):
            unusable[port] = f"{holder or 'another program'} uses that port on this host"
    return unusable


def _bind_error(address: str, port: int) -> int:
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((address, port))
    except OSError as error:
        return error.errno or 0
    return 0


def _holders(address: str) -> dict[int, str]:
    """Return the name of the process that listens at each port, or "" if it is not visible."""
    wanted = ipaddress.ip_address(address)
    holders: dict[int, str] = {}
    names: dict[int | None, str] = {None: ""}
    for each in psutil.net_connections("tcp"):
        if each.status != psutil.CONN_LISTEN:
            continue
        bound = ipaddress.ip_address(each.laddr.ip)
        if not (bound == wanted or bound.is_unspecified or wanted.is_unspecified):
            continue
        if each.pid not in names:
            names[each.pid] = ""
            with contextlib.suppress(psutil.Error):
                names[each.pid] = psutil.Process(each.pid).name()
        # HAProxy's own listener proves that it can bind the port, whatever else listens there.
        if PROGRAM not in holders.get(each.laddr.port, ""):
            holders[each.laddr.port] = names[each.pid]
    return holders
