"""The template mount namespace from which every container starts, and the probe for namespaces.

The template holds only a minimal /dev and empty mount points. A container's root is mounted on top
of it, so a process that escapes its root finds none of the host's files.
"""

from __future__ import annotations

import os
import socket
import stat
from collections.abc import Mapping
from typing import NamedTuple

from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    MS_BIND,
    MS_PRIVATE,
    MS_REC,
    MS_REMOUNT,
    NO_DEVICES,
    NO_EXEC,
    NO_SETUID,
    READ_ONLY,
    mount,
    move_mount,
    open_device,
    open_tree,
    pivot_root,
    restrict,
    unmount,
)
from agent.containerizer.linux.namespaces import (
    CLONE_NEWIPC,
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUTS,
    join_namespaces,
    unshare_namespaces,
)
from agent.containerizer.linux.userns import create_userns

NODES = ("null", "zero", "full", "random", "urandom", "tty")
LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "/proc/self/fd/0",
    "stdout": "/proc/self/fd/1",
    "stderr": "/proc/self/fd/2",
    "ptmx": "pts/ptmx",
}
STAGING_DIR = "/tmp"  # noqa: S108 - noqa: S108 - covered only in a private mount namespace
LAYERS_MAX = 128  # The most layers that an image can have.


class TemplateNamespaces(NamedTuple):
    """Descriptors of the template mount namespace and of a user namespace. -1 if unavailable."""

    mounts: int = -1
    users: int = -1

    def descriptors(self) -> set[int]:
        """Return the descriptors that a forked process must keep open."""
        return {handle for handle in self if handle >= 0}

    def with_new_userns(self, supervisor: int) -> TemplateNamespaces:
        """Return a copy with a new user namespace, if those are supported. Raises: OSError."""
        return self if self.users < 0 else self._replace(users=create_userns(supervisor))


class MissingFeatures(NamedTuple):
    """The reason why each feature is unavailable on this host. Empty if it is available."""

    namespaces: str = ""
    users: str = ""
    ports: str = ""  # The restriction of the ports that tasks can bind.


def create_template(work_dir: str) -> tuple[TemplateNamespaces, MissingFeatures]:
    """Create the template, and probe for namespaces, user namespaces and idmapped mounts."""
    if os.geteuid() != 0:
        return TemplateNamespaces(), MissingFeatures("the agent does not run as root", "")
    try:
        mounts = _create_mount_namespace()
        _probe_namespaces(mounts)
    except OSError as error:
        return TemplateNamespaces(), MissingFeatures(error.strerror or str(error), "")
    try:
        users = create_userns(os.getpid())
    except OSError as error:
        return TemplateNamespaces(mounts), MissingFeatures("", error.strerror or str(error))
    tree = open_tree(work_dir)
    try:
        restrict(tree, NO_SETUID, users)
    except OSError:
        os.close(users)
        text = f"the file system of {work_dir} does not support idmapped mounts"
        return TemplateNamespaces(mounts), MissingFeatures("", text)
    finally:
        os.close(tree)
    return TemplateNamespaces(mounts, users), MissingFeatures()


def _create_mount_namespace() -> int:
    """Build the template mount namespace in a child process, and return a descriptor of it."""
    ours, theirs = socket.socketpair()
    pid = os.fork()
    if pid == 0:
        try:
            ours.close()
            _build_empty_root()
            theirs.send(b"0")
            theirs.recv(1)
        except OSError as error:
            theirs.send(str(error.errno).encode())
        finally:
            os._exit(0)
    theirs.close()
    with ours:
        try:
            if number := int(ours.recv(16) or b"1"):
                raise OSError(number, os.strerror(number))
            return os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)
        finally:
            ours.close()
            os.waitpid(pid, 0)


def _build_empty_root() -> None:
    """Replace the host's mounts with a read-only tmpfs that has /dev and empty mount points."""
    os.umask(0)
    unshare_namespaces(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    nodes = {name: open_device(f"/dev/{name}") for name in NODES}
    mount("tmpfs", STAGING_DIR, "tmpfs", NO_SETUID, "mode=755,size=1m")
    os.chdir(STAGING_DIR)
    for name in ("dev", "empty", "root", "changes", "layers"):
        os.mkdir(name, 0o755)
    for number in range(LAYERS_MAX):
        os.mkdir(f"layers/{number}", 0o755)
    fill_devices("dev", nodes)
    pivot_root()
    unmount(".", MNT_DETACH)
    mount("none", "/", "none", MS_REMOUNT | MS_BIND | READ_ONLY | NO_SETUID)


def fill_devices(directory: str, nodes: Mapping[str, int]) -> None:
    """Fill an empty directory as /dev. `nodes` maps relative paths to mounts of device nodes."""
    for name in ("shm", "pts"):
        os.mkdir(f"{directory}/{name}", 0o755)
    for name, node in nodes.items():
        path = f"{directory}/{name}"
        os.makedirs(os.path.dirname(path), 0o755, exist_ok=True)
        os.close(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o666))
        move_mount(node, path)
        os.close(node)
    for name, target in LINKS.items():
        os.symlink(target, f"{directory}/{name}")


def make_node(path: str, device: os.stat_result) -> None:
    """Create a copy of a device node that every user in the container can open."""
    os.makedirs(os.path.dirname(path), 0o755, exist_ok=True)
    os.mknod(path, stat.S_IFMT(device.st_mode), device.st_rdev)
    os.chmod(path, 0o666)  # noqa: S103 - noqa: S103 - the mode of /dev/null


def _probe_namespaces(mounts: int) -> None:
    """Check that a process can create namespaces and mount its own /proc. Raises: OSError."""
    pid = os.fork()
    if pid == 0:
        try:
            unshare_namespaces(CLONE_NEWPID | CLONE_NEWUTS | CLONE_NEWIPC)
            if inside := os.fork():
                os._exit(os.waitstatus_to_exitcode(os.waitpid(inside, 0)[1]))
            join_namespaces(mounts, CLONE_NEWNS)
            unshare_namespaces(CLONE_NEWNS)
            mount("proc", "/empty", "proc", NO_SETUID | NO_DEVICES | NO_EXEC)
        except OSError as error:
            os._exit(error.errno or 1)
        os._exit(0)
    number = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if number:
        raise OSError(number, f"mounting in a new namespace: {os.strerror(number)}")
