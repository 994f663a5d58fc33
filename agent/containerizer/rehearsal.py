"""Rehearsals: containers of which nobody hears, so that the real ones start sooner.

They take place in the memory that supervisors are forked with. Python runs code quicker that has
run before, and writes less to it: that is memory which each supervisor would copy.
"""

import contextlib
import os
import socket

from agent.containerizer import runtime_dir
from agent.containerizer.cgroup_setup import CgroupPaths, encode_cgroup_paths
from agent.containerizer.handover import lend, shares_memory
from agent.containerizer.linux.mounts import MS_PRIVATE, MS_REC, NO_DEVICES, NO_SETUID, mount
from agent.containerizer.linux.namespaces import (
    CLONE_NEWNS,
    block_signals,
    set_die_with_parent,
    unshare_namespaces,
)
from agent.containerizer.runtime_dir import LaunchSpec
from agent.containerizer.supervisor.child_setup import BEGIN, GO
from agent.containerizer.supervisor.supervisor import LauncherState, Supervisor

ROUNDS = 12  # Python looks at what a function does when it has run eight times
STAGE = "/tmp"  # noqa: S108 - in mounts of its own
DIRECTORY, SANDBOX = f"{STAGE}/agent/containers/none", f"{STAGE}/agent/sandbox"


def rehearse(known: LauncherState) -> None:
    """Start a container and see it end; for a process that ignores SIGCHLD and has no thread."""
    if shares_memory():
        block_signals(is_all=True)
        with contextlib.suppress(OSError):
            lend(lambda: _play(known))
        block_signals()


def _play(known: LauncherState) -> None:
    """Be a supervisor once; whatever goes wrong is told when somebody wants a container."""
    with contextlib.suppress(Exception):
        set_die_with_parent(is_bound=True)
        _set_stage()
        claim = runtime_dir.take_claim(DIRECTORY)
        none = os.open(os.devnull, os.O_RDONLY)  # no program: we have to see the end as we are
        template = known.template._replace(monitor=none)
        orders, heard = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        orders.send(DIRECTORY.encode())
        orders.send(BEGIN + encode_cgroup_paths(CgroupPaths([], "")).encode())
        orders.send(GO)
        supervisor = Supervisor(known._replace(template=template))
        supervisor.begin(heard, is_namespaced=True)
        supervisor.supervise(DIRECTORY, lambda _: None, claim)


def _set_stage() -> None:
    """Have an order, a runtime directory and a sandbox that are gone with us."""
    unshare_namespaces(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    mount("tmpfs", STAGE, "tmpfs", NO_SETUID | NO_DEVICES, "mode=700,size=1m")
    for path in (DIRECTORY, SANDBOX):
        os.makedirs(path)
    spec = LaunchSpec(
        "none", ["/bin/true"], {}, SANDBOX, 0, 0, 0, "", "", True, {}, is_filtered=True
    )
    runtime_dir.write_spec(DIRECTORY, spec)
