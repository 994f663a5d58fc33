"""Translate the addresses and attributes of agents and masters."""

import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache

from protocol.messages.values import Attribute
from protocol.parsing.addresses import parse_address
from quorate.gateway.mesos.translation.values import Message, write_id
from quorate.gateway.mesos.version import MESOS_VERSION

AGENT_PROCESS = "slave(1)"
_SCALAR = re.compile(r"-?[0-9]{1,15}(\.[0-9]{1,3})?")


@lru_cache(maxsize=1 << 16)
def split_address(address: str) -> tuple[str, int]:
    """Return the host and the port, or the whole text and 0 if it is not an address."""
    try:
        return parse_address(address, 0)
    except ValueError:
        return address, 0


def write_attributes(attributes: Iterable[Attribute]) -> list[Message]:
    """Return Attribute messages. A number is a scalar, as it is for a Mesos agent."""
    return [
        {"name": each.name, "type": "SCALAR", "scalar": {"value": float(each.value)}}
        if _SCALAR.fullmatch(each.value)
        else {"name": each.name, "type": "TEXT", "text": {"value": each.value}}
        for each in attributes
    ]


def write_agent_info(
    agent_id: str,
    hostname: str,
    port: int,
    attributes: Iterable[Attribute] = (),
    resources: list[Message] | None = None,
) -> Message:
    info = {"id": write_id(agent_id), "hostname": hostname, "port": port}
    lists = {"resources": resources, "attributes": write_attributes(attributes)}
    return info | {name: listed for name, listed in lists.items() if listed}


def write_agent_url(hostname: str, host: str, port: int, scheme: str = "http") -> Message:
    address = {"hostname": hostname, "ip": host, "port": port}
    return {"scheme": scheme, "address": address, "path": f"/{AGENT_PROCESS}"}


def write_master_info(master_id: str, host: str, port: int) -> Message:
    """Return the MasterInfo of the gateway at `host` and `port`."""
    try:  # Mesos stores the address in network byte order.
        packed = int.from_bytes(ipaddress.IPv4Address(host).packed, "little")
    except ValueError:
        packed = 0
    return {
        "id": master_id,
        "ip": packed,
        "port": port,
        "pid": f"master@{host}:{port}",
        "hostname": host,
        "version": MESOS_VERSION,
        "address": {"hostname": host, "ip": host, "port": port},
    }
