"""Flushes the conntrack entries of published UDP ports.

The kernel decides NAT once per flow, and a UDP flow never closes. Without a flush, a client that
keeps sending would reach the port's previous container, or no container, indefinitely.
"""

import errno
import os
import socket
from collections.abc import Collection, Iterable
from typing import Any

from pyroute2.conntrack import Conntrack, NFCTAttrTuple
from pyroute2.netlink.exceptions import NetlinkError

from agent.containerizer.network.endpoints import PortMapping

FILTERS_MAX = 8  # With more ports than this, dump all UDP entries instead of querying each port.


def flush_conntrack(published: Iterable[PortMapping]) -> None:
    """Delete the conntrack entries for these host ports, so that NAT is decided again.

    Raises: OSError.
    """
    ports = {port.host_port for port in published if port.protocol == "udp"}
    if not ports:
        return
    tracker = Conntrack()
    try:
        for entry in _find(tracker, ports):
            try:
                tracker.entry("del", tuple_orig=entry.tuple_orig)
            except NetlinkError as error:
                if error.code != errno.ENOENT:  # The entry has just expired.
                    raise
    except NetlinkError as error:
        raise OSError(error.code, f"{os.strerror(error.code)} (conntrack)") from None
    finally:
        tracker.close()


def _find(tracker: Any, ports: Collection[int]) -> list[Any]:
    if len(ports) > FILTERS_MAX:
        every = NFCTAttrTuple(proto=socket.IPPROTO_UDP)
        found = tracker.dump_entries(tuple_orig=every)
        return [entry for entry in found if entry.tuple_orig.dport in ports]
    filters = (NFCTAttrTuple(proto=socket.IPPROTO_UDP, dport=port) for port in ports)
    return [entry for each in filters for entry in tracker.dump_entries(tuple_orig=each)]
