"""Checks that a connection to the shim comes from its executor.

Tasks share the host's loopback interface, and most executors send no token. The shim therefore
looks for the other end of the connection among the open files of its own descendants.
"""

import contextlib
import ctypes
import os
import socket
import sys

PR_SET_CHILD_SUBREAPER = 36
LOOPBACK = "127.0.0.1"
MAPPED_LOOPBACK = f"::ffff:{LOOPBACK}"  # The JVM connects through an IPv6 socket.


def adopt_orphans() -> None:
    """Keep the processes that daemonize below this one, so that they remain its descendants."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def is_descendant_connected(peer_port: int, own_port: int) -> bool:
    """Return whether a descendant holds the loopback connection between these ports."""
    inode = _find_inode(peer_port, own_port)
    if not inode:
        return False
    return any(_holds(pid, f"socket:[{inode}]") for pid in _list_descendants())


def _find_inode(peer_port: int, own_port: int) -> int:
    tables = (("tcp", socket.AF_INET, LOOPBACK), ("tcp6", socket.AF_INET6, MAPPED_LOOPBACK))
    for name, family, host in tables:
        address = _format_address(socket.inet_pton(family, host))
        ends = f" {address}:{peer_port:04X} {address}:{own_port:04X} "
        with contextlib.suppress(OSError), open(f"/proc/net/{name}", encoding="ascii") as table:
            for line in table:
                if ends in line and (inode := int(line.split()[9])):
                    return inode
    return 0


def _format_address(packed: bytes) -> str:
    """Format an address as the kernel's tables do: 32-bit words in the host's byte order."""
    words = (packed[start : start + 4] for start in range(0, len(packed), 4))
    return "".join(f"{int.from_bytes(word, sys.byteorder):08X}" for word in words)


def _list_descendants() -> list[int]:
    children: dict[int, list[int]] = {}
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError, IndexError), open(f"/proc/{name}/stat", "rb") as file:
            parent = int(file.read().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(name))
    found: list[int] = []
    parents = [int(os.readlink("/proc/self"))]
    while parents:
        below = children.pop(parents.pop(), [])
        found += below
        parents += below
    return found


def _holds(pid: int, target: str) -> bool:
    with contextlib.suppress(OSError):
        for descriptor in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/fd/{descriptor}") == target:
                    return True
    return False
