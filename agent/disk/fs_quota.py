"""Directory quotas that the kernel enforces: XFS and ext4 project quotas, and btrfs qgroups.

Support is detected by setting a test quota, because the file system type, mount options and kernel
version do not predict it reliably.
"""

import ctypes
import errno
import fcntl
import os
import stat
import struct
from collections.abc import Iterator
from typing import Protocol

from agent.disk.usage import BLOCK_BYTES, inode_limit_of, measure
from agent.disk.walk import remove_tree, walk

SYS_QUOTACTL_FD = 443  # The same on every architecture.
PROJECTS = 2  # PRJQUOTA
Q_XGETQUOTA, Q_XSETQLIM, Q_XGETQSTATV = 0x5803, 0x5804, 0x5808
ARE_ENFORCED = 1 << 5  # FS_QUOTA_PDQ_ENFD: project quotas are enforced, not only accounted.
# struct fs_disk_quota: version, flags, field mask, id, block and inode limits, usage, padding
QUOTA = struct.Struct("<bbHI6Q56x")
OF_PROJECT, SETS_LIMITS = 1 << 1, 0b1111
GET_ATTRIBUTES, SET_ATTRIBUTES = 0x801C581F, 0x401C5820
ATTRIBUTES = struct.Struct("<5I8x")  # struct fsxattr: flags, extent size, extents, project, cow
IS_INHERITED = 0x200
PROJECT_MIN = 1 << 30  # Lower project ids are left to the host's administrator.
TRIED_BYTES = 1 << 20

BTRFS_MAKE, BTRFS_LIMIT = 0x5000940E, 0x8030942B
BTRFS_NAME = struct.Struct("<q4088s")
BTRFS_AMOUNTS = struct.Struct(
    "<6Q"
)  # qgroup id, then struct btrfs_qgroup_limit: flags, referenced, exclusive and two reserved limits

libc = ctypes.CDLL(None, use_errno=True)


class DirectoryQuota(Protocol):
    """A kernel mechanism that limits the size of directories."""

    name: str

    def make(self, path: str) -> None:
        """Create an empty directory to which a quota can be applied.

        Raises: OSError.
        """

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        """Limit all directories with the quota id `number` together. A size of 0 means no limit.

        Raises: OSError.
        """

    def used(self, path: str, number: int) -> int:
        """Return the bytes charged to the directory's quota.

        Raises: OSError.
        """


class ProjectQuota:
    """Project quotas of XFS and ext4. Every file inherits the project id of its directory."""

    name = "project-quota"

    def make(self, path: str) -> None:
        os.mkdir(path, 0o755)

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        project = _project_of(number)
        blocks = -(-size_bytes // BLOCK_BYTES)
        files = inode_limit_of(size_bytes)
        limits = (blocks, blocks, files, files)
        request = QUOTA.pack(1, OF_PROJECT, SETS_LIMITS, project, *limits, 0, 0)
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
        try:
            if _read_project(directory) != project:
                _assign(directory, project)
                for handle in _open_all(path):
                    _assign(handle, project)
            _control(directory, Q_XSETQLIM, project, bytearray(request))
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
        """Raise OSError unless the file system enforces project quotas."""
        state = bytearray(256)
        state[0] = 1  # The version of struct fs_quota_statv.
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            _control(directory, Q_XGETQSTATV, 0, state)
        finally:
            os.close(directory)
        if not int.from_bytes(state[2:4], "little") & ARE_ENFORCED:
            raise OSError(errno.ENOTSUP, "the file system is not mounted with prjquota")


class BtrfsQuota:
    """Btrfs subvolumes, each with its own qgroup."""

    name = "btrfs-quota"

    def make(self, path: str) -> None:
        above, _, name = path.rpartition("/")
        parent = os.open(above, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            # `fcntl.ioctl` accepts a buffer of this size only if it is mutable.
            name_bytes = bytearray(BTRFS_NAME.pack(0, os.fsencode(name)))
            fcntl.ioctl(parent, BTRFS_MAKE, name_bytes)
        finally:
            os.close(parent)

    def limit(self, path: str, number: int, size_bytes: int) -> None:
        limit_bytes = size_bytes or (1 << 64) - 1
        directory = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:  # qgroup 0 means the subvolume's own qgroup.
            fcntl.ioctl(directory, BTRFS_LIMIT, BTRFS_AMOUNTS.pack(0, 1, limit_bytes, 0, 0, 0))
        finally:
            os.close(directory)

    def used(self, path: str, number: int) -> int:
        return measure(path).size_bytes

    def check(self, path: str) -> None:
        """Do nothing. Setting the test quota detects btrfs support."""


def choose_quota(directory: str) -> tuple[DirectoryQuota | None, str]:
    """Return the quota mechanism that works in `directory`, or None and the reasons."""
    reasons = []
    for quota in (ProjectQuota(), BtrfsQuota()):
        trial = f"{directory}/.fence-{os.getpid()}"
        try:
            quota.check(directory)
            quota.make(trial)
            quota.limit(trial, 0, TRIED_BYTES)
            quota.limit(trial, 0, 0)
        except OSError as error:
            reasons.append(f"{quota.name}: {error.strerror or error}")
        else:
            return quota, ""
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
    """Yield a descriptor of each directory and regular file in a tree, valid until the next."""
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
    for entry in walk(path):
        try:
            handle = os.open(entry.name, flags, dir_fd=entry.directory)
        except OSError:  # A symlink, a socket or a deleted file.
            continue
        try:
            if entry.is_directory or stat.S_ISREG(os.fstat(handle).st_mode):
                yield handle
        finally:
            os.close(handle)
