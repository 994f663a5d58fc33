"""The enclosure: what containers have instead of the machine's mounts and users.

All containers of a launcher begin with mounts that hold nothing but a small /dev. What they see is
put on top, so whoever gets below it finds nothing of the machine. Root inside is nobody outside.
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
STAGING_DIR = "/tmp"  # noqa: S108 – something is mounted there, in a namespace that nobody else sees
LAYERS_MAX = 128  # of a root file system


class TemplateNamespaces(NamedTuple):
    """Descriptors of namespaces and programs; -1: there is nothing of that kind."""

    mounts: int = -1
    users: int = -1

    def descriptors(self) -> set[int]:
        """Return what a process must keep open to use it."""
        return {handle for handle in self if handle >= 0}

    def with_new_userns(self, supervisor: int) -> TemplateNamespaces:
        """Return it with users for one container alone, if they have any. Raises: OSError."""
        return self if self.users < 0 else self._replace(users=create_userns(supervisor))


class MissingFeatures(NamedTuple):
    """Why containers cannot have namespaces, or users, of their own here; empty: they can."""

    namespaces: str = ""
    users: str = ""
    ports: str = ""  # why nobody is asked which ports they may bind


def create_template(work_dir: str) -> tuple[TemplateNamespaces, MissingFeatures]:
    """Return what containers can have here, and why not more."""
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
        text = f"the file system of {work_dir} cannot show files as another user's"
        return TemplateNamespaces(mounts), MissingFeatures("", text)
    finally:
        os.close(tree)
    return TemplateNamespaces(mounts, users), MissingFeatures()


def _create_mount_namespace() -> int:
    """Return a descriptor of what `_build_empty_root` makes in a process of its own."""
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
    """Leave the machine's mounts for new ones: /dev, and places for the layers of a root."""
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
    """Make a /dev of an empty directory: devices, trees by their path there, and what is usual."""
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
    """Make another file of a device, which everybody may use who gets to see it."""
    os.makedirs(os.path.dirname(path), 0o755, exist_ok=True)
    os.mknod(path, stat.S_IFMT(device.st_mode), device.st_rdev)
    os.chmod(path, 0o666)  # noqa: S103 – as of /dev/null


def _probe_namespaces(mounts: int) -> None:
    """See that a container can get as far as its own /proc. Raises OSError."""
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
