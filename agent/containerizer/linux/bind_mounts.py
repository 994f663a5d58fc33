"""Binds: volumes where a task finds them in its sandbox.

With mounts of its own the task gets bind mounts, which nobody else sees; without, symbolic links.
The sandbox is the task's user's, who may have put links there: none is followed on the way.
"""

import errno
import os
from collections.abc import Sequence

from agent.containerizer.linux.mounts import (
    NO_DEVICES,
    NO_SETUID,
    READ_ONLY,
    move_mount_to_fd,
    open_tree,
    restrict,
)
from agent.containerizer.linux.passwd import Account

DIRECTORY_FLAGS = os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC

Bind = tuple[str, str, bool]  # the volume's directory, the path in the sandbox, is it read-only


def make_mount_points(sandbox: str, binds: Sequence[Bind], account: Account | None) -> None:
    """Make the directories over which volumes are mounted. Raises: OSError."""
    for _, path, _ in binds:
        os.close(_walk(sandbox, path.split("/"), account))


def link_binds(sandbox: str, binds: Sequence[Bind], account: Account | None) -> None:
    """Let the volumes appear as links, which is all there is without mounts. Raises: OSError."""
    for source, path, is_read_only in binds:
        if is_read_only:
            raise PermissionError(errno.EPERM, "no volume is read-only without namespaces", path)
        *parents, name = path.split("/")
        inside = _walk(sandbox, parents, account)
        os.symlink(source, name, dir_fd=inside)
        os.close(inside)


def open_binds(binds: Sequence[Bind], users: int) -> list[tuple[int, str]]:
    """Return the volumes as trees to put up, with their paths in the sandbox. Raises: OSError."""
    opened = []
    for source, path, is_read_only in binds:
        tree = open_tree(source)
        restrict(tree, NO_SETUID | NO_DEVICES | (READ_ONLY if is_read_only else 0), users)
        opened.append((tree, path))
    return opened


def mount_binds(sandbox: str, opened: Sequence[tuple[int, str]]) -> None:
    """Mount the volumes over their places. Raises: OSError."""
    for tree, path in opened:
        target = _walk(sandbox, path.split("/"), None)
        move_mount_to_fd(tree, target)
        os.close(target)


def _walk(sandbox: str, names: Sequence[str], account: Account | None) -> int:
    """Return a directory below the sandbox, made where it is missing."""
    inside = os.open(sandbox, DIRECTORY_FLAGS)
    for name in names:
        try:
            found = os.open(name, DIRECTORY_FLAGS, dir_fd=inside)
        except FileNotFoundError:
            os.mkdir(name, 0o755, dir_fd=inside)
            found = os.open(name, DIRECTORY_FLAGS, dir_fd=inside)
            if account is not None:
                os.chown(f"/proc/self/fd/{found}", account.uid, account.gid)
        os.close(inside)
        inside = found
    return inside
