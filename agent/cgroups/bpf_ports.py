"""Ports of the machine that processes of a group may listen on: a few BPF instructions per group.

The kernel asks them at each bind(2), so nobody is a moment too late. Who binds no port, or port 0,
gets one from the kernel, out of those that nobody is promised (net.ipv4.ip_local_port_range).
Who is in another network than the machine's may bind any there.
"""

import os
import socket
import sys
from collections.abc import Sequence

from agent.cgroups.bpf import INSTRUCTION, attach_program

SOCKET_ADDRESS = 18  # BPF_PROG_TYPE_CGROUP_SOCK_ADDR
BIND_IPV4, BIND_IPV6 = 8, 9
# Instructions: code, registers, offset of a jump, value.
LOAD_WORD, LOAD_VALUE, TO_BIG_ENDIAN, SET, COPY = 0x61, 0x18, 0xDC, 0xB7, 0xBF
CALL, EXIT = 0x85, 0x95
JUMP_IF_NOT, JUMP_IF_LESS, JUMP_IF_GREATER, JUMP_IF_OTHER = 0x55, 0xA5, 0x25, 0x5D
RESULT, CONTEXT, PORT, KEPT, HOME = 0, 1, 2, 6, 7  # registers
PORT_OFFSET = 24  # in struct bpf_sock_addr
GET_NETWORK = 122  # bpf_get_netns_cookie
SO_NETNS_COOKIE = 71

Ranges = Sequence[Sequence[int]]  # pairs, both ends belong to them


def allow_ports(directory: str, ports: Ranges) -> None:
    """Let the processes of a group, made if it is missing, bind these ports alone.

    Raises: OSError.
    """
    os.makedirs(directory, 0o755, exist_ok=True)
    attach_program(directory, assemble(ports, _find_home()), SOCKET_ADDRESS, (BIND_IPV4, BIND_IPV6))


def assemble(ports: Ranges, home: int) -> bytes:
    """Return a program that returns 1 for port 0 and these, 0 for others: then bind fails.

    `home`: the cookie of the machine's network; in others it returns 1 always.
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


def _find_home() -> int:
    """Return the cookie of the network that we are in. Raises OSError before Linux 5.14."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        cookie = probe.getsockopt(socket.SOL_SOCKET, SO_NETNS_COOKIE, 8)
    return int.from_bytes(cookie, sys.byteorder)
