"""Validate and resolve the mappings from host ports to a container's ports."""

from collections.abc import Iterator
from itertools import islice

from protocol.messages.values import Network, PublishedPort
from protocol.resources import Resources

PROTOCOLS = ("tcp", "udp")
PUBLISHED_MAX = 64  # Limits explicit mappings only, not the default of publishing every port.
BITS_MIN = 8_000  # Bits per second. At a lower rate, connections time out.


def validate_network(network: Network, resources: Resources) -> str:
    """Return an error message if the task's network is invalid, otherwise ""."""
    if not network.is_own:
        is_plain = network == Network()
        return "" if is_plain else "published ports and rate limits need a bridge network"
    if len(network.published) > PUBLISHED_MAX:
        return f"{len(network.published)} ports are published; the limit is {PUBLISHED_MAX}"
    for limit in (network.receive_bits_max, network.send_bits_max):
        if 0 < limit < BITS_MIN:
            return f"the rate limit of {limit} bit/s is below the minimum of {BITS_MIN}"
    try:
        resolve_published(network, resources)
    except ValueError as error:
        return str(error)
    return ""


def resolve_published(network: Network, resources: Resources) -> tuple[PublishedPort, ...]:
    """Return the port mappings of a bridge network, with every default filled in.

    A task that lists no mappings publishes each of its ports under the same number.
    Raises: ValueError if the mappings do not fit the task's ports.
    """
    if not network.published:
        ports = _ports_of(resources)
        return tuple(PublishedPort(port, port, name) for port in ports for name in PROTOCOLS)
    given = set(_ports_of(resources))
    named = {each.host_port for each in network.published}
    free = (port for port in _ports_of(resources) if port not in named)
    found = []
    for each in network.published:
        protocol = each.protocol or PROTOCOLS[0]
        host_port = each.host_port or next(free, 0)
        if not each.number or protocol not in PROTOCOLS:
            text = f"{each.number}/{protocol[:40]} is not a valid {' or '.join(PROTOCOLS)} port"
            raise ValueError(text)
        if not host_port:
            text = f"the task publishes {len(network.published)} ports but has only {len(given)}"
            raise ValueError(text)
        if host_port not in given:
            raise ValueError(f"host port {host_port} is not among the task's resources")
        found.append(PublishedPort(each.number, host_port, protocol))
    if len({(each.host_port, each.protocol) for each in found}) < len(found):
        raise ValueError("one host port is mapped to two container ports")
    return tuple(found)


def find_published(
    network: Network, resources: Resources, count_max: int
) -> tuple[PublishedPort, ...]:
    """Return up to `count_max` host ports at which a task is reachable, for display.

    An empty protocol means any protocol that the task uses.
    """
    if network.is_own and network.published:
        try:
            return resolve_published(network, resources)[:count_max]
        except ValueError:  # An invalid task never ran.
            return ()
    ports = islice(_ports_of(resources), count_max)
    return tuple(PublishedPort(port, port) for port in ports)


def format_published(port: PublishedPort) -> str:
    """Return `31000`, or `31000 (80/tcp)` for a port that is mapped into a container."""
    if port.protocol:
        return f"{port.host_port} ({port.number}/{port.protocol})"
    return str(port.host_port)


def _ports_of(resources: Resources) -> Iterator[int]:
    for first, last in resources.ranges.get("ports", ()):
        yield from range(first, last + 1)
