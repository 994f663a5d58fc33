"""Restricts the host ports that a cgroup's processes may bind, with a small BPF program.

The kernel runs the program on every bind(2), so enforcement has no delay. A socket that is unbound
or binds port 0 gets an ephemeral port (net.ipv4.ip_local_port_range), which is not allocated to any
task. Processes in another network namespace may bind any port there.
"""

import os
import socket
import sys
from collections.abc import Sequence

from agent.cgroups.bpf import INSTRUCTION, attach_program

SOCKET_ADDRESS = 18  # BPF_PROG_TYPE_CGROUP_SOCK_ADDR
BIND_IPV4, BIND_IPV6 = 8, 9
# BPF opcodes.
LOAD_WORD, LOAD_VALUE, TO_BIG_ENDIAN, SET, COPY = 0x61, 0x18, 0xDC, 0xB7, 0xBF
CALL, EXIT = 0x85, 0x95
JUMP_IF_NOT, JUMP_IF_LESS, JUMP_IF_GREATER, JUMP_IF_OTHER = 0x55, 0xA5, 0x25, 0x5D
RESULT, CONTEXT, PORT, KEPT, HOME = 0, 1, 2, 6, 7  # registers
PORT_OFFSET = 24  # in struct bpf_sock_addr
GET_NETWORK = 122  # bpf_get_netns_cookie
SO_NETNS_COOKIE = 71

Ranges = Sequence[Sequence[int]]  # Inclusive (first, last) pairs.


def allow_ports(directory: str, ports: Ranges) -> None:
    """Allow a cgroup to bind only `ports`. The cgroup is created if it is missing.

    Raises: OSError.
    """
    os.makedirs(directory, 0o755, exist_ok=True)
    attach_program(
        directory, assemble(ports, _netns_cookie()), SOCKET_ADDRESS, (BIND_IPV4, BIND_IPV6)
    )


def assemble(ports: Ranges, home: int) -> bytes:
    """Return a program that returns 1 (allow) for port 0 and `ports`, and 0 (deny) otherwise.

    `home` is the cookie of the host's network namespace. Other namespaces are not restricted.
    """
    allowed = [(SET, RESULT, 0, 1), (EXIT, 0, 0, 0)]
    code = [
        (COPY, CONTEXT << 4 | KEPT, 0, 0),
        (CALL, 0, 0, GET_NETWORK),
        (LOAD_VALUE, HOME, 0, _signed(home & 0xFFFFFFFF)),
        (0, 0, 0, _signed(home >> 32)),
        (LOAD_WORD, KEPT << 4 | PORT, PORT_OFFSET, 0),
        (TO_BIG_ENDIAN, PORT, 0, 16),
        (JUMP_IF_OTHER, HOME << 4 | RESULT, 1, 0),
        (JUMP_IF_NOT, PORT, 2, 0),
        *allowed,
    ]
    for first, last in ports:
        code += [(JUMP_IF_LESS, PORT, 3, first), (JUMP_IF_GREATER, PORT, 2, last), *allowed]
    code += [(SET, RESULT, 0, 0), (EXIT, 0, 0, 0)]
    return b"".join(INSTRUCTION.pack(*each) for each in code)


def _signed(value: int) -> int:
    return value - (1 << 32) if value >> 31 else value


def _netns_cookie() -> int:
    """Return the cookie of this process's network namespace.

    Raises: OSError before Linux 5.14.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        cookie = sock.getsockopt(socket.SOL_SOCKET, SO_NETNS_COOKIE, 8)
    return int.from_bytes(cookie, sys.byteorder)
