"""Network state that all agents on a host share: the subnet lock and IP forwarding.

Both belong to a network namespace, so only agents in the same namespace coordinate.
"""

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager

from agent.containerizer.network.bridge_veth import write_setting
from agent.containerizer.network.endpoints import BRIDGE_PREFIX
from agent.containerizer.network.nftables import RouterRules

MUTEX = "\0quorate-network"  # An abstract socket address, released when its holder exits.
MUTEX_TRIES_MAX = 500
MUTEX_PAUSE_S = 0.02
FORWARDING = "/proc/sys/net/ipv4/ip_forward"


@contextmanager
def host_network_lock() -> Iterator[None]:
    """Hold the host-wide network lock within the context.

    Raises: TimeoutError.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as holder:
        for _ in range(MUTEX_TRIES_MAX):
            try:
                holder.bind(MUTEX)
                break
            except OSError:
                time.sleep(MUTEX_PAUSE_S)
        else:
            raise TimeoutError("timed out waiting for another agent to release the network lock")
        yield


def begin_forwarding(*, is_ours: bool = False) -> bool:
    """Enable IP forwarding. If it was off, restrict it to the traffic of containers.

    Return whether forwarding is enabled only for agents. `is_ours` is the previous result.

    Raises: OSError.
    """
    rules = RouterRules()
    try:
        is_built = rules.exists()
        is_ours = is_ours or is_built or not _is_forwarding()
        if is_ours and not is_built:
            rules.build()
    finally:
        rules.close()
    if not _is_forwarding():
        write_setting("ip_forward", "1")
    return is_ours


def end_forwarding() -> None:
    """Undo `begin_forwarding` if no agent has a bridge any more.

    Raises: OSError.
    """
    names = [name for _, name in socket.if_nameindex()]
    if any(name.startswith(BRIDGE_PREFIX) and "-" not in name for name in names):
        return
    rules = RouterRules()
    if rules.exists():
        write_setting("ip_forward", "0")
        rules.remove()
    rules.close()


def _is_forwarding() -> bool:
    handle = os.open(FORWARDING, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return os.read(handle, 8).strip() == b"1"
    finally:
        os.close(handle)
