"""Fences: directories that the kernel lets grow to a limit, where the file system can do that.

A fence is chosen by trying: file systems, mount options and kernels promise more than they keep.
"""

import ctypes
import errno
import fcntl
import os
import stat
import struct
from collections.abc import Iterator
from typing import Protocol

from agent.disk.usage import BLOCK_BYTES, files_of, measure
from agent.disk.walk import remove_tree, walk

SYS_QUOTACTL_FD = 443  # the same on every architecture
PROJECTS = 2  # the kind of quota
Q_XGETQUOTA, Q_XSETQLIM, Q_XGETQSTATV = 0x5803, 0x5804, 0x5808
ARE_ENFORCED = 1 << 5  # of the state: limits of projects, not only their accounts
# struct fs_disk_quota: version, flags, mask, id; limits of blocks and inodes, both used; the rest
QUOTA = struct.Struct("<bbHI6Q56x")
OF_PROJECT, SETS_LIMITS = 1 << 1, 0b1111
GET_ATTRIBUTES, SET_ATTRIBUTES = 0x801C581F, 0x401C5820
ATTRIBUTES = struct.Struct("<5I8x")  # struct fsxattr: flags, extent size, extents, project, cow
IS_INHERITED = 0x200
PROJECT_MIN = 1 << 30  # below are those of the machine's owner
TRIED_BYTES = 1 << 20

BTRFS_MAKE, BTRFS_LIMIT = 0x5000940E, 0x8030942B
BTRFS_NAME = struct.Struct("<q4088s")
BTRFS_AMOUNTS = struct.Struct(
    "<6Q"
)  # group, which limits; referenced, exclusive, and reserved ones

libc = ctypes.CDLL(None, use_errno=True)


class Fence(Protocol):
    """One way to hold directories to a size."""

    name: str

    def make(self, path: str) -> None:
        """Make an empty directory that can be limited. Raises: OSError."""

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        """Hold a directory, and all of the same number, to a size; 0: none. Raises: OSError."""

    def used(self, path: str, number: int) -> int:
        """How many bytes are in it. Raises: OSError."""


class ProjectFence:
    """Project quotas of XFS and ext4: every file in a directory belongs to its project."""

    name = "project-quota"

    def make(self, path: str) -> None:
        os.mkdir(path, 0o755)

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        project = _project_of(number)
        blocks = -(-size_bytes // BLOCK_BYTES)
        files = files_of(size_bytes)
        limits = (blocks, blocks, files, files)
        quota = QUOTA.pack(1, OF_PROJECT, SETS_LIMITS, project, *limits, 0, 0)
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        try:
            if _read_project(directory) != project:
                _assign(directory, project)
                for handle in _open_all(path):
                    _assign(handle, project)
            _control(directory, Q_XSETQLIM, project, bytearray(quota))
        finally:
            os.close(directory)

    def used(self, path: str, number: int) -> int:
        quota = bytearray(QUOTA.size)
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        try:
            _control(directory, Q_XGETQUOTA, _project_of(number), quota)
        finally:
            os.close(directory)
        return int(QUOTA.unpack(quota)[8]) * BLOCK_BYTES

    def check(self, path: str) -> None:
        """Raises: OSError where limits are not enforced."""
        state = bytearray(256)
        state[0] = 1  # the version of the answer
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            _control(directory, Q_XGETQSTATV, 0, state)
        finally:
            os.close(directory)
        if not int.from_bytes(state[2:4], "little") & ARE_ENFORCED:
            raise OSError(errno.ENOTSUP, "it is not mounted with prjquota")


class BtrfsFence:
    """Subvolumes of btrfs, each with a quota group of its own."""

    name = "btrfs-quota"

    def make(self, path: str) -> None:
        above, _, name = path.rpartition("/")
        parent = os.open(above, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            # Python takes a buffer of this size only when it could be written to.
            name_bytes = bytearray(BTRFS_NAME.pack(0, os.fsencode(name)))
            fcntl.ioctl(parent, BTRFS_MAKE, name_bytes)
        finally:
            os.close(parent)

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        limit_bytes = size_bytes or (1 << 64) - 1
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:  # group 0: that of the subvolume
            fcntl.ioctl(directory, BTRFS_LIMIT, BTRFS_AMOUNTS.pack(0, 1, limit_bytes, 0, 0, 0))
        finally:
            os.close(directory)

    def used(self, path: str, number: int) -> int:
        return measure(path).size_bytes

    def check(self, path: str) -> None:
        """Nothing that a trial would not show."""


def choose_fence(directory: str) -> tuple[Fence | None, str]:
    """The fence that holds on this disk, or None and why there is none."""
    reasons = []
    for fence in (ProjectFence(), BtrfsFence()):
        trial = f"{directory}/.fence-{os.getpid()}"
        try:
            fence.check(directory)
            fence.make(trial)
            fence.limit(trial, 0, TRIED_BYTES)
            fence.limit(trial, 0, 0)
        except OSError as error:
            reasons.append(f"{fence.name}: {error.strerror or error}")
        else:
            return fence, ""
        finally:
            remove_tree(trial)
    return None, "; ".join(reasons)


def _project_of(number: int) -> int:
    return PROJECT_MIN | number % PROJECT_MIN


def _control(directory: int, command: int, project: int, answer: bytearray) -> None:
    pointer = (ctypes.c_char * len(answer)).from_buffer(answer)
    code = ctypes.c_uint(command << 8 | PROJECTS)
    if libc.syscall(SYS_QUOTACTL_FD, directory, code, ctypes.c_uint(project), pointer) < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def _read_project(handle: int) -> int:
    attributes = fcntl.ioctl(handle, GET_ATTRIBUTES, bytes(ATTRIBUTES.size))
    return int(ATTRIBUTES.unpack(attributes)[3])


def _assign(handle: int, project: int) -> None:
    attributes = fcntl.ioctl(handle, GET_ATTRIBUTES, bytes(ATTRIBUTES.size))
    flags, extent, extents, _, cow = ATTRIBUTES.unpack(attributes)
    if stat.S_ISDIR(os.fstat(handle).st_mode):
        flags |= IS_INHERITED
    changed = ATTRIBUTES.pack(flags, extent, extents, project, cow)
    fcntl.ioctl(handle, SET_ATTRIBUTES, changed)


def _open_all(path: str) -> Iterator[int]:
    """Descriptors of the directories and files below a directory, each open for a while."""
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
    for entry in walk(path):
        try:
            handle = os.open(entry.name, flags, dir_fd=entry.directory)
        except OSError:  # a link, a socket, or gone
            continue
        try:
            if entry.is_directory or stat.S_ISREG(os.fstat(handle).st_mode):
                yield handle
        finally:
            os.close(handle)
