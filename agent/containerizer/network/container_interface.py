"""Configures the address and default route inside a container's network namespace.

It uses the ioctls of ifconfig(8), which take a tenth of the time of opening a netlink socket in
each namespace.
"""

import fcntl
import socket
import struct
from ipaddress import IPv4Network

from agent.containerizer.network.endpoints import gateway_of

INSIDE = "eth0"
SET_FLAGS, SET_ADDRESS, SET_MASK, ADD_ROUTE = 0x8914, 0x8916, 0x891C, 0x890B
UP_AND_RUNNING = 0x41
ROUTE_IS_UP, ROUTE_BY_GATEWAY = 0x1, 0x2
REQUEST = struct.Struct("=16s16s8x")  # struct ifreq: interface name and value
ADDRESS = struct.Struct("=HH4s8x")  # struct sockaddr_in
ROUTE = struct.Struct("@L16s16s16sH62x")  # struct rtentry; the remaining fields are zero


def configure_interface(address: str, subnet: IPv4Network) -> None:
    """Bring up lo and eth0 and add the default route in the calling thread's namespace.

    Raises: OSError.
    """
    anywhere, up = _pack("0.0.0.0"), struct.pack("=H14x", UP_AND_RUNNING)  # noqa: S104
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        for device, call, value in (
            ("lo", SET_FLAGS, up),
            (INSIDE, SET_ADDRESS, _pack(address)),
            (INSIDE, SET_MASK, _pack(str(subnet.netmask))),
            (INSIDE, SET_FLAGS, up),
        ):
            fcntl.ioctl(sock, call, REQUEST.pack(device.encode(), value))
        flags = ROUTE_IS_UP | ROUTE_BY_GATEWAY
        route = (anywhere, _pack(gateway_of(subnet)), anywhere, flags)
        fcntl.ioctl(sock, ADD_ROUTE, ROUTE.pack(0, *route))


def _pack(address: str) -> bytes:
    return ADDRESS.pack(socket.AF_INET, 0, socket.inet_aton(address))
