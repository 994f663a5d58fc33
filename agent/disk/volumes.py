"""Creates and deletes the directories of persistent volumes. Both operations are idempotent.

A volume is at `<work_dir>/volumes/<id>.<number>/`, or at `quorate/<id>.<number>/` on an additional
disk. An exclusive volume belongs to the user of the task that mounts it. A shared volume belongs to
a Unix group that all its tasks join. Deletion starts by renaming the directory.
"""

import os
import struct
from pathlib import Path

from agent.disk.enforcer import DiskEnforcer
from agent.disk.usage import measure
from agent.disk.walk import remove_tree
from agent.paths import Paths
from protocol.errors import QuorateError
from protocol.messages.values import Volume

PRIVATE, OPEN_TO_ALL, OPEN_TO_GROUP = 0o700, 0o1777, 0o2770
GROUP_FIRST, GROUPS = 60_600, 500  # GIDs that neither Debian nor systemd allocates.
# A POSIX ACL that gives the owner and the group full access, and others none.
DEFAULT_RIGHTS = struct.pack("<I", 2) + b"".join(
    struct.pack("<HHI", tag, rights, 0xFFFFFFFF) for tag, rights in ((1, 7), (4, 7), (32, 0))
)


class VolumeTooSmall(QuorateError):
    """A volume holds more data than its requested size."""


def make_volume(paths: Paths, volume: Volume, disk: DiskEnforcer) -> None:
    """Durably create a volume's directory, or check that an existing one fits the volume's size.

    Raises: OSError, VolumeTooSmall.
    """
    os.makedirs(paths.volumes, PRIVATE, exist_ok=True)
    path = paths.volume(volume.id, volume.number, volume.disk)
    try:
        disk.make_directory(str(path))
    except FileExistsError:
        used_bytes = measure(str(path)).size_bytes
        if used_bytes > volume.size_bytes:
            text = f"the volume holds {used_bytes} bytes, more than {volume.size_bytes}"
            raise VolumeTooSmall(text) from None
    else:
        if volume.is_shared:
            _open_to_group(str(path), group_of(volume.number))
    disk.limit_volume(volume)
    _sync(str(path.parent))


def group_of(number: int) -> int:
    """Return a shared volume's GID. GIDs may collide, but a task sees only its own volumes."""
    return GROUP_FIRST + number % GROUPS


def is_open_to_group(path: Path) -> bool:
    """Return whether access needs the volume's group, which a world-writable volume does not."""
    return not os.stat(path).st_mode & 0o002


def _open_to_group(path: str, group: int) -> None:
    """Let all members of `group` write to each other's files, regardless of their umask."""
    if os.geteuid() != 0:
        os.chmod(path, OPEN_TO_ALL)
        return
    os.chown(path, -1, group)
    os.chmod(path, OPEN_TO_GROUP)
    try:
        os.setxattr(path, "system.posix_acl_default", DEFAULT_RIGHTS)
    except OSError:  # The file system has no ACLs, so the tasks must set their own umask.
        return


def wipe_volume(paths: Paths, name: str, number: int, disk: str = "") -> None:
    """Delete a volume and its data, if it exists.

    Raises: OSError if some files could not be deleted.
    """
    path = paths.volume(name, number, disk)
    dying = path.parent / f".wiped.{number}"
    try:
        os.rename(path, dying)
    except FileNotFoundError:
        if not dying.exists():
            return
    if first_error := remove_tree(dying):
        raise first_error
    _sync(str(path.parent))


def _sync(directory: str) -> None:
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
