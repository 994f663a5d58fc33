"""The network that a job asks for, from the words of the command line."""

import re
from collections.abc import Sequence

from protocol.messages.values import Container, Network, PublishedPort
from protocol.model.ranges import merge_ranges
from protocol.resources import Resources
from schedulers.run.errors import JobError

UNITS = {"": 1, "k": 10**3, "m": 10**6, "g": 10**9}
RATE = re.compile(r"(\d+(?:\.\d+)?)([kmg]?)(?:bit)?", re.IGNORECASE)
PORT = re.compile(r"(?:(\d{1,5}):)?(\d{1,5})(?:/(tcp|udp))?")
KINDS = ("host", "own")


def make_container(kind: str, publish: Sequence[str], receive_max: str, send_max: str) -> Container:
    """Return what each instance asks of its container; who publishes has a network of its own.

    Raises: JobError.
    """
    if kind not in ("", *KINDS):
        raise JobError(f"--network {kind!r} is none of {', '.join(KINDS)}")
    needs_own = bool(publish or receive_max or send_max)
    if needs_own and kind == "host":
        raise JobError("--publish and limits need --network own")
    network = Network(
        is_own=needs_own or kind == "own",
        published=tuple(map(_parse_port, publish)),
        receive_bits_max=_parse_rate("--receive-max", receive_max),
        send_bits_max=_parse_rate("--send-max", send_max),
    )
    return Container(network=network)


def find_ports(network: Network) -> tuple[Resources, int]:
    """Return the ports of the machine that are to be published at, and how many more, whichever."""
    named = {port.host_port for port in network.published if port.host_port}
    ranges = {"ports": merge_ranges((port, port) for port in named)} if named else {}
    return Resources(ranges=ranges), sum(not port.host_port for port in network.published)


def _parse_port(text: str) -> PublishedPort:
    found = PORT.fullmatch(text)
    host_port, number = (int(found[1] or 0), int(found[2])) if found else (0, 0)
    if found is None or not 0 < number < 65_536 or host_port > 65_535:
        raise JobError(f"--publish {text!r} is not of the form 80, 53/udp or 31000:80")
    return PublishedPort(number, host_port, found[3] or "tcp")


def _parse_rate(option: str, text: str) -> int:
    if not text:
        return 0
    found = RATE.fullmatch(text.strip())
    if found is None:
        raise JobError(f"{option} {text!r} is not of the form 500k, 10M or 1.5G, in bits a second")
    return int(float(found[1]) * UNITS[found[2].lower()])
