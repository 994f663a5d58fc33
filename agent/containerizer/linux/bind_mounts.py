"""Attach volumes to a sandbox: bind mounts in a mount namespace, symbolic links without one.

The task's user owns the sandbox and can plant symbolic links in it, so none is ever followed.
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
from agent.containerizer.secret_storage import choose_userns

DIRECTORY_FLAGS = os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC

Bind = tuple[str, str, bool]  # The volume's directory, its path in the sandbox or image, read-only.


def make_mount_points(sandbox: str, binds: Sequence[Bind], account: Account | None) -> None:
    """Create the volumes' mount points in the sandbox. Raises: OSError."""
    for _, path, _ in binds:
        if not path.startswith("/"):
            os.close(_walk(sandbox, path.split("/"), account))


def link_binds(sandbox: str, binds: Sequence[Bind], account: Account | None) -> None:
    """Attach the volumes as symbolic links, for hosts without namespaces. Raises: OSError."""
    for source, path, is_read_only in binds:
        if is_read_only:
            raise PermissionError(errno.EPERM, "read-only volumes require namespaces", path)
        if path.startswith("/"):
            raise PermissionError(errno.EPERM, "an absolute path needs an image", path)
        *parents, name = path.split("/")
        inside = _walk(sandbox, parents, account)
        os.symlink(source, name, dir_fd=inside)
        os.close(inside)


def open_binds(
    binds: Sequence[Bind], users: int, high_ids: tuple[int, ...] = ()
) -> list[tuple[int, str]]:
    """Return a detached mount and the path for each volume. Raises: OSError."""
    opened = []
    for source, path, is_read_only in binds:
        tree = open_tree(source)
        mapping = choose_userns(source, users, high_ids)
        restrict(tree, NO_SETUID | NO_DEVICES | (READ_ONLY if is_read_only else 0), mapping)
        opened.append((tree, path))
    return opened


def mount_binds(sandbox: str, opened: Sequence[tuple[int, str]]) -> None:
    """Attach the mounts from `open_binds` in the sandbox. Raises: OSError."""
    for tree, path in opened:
        target = _walk(sandbox, path.split("/"), None)
        move_mount_to_fd(tree, target)
        os.close(target)


def _walk(sandbox: str, names: Sequence[str], account: Account | None) -> int:
    """Open a directory below the sandbox, and create missing components."""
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
