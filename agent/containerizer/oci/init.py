"""Pid 1 of a container that a runtime makes: the same program as in those that we make.

The runtime is told to put the container into the pid namespace that there is already, as containers
of a pod share one. So its command is a process like any other.
"""

import os
import signal

from agent.containerizer.linux.namespaces import (
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUSER,
    join_namespaces,
    unshare_namespaces,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.runtime_dir import StepError
from agent.containerizer.supervisor.init import PATH

PID_BYTES_MAX = 16


def start_oci_init(template: TemplateNamespaces, *, has_users: bool) -> tuple[int, int]:
    """Return its pid, a child of the supervisor, and its lifeline as `init.start_init` does.

    Raises: StepError.
    """
    held, lifeline = os.pipe2(os.O_CLOEXEC)
    heard, told = os.pipe2(os.O_CLOEXEC)
    if os.fork() == 0:
        try:
            os.write(told, b"%d" % _spawn(template, held, has_users=has_users))
        finally:
            os._exit(0)
    os.close(held)
    os.close(told)
    pid = int(os.read(heard, PID_BYTES_MAX) or b"0")
    os.close(heard)
    if not pid:
        raise StepError("namespaces", "the container cannot have a pid namespace")
    return pid, lifeline


def _spawn(template: TemplateNamespaces, held: int, *, has_users: bool) -> int:
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps what it inherits
    join_namespaces(template.mounts, CLONE_NEWNS)  # the container sees it
    if has_users:  # to whom the pid namespace belongs then, so that they may see its /proc
        join_namespaces(template.users, CLONE_NEWUSER)
    unshare_namespaces(CLONE_NEWPID)
    streams = [(os.POSIX_SPAWN_DUP2, held, 0), *((os.POSIX_SPAWN_CLOSE, n) for n in (1, 2))]
    return os.posix_spawn(PATH, ["init"], {}, file_actions=streams)
