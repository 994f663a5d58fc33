"""Data types for the endpoints of an agent's network, and the choice of addresses and names."""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

BRIDGE_PREFIX = "qrt"  # The prefix of all agents' network devices.


class PortMapping(NamedTuple):
    """A host port that is forwarded to a container port."""

    protocol: str  # tcp or udp
    host_port: int
    number: int


class Endpoint(NamedTuple):
    """One container's address, ports and rate limits (bits per second on the wire, 0 for none).

    Containers with the same `shared` name share one address and one namespace. The field names are
    stored in member.json.
    """

    container: str
    address: str
    published: tuple[PortMapping, ...] = ()
    receive_bits_max: int = 0
    send_bits_max: int = 0
    shared: str = ""


def choose_address(subnet: IPv4Network, taken: Collection[str], after: str) -> str | None:
    """Return the next free address after `after`, or None if the subnet is full.

    Addresses rotate so that none is reused soon. The first address belongs to the host.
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
    """Return the first subnet of `pool` that overlaps none in `taken`, or None."""
    taken = tuple(taken)
    for subnet in pool.subnets(new_prefix=max(prefix, pool.prefixlen)):
        if not any(subnet.overlaps(other) for other in taken):
            return subnet
    return None


def gateway_of(subnet: IPv4Network) -> str:
    """Return the host's address in the subnet."""
    return str(subnet.network_address + 1)


def name_device(bridge: str, subnet: IPv4Network, address: str) -> str:
    """Return the name of the host's end of a container's veth pair."""
    number = int(IPv4Address(address)) - int(subnet.network_address)
    return f"{bridge}-{number:x}"


def mac_address_of(address: str) -> str:
    """Derive a MAC address from an IP address, so that ARP caches stay valid after reuse."""
    return ":".join(f"{byte:02x}" for byte in b"\x02\x51" + IPv4Address(address).packed)
