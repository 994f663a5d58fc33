"""Start pid 1 for a container of an OCI runtime. It is the same init as in native containers.

The runtime joins the existing pid namespace, as it does for the containers of a pod. The task's
command is therefore an ordinary process with ordinary signal handling.
"""

import os
import socket

from agent.containerizer.linux.namespaces import (
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUSER,
    join_namespaces,
    unshare_namespaces,
)
from agent.containerizer.linux.template_namespaces import TemplateNamespaces
from agent.containerizer.runtime_dir import StepError
from agent.containerizer.supervisor.init import run_init, wait_for_init

PID_BYTES_MAX = 16


def start_oci_init(template: TemplateNamespaces, *, has_users: bool) -> tuple[int, int]:
    """Return the pid and the lifeline of a new init, as `start_init` does.

    An intermediate process enters the namespaces, forks init and exits. Init then becomes a child
    of the supervisor, which is a subreaper.

    Raises: StepError, OSError.
    """
    lifeline, init_end = socket.socketpair()
    reading, writing = os.pipe2(os.O_CLOEXEC)
    intermediate = os.fork()
    if intermediate == 0:
        try:
            os.write(writing, b"%d" % _fork_init(template, init_end, has_users=has_users))
        finally:
            os._exit(0)
    init_end.close()
    os.close(writing)
    pid = int(os.read(reading, PID_BYTES_MAX) or b"0")
    os.close(reading)
    os.waitpid(intermediate, 0)
    if not pid:
        raise StepError("namespaces", "cannot create a pid namespace for the container")
    wait_for_init(lifeline)
    return pid, lifeline.detach()


def _fork_init(template: TemplateNamespaces, lifeline: socket.socket, *, has_users: bool) -> int:
    join_namespaces(template.mounts, CLONE_NEWNS)
    if (
        has_users
    ):  # The container can mount /proc only if its user namespace owns the pid namespace.
        join_namespaces(template.users, CLONE_NEWUSER)
    unshare_namespaces(CLONE_NEWPID)
    pid = os.fork()
    if pid == 0:
        run_init(lifeline)
    return pid
