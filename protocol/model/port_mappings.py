"""Published ports: at which ports of a machine the task on it is reached."""

from collections.abc import Iterator
from itertools import islice

from protocol.messages.values import Network, PublishedPort
from protocol.resources import Resources

PROTOCOLS = ("tcp", "udp")
PUBLISHED_MAX = 64  # that a task may name; its ports under their own numbers may be more
BITS_MIN = 8_000  # a second: with less hardly a connection is made in time


def fault_of_network(network: Network, resources: Resources) -> str:
    """Return why a task cannot have such a network; empty when it can."""
    if not network.is_own:
        is_plain = network == Network()
        return "" if is_plain else "only a network of its own has published ports and limits"
    if len(network.published) > PUBLISHED_MAX:
        return f"{len(network.published)} published ports are more than {PUBLISHED_MAX}"
    for limit in (network.receive_bits_max, network.send_bits_max):
        if 0 < limit < BITS_MIN:
            return f"a limit of {limit} bits a second is less than {BITS_MIN}"
    try:
        settle_published(network, resources)
    except ValueError as error:
        return str(error)
    return ""


def settle_published(network: Network, resources: Resources) -> tuple[PublishedPort, ...]:
    """Return what a network of its own publishes, with nothing left open.

    Who names no port has all of its ports published under their own numbers.
    Raises: ValueError saying what does not fit.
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
            text = f"{each.number}/{protocol[:40]} is no port of {' or '.join(PROTOCOLS)}"
            raise ValueError(text)
        if not host_port:
            text = f"{len(network.published)} ports are to be published, it was given {len(given)}"
            raise ValueError(text)
        if host_port not in given:
            raise ValueError(f"port {host_port} of the machine was not given to it")
        found.append(PublishedPort(each.number, host_port, protocol))
    if len({(each.host_port, each.protocol) for each in found}) < len(found):
        raise ValueError("one port of the machine is to lead to two of its own")
    return tuple(found)


def find_published(
    network: Network, resources: Resources, count_max: int
) -> tuple[PublishedPort, ...]:
    """Return at which ports of its machine a task is reached, at most so many; for people to read.

    An empty protocol: any that the task speaks.
    """
    if network.is_own and network.published:
        try:
            return settle_published(network, resources)[:count_max]
        except ValueError:  # it never ran
            return ()
    ports = islice(_ports_of(resources), count_max)
    return tuple(PublishedPort(port, port) for port in ports)


def format_published(port: PublishedPort) -> str:
    """Return `31000`, or `31000 (80/tcp)` where the task knows it by another number."""
    if port.protocol:
        return f"{port.host_port} ({port.number}/{port.protocol})"
    return str(port.host_port)


def _ports_of(resources: Resources) -> Iterator[int]:
    for first, last in resources.ranges.get("ports", ()):
        yield from range(first, last + 1)
