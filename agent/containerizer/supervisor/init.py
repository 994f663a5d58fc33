"""Pid 1 of a container: it has only to be there, for all others end with it.

The kernel keeps signals without handler from pid 1, and gives it all orphans: a command is not
prepared for either, so it runs as pid 2. One of these lives for each container. So it is no Python
but a program of a few instructions: 12 KiB.
"""

import os
import sys

from agent.containerizer.linux.namespaces import (
    CLONE_NEWIPC,
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUTS,
    join_namespaces,
    unshare_namespaces,
)
from agent.containerizer.programs import describe_program

PATH = "/init"  # in the mounts of the enclosure
# End when descriptor 0 does; once a byte has come, wait for ever.
INSTRUCTIONS = {
    "x86_64": (
        "31ff 4889e6 ba01000000 31c0 0f05"  # read(0, stack, 1)
        "83f801 7509"  # if it returned 1:
        "b822000000 0f05 ebf7"  # pause(), again and again
        "31ff b83c000000 0f05"  # exit(0)
    ),
    "aarch64": (
        "000080d2 e1030091 220080d2 e80780d2 010000d4"  # as above
        "1f0400f1 01010054"
        "000080d2 010080d2 020080d2 030080d2 280980d2 010000d4 faffff17"  # ppoll(0, 0, 0, 0)
        "000080d2 a80b80d2 010000d4"
    ),
}


def write_init(path: str, machine: str) -> None:
    """Write the program for a kind of machine. Raises: OSError."""
    handle = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o755)
    try:
        os.write(handle, describe_program(machine, bytes.fromhex(INSTRUCTIONS[machine])))
    finally:
        os.close(handle)


def start_init(mounts: int) -> tuple[int, int]:
    """Have new pid, host name and ipc namespaces for our children, the first of which it is.

    Returns its pid, and its lifeline: it ends when that closes, until a byte is written there.
    The task sees it, so it begins in the enclosure's `mounts` and leads to nothing of the machine.
    Raises: OSError.
    """
    unshare_namespaces(CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC)
    held, lifeline = os.pipe2(os.O_CLOEXEC)
    home = os.open("/proc/self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)
    top = os.open("/", os.O_PATH | os.O_CLOEXEC)  # another one where we were started in a chroot
    join_namespaces(mounts, CLONE_NEWNS)
    try:
        streams = [(os.POSIX_SPAWN_DUP2, held, 0), *((os.POSIX_SPAWN_CLOSE, n) for n in (1, 2))]
        pid = os.posix_spawn(PATH, ["init", *sys.argv], {}, file_actions=streams)
    finally:
        join_namespaces(home, CLONE_NEWNS)
        os.fchdir(top)
        os.chroot(".")
        for handle in (held, home, top):
            os.close(handle)
    return pid, lifeline
