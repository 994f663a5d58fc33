"""Pid 1 of a container's pid namespace. It only sleeps; killing it kills the whole container.

The kernel drops signals that pid 1 has no handler for, and makes it the parent of all orphans.
Ordinary commands expect neither, so the task runs as pid 2.

Init has a lifeline, a socket to the process that sets up the container. If the lifeline closes
before a message arrives, the launch was abandoned and init exits.
"""

import errno
import os
import signal
import socket
from typing import NoReturn

from agent.containerizer.linux.namespaces import (
    CLONE_NEWIPC,
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUTS,
    close_all_but,
    join_namespaces,
    set_process_name,
    set_undumpable,
    unshare_namespaces,
)

MESSAGE_BYTES_MAX = 16


def start_init(mounts: int) -> tuple[int, int]:
    """Create pid, UTS and IPC namespaces for the caller's children, and start init in them.

    Returns: the pid of init and the descriptor of its lifeline.
    Raises: OSError.
    """
    unshare_namespaces(CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC)
    lifeline, init_end = socket.socketpair()
    with lifeline:
        with init_end:
            pid = os.fork()
            if pid == 0:
                run_init(init_end, mounts)
        wait_for_init(lifeline)
        return pid, lifeline.detach()


def wait_for_init(lifeline: socket.socket) -> None:
    """Wait until init has isolated itself. No task may start earlier. Raises: OSError."""
    if number := int(lifeline.recv(MESSAGE_BYTES_MAX) or errno.ESRCH):
        raise OSError(number, f"starting pid 1: {os.strerror(number)}")


def run_init(lifeline: socket.socket, mounts: int = -1) -> NoReturn:
    """Run as init in a newly forked process, inside the mount namespace `mounts` if it is given."""
    try:
        _isolate(lifeline, mounts)
        lifeline.send(b"0")
        if lifeline.recv(MESSAGE_BYTES_MAX):
            lifeline.close()
            while True:
                signal.pause()
    except OSError as error:
        lifeline.send(b"%d" % (error.errno or errno.EIO))
    finally:
        os._exit(0)


def _isolate(lifeline: socket.socket, mounts: int) -> None:
    """Drop the references to the host, because the task can see this process in /proc."""
    set_process_name("init")
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then reaps the orphans.
    if mounts >= 0:
        join_namespaces(mounts, CLONE_NEWNS)
    close_all_but([lifeline.fileno()])
    # /proc/1/exe is the host's Python interpreter. Access now needs CAP_SYS_PTRACE on the host.
    set_undumpable()
