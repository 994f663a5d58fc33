"""What the agents of one machine share: who chooses a subnet now, and whether packets are routed.

All of it is per network namespace, and so are the agents that meet.
"""

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager

from agent.containerizer.network.bridge_veth import write_setting
from agent.containerizer.network.endpoints import BRIDGE_PREFIX
from agent.containerizer.network.nftables import RouterRules

MUTEX = "\0quorate-network"  # an abstract address: it goes with its holder, however that ends
MUTEX_TRIES_MAX = 500
MUTEX_PAUSE_S = 0.02
FORWARDING = "/proc/sys/net/ipv4/ip_forward"


@contextmanager
def one_at_a_time() -> Iterator[None]:
    """Hold off the other agents of this machine. Raises TimeoutError."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as holder:
        for _ in range(MUTEX_TRIES_MAX):
            try:
                holder.bind(MUTEX)
                break
            except OSError:
                time.sleep(MUTEX_PAUSE_S)
        else:
            raise TimeoutError("another agent has been changing the machine's network for long")
        yield


def begin_forwarding(*, is_ours: bool = False) -> bool:
    """Have packets of containers routed; the machine becomes nobody else's router by that.

    Returns whether it is for agents alone that it routes; `is_ours`: it was so before. Raises
    OSError.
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
    """Undo `begin_forwarding` when no agent has a bridge any more. Raises OSError."""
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
