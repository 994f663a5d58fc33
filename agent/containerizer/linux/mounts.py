"""Wrappers for the mount API. A "tree" is a detached mount, held as a file descriptor.

A tree can be cloned in one mount namespace, restricted, and attached in another.
"""

import ctypes
import errno
import os
import struct

from agent.containerizer.linux.namespaces import check, libc
from agent.containerizer.runtime_dir import StepError

SYS_OPEN_TREE, SYS_MOVE_MOUNT, SYS_MOUNT_SETATTR = 428, 429, 442  # on all but MIPS and Alpha
SYS_FSOPEN, SYS_FSCONFIG, SYS_FSMOUNT = 430, 431, 432
FS_CLOEXEC, FSCONFIG_CMD_CREATE = 1, 6
AT_SYMLINK_NOFOLLOW, AT_NO_AUTOMOUNT = 0x100, 0x800
OPEN_TREE_CLONE, AT_RECURSIVE, AT_EMPTY_PATH, AT_FDCWD = 1, 0x8000, 0x1000, -100
MOVE_MOUNT_F_EMPTY_PATH, MOVE_MOUNT_T_SYMLINKS, MOVE_MOUNT_T_EMPTY_PATH = 0x4, 0x10, 0x40
READ_ONLY, NO_SETUID, NO_DEVICES, NO_EXEC, MAPPED = 1, 2, 4, 8, 0x100000  # MOUNT_ATTR_…
NOSUID_NODEV = NO_SETUID | NO_DEVICES
NOSUID_NODEV_NOEXEC = NOSUID_NODEV | NO_EXEC
MS_REMOUNT, MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 32, 4096, 16384, 1 << 18, 2
MOUNT_ATTR = struct.Struct("4Q")  # struct mount_attr: set, clear, propagation, user namespace


def mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    """Call mount(2). `flags` combines READ_ONLY, NO_SETUID, NO_DEVICES, NO_EXEC and MS_* values."""
    result = libc.mount(
        source.encode(),
        target.encode(),
        kind.encode(),
        ctypes.c_ulong(flags),
        options.encode() or None,
    )
    check(int(result), f"mount {target}")


def open_named_tree(path: str) -> int:
    """Clone the mount at an allow-listed path, and refuse it if it leads through a symbolic link.

    The check uses the opened descriptor, because a writer can replace the path at any time.

    Raises: StepError, OSError.
    """
    flags = os.O_CLOEXEC  # Like O_PATH, but it triggers automounts.
    handle = check(libc.syscall(SYS_OPEN_TREE, AT_FDCWD, path.encode(), flags), f"open {path}")
    try:
        found = f"/proc/self/fd/{handle}"
        if (real := os.readlink(found)) != path:
            raise StepError("root", f"{path} is a symbolic link to {real}; request that path")
        return open_tree(found)
    finally:
        os.close(handle)


def open_tree(path: str, *, is_recursive: bool = False) -> int:
    """Return a detached bind mount of a path."""
    flags = OPEN_TREE_CLONE | os.O_CLOEXEC | (AT_RECURSIVE if is_recursive else 0)
    return check(libc.syscall(SYS_OPEN_TREE, AT_FDCWD, path.encode(), flags), f"open_tree {path}")


def open_entry(directory: int, name: str) -> int:
    """Return a recursive detached bind mount of a directory's entry, without following a link."""
    flags = OPEN_TREE_CLONE | os.O_CLOEXEC | AT_RECURSIVE | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT
    result = libc.syscall(SYS_OPEN_TREE, directory, os.fsencode(name), flags)
    return check(result, f"open_tree {name}")


def open_tmpfs() -> int:
    """Return a new detached tmpfs for mount points and links."""
    context = check(libc.syscall(SYS_FSOPEN, b"tmpfs", FS_CLOEXEC), "fsopen")
    try:
        check(libc.syscall(SYS_FSCONFIG, context, FSCONFIG_CMD_CREATE, None, None, 0), "fsconfig")
        return check(libc.syscall(SYS_FSMOUNT, context, FS_CLOEXEC, NOSUID_NODEV), "fsmount")
    finally:
        os.close(context)


def open_device(path: str) -> int:
    """Return a read-only mount of a device node: it can be used, but not changed with chmod."""
    node = open_tree(path)
    restrict(node, READ_ONLY)
    return node


def restrict(tree: int, attributes: int, users: int = -1, *, is_recursive: bool = False) -> None:
    """Set mount attributes on a tree. With the user namespace `users` the mount is idmapped.

    The tree also becomes private. Most hosts use shared propagation, which would leak later mounts.
    """
    attributes |= MAPPED if users >= 0 else 0
    values = MOUNT_ATTR.pack(attributes, 0, MS_PRIVATE, max(users, 0))
    flags = AT_EMPTY_PATH | (AT_RECURSIVE if is_recursive else 0)
    result = libc.syscall(SYS_MOUNT_SETATTR, tree, b"", flags, values, MOUNT_ATTR.size)
    check(int(result), "mount_setattr")


def restrict_host_path(tree: int, attributes: int, users: int) -> bool:
    """Like `restrict`, but omit the id mapping and return False if the file system refuses it."""
    try:
        restrict(tree, attributes, users)
    except OSError as error:
        # EINVAL: the file system has no idmapped mounts. EPERM: the mount is already idmapped.
        if users < 0 or error.errno not in (errno.EINVAL, errno.EPERM):
            raise
        restrict(tree, attributes)
        return False
    return True


def can_idmap(path: str, users: int) -> bool:
    """Return whether a host path supports idmapped mounts. Raises: StepError, OSError."""
    tree = open_named_tree(path)
    try:
        return restrict_host_path(tree, NOSUID_NODEV, users)
    finally:
        os.close(tree)


def move_mount(tree: int, target: str, *, follow_symlinks: bool = True) -> None:
    """Attach a tree at a path in the current mount namespace."""
    flags = MOVE_MOUNT_F_EMPTY_PATH | (MOVE_MOUNT_T_SYMLINKS if follow_symlinks else 0)
    result = libc.syscall(SYS_MOVE_MOUNT, tree, b"", AT_FDCWD, target.encode(), flags)
    check(int(result), f"move_mount {target}")


def move_mount_to_fd(tree: int, directory: int) -> None:
    """Attach a tree on the directory that a descriptor refers to."""
    flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH
    check(int(libc.syscall(SYS_MOVE_MOUNT, tree, b"", directory, b"", flags)), "move_mount")


def pivot_root() -> None:
    """Make the working directory the root. The old root stays mounted on top of it."""
    check(int(libc.pivot_root(b".", b".")), "pivot_root")


def unmount(target: str, flags: int) -> None:
    check(int(libc.umount2(target.encode(), flags)), f"umount {target}")
