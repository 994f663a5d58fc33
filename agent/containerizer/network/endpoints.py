"""Who is in an agent's network: addresses, published ports and limits, as plain data."""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

BRIDGE_PREFIX = "qrt"  # of the network devices of all agents


class Publication(NamedTuple):
    """A port of the machine that is passed on to one of a container."""

    protocol: str  # tcp or udp
    host_port: int
    number: int


class Membership(NamedTuple):
    """What one container has of the network; limits are bits a second on the wire, 0: none.

    Containers with the same `shared` name have one address and one namespace together.
    """

    container: str
    address: str
    published: tuple[Publication, ...] = ()
    receive_bits_max: int = 0
    send_bits_max: int = 0
    shared: str = ""


def choose_address(subnet: IPv4Network, taken: Collection[str], after: str) -> str | None:
    """Return a free address, the next after the last one given, so that none returns soon.

    The first is the machine's own. None: all are taken.
    """
    first, last = int(subnet.network_address) + 2, int(subnet.broadcast_address) - 1
    start = int(IPv4Address(after)) + 1 if after else first
    if not first <= start <= last:
        start = first
    for number in (*range(start, last + 1), *range(first, start)):
        address = str(IPv4Address(number))
        if address not in taken:
            return address
    return None


def choose_subnet(
    pool: IPv4Network, prefix: int, taken: Iterable[IPv4Network]
) -> IPv4Network | None:
    """Return the first part of the pool that overlaps with nothing; None: there is none."""
    taken = tuple(taken)
    for subnet in pool.subnets(new_prefix=max(prefix, pool.prefixlen)):
        if not any(subnet.overlaps(other) for other in taken):
            return subnet
    return None


def gateway_of(subnet: IPv4Network) -> str:
    """Return the machine's own address in it."""
    return str(subnet.network_address + 1)


def name_device(bridge: str, subnet: IPv4Network, address: str) -> str:
    """Return the name of the machine's end of a member's cable."""
    number = int(IPv4Address(address)) - int(subnet.network_address)
    return f"{bridge}-{number:x}"


def name_hardware(address: str) -> str:
    """Return a hardware address that follows from the other: what neighbours know stays true."""
    return ":".join(f"{byte:02x}" for byte in b"\x02\x51" + IPv4Address(address).packed)
