"""Volumes on disk: directories that outlive tasks, made and deleted so that twice does no harm.

`<work_dir>/volumes/<id>.<number>/`, or `quorate/<id>.<number>/` on another disk, belongs to the
user of the task that has it mounted; one that is shared, to a group that all tasks with it are in.
What is being deleted has another name from the first moment.
"""

import os
import struct
from pathlib import Path

from agent.disk.enforcer import DiskKeeper
from agent.disk.usage import measure
from agent.disk.walk import remove_tree
from agent.paths import Paths
from protocol.errors import QuorateError
from protocol.messages.values import Volume

PRIVATE, OPEN_TO_ALL, OPEN_TO_GROUP = 0o700, 0o1777, 0o2770
GROUP_FIRST, GROUPS = 60_600, 500  # that neither Debian nor systemd gives to anybody
# An access control list: owner and group may do everything, others nothing.
DEFAULT_RIGHTS = struct.pack("<I", 2) + b"".join(
    struct.pack("<HHI", tag, rights, 0xFFFFFFFF) for tag, rights in ((1, 7), (4, 7), (32, 0))
)


class TooMuchInside(QuorateError):
    """More is in a volume than its new size."""


def make_volume(paths: Paths, volume: Volume, disk: DiskKeeper) -> None:
    """Make a volume's directory if it is not there, durably; one with content must fit its size.

    Raises: OSError, TooMuchInside.
    """
    os.makedirs(paths.volumes, PRIVATE, exist_ok=True)
    path = paths.volume(volume.id, volume.number, volume.disk)
    try:
        disk.make_directory(str(path))
    except FileExistsError:
        used_bytes = measure(str(path)).size_bytes
        if used_bytes > volume.size_bytes:
            text = f"{used_bytes} bytes are in it, more than {volume.size_bytes}"
            raise TooMuchInside(text) from None
    else:
        if volume.is_shared:
            _open_to_group(str(path), group_of(volume.number))
    disk.limit_volume(volume)
    _sync(str(path.parent))


def group_of(number: int) -> int:
    """The group of a shared volume; some have the same, but tasks see only their own."""
    return GROUP_FIRST + number % GROUPS


def is_open_to_group(path: Path) -> bool:
    """Whether tasks need its group: not when it is older, or of an agent that is not root."""
    return not os.stat(path).st_mode & 0o002


def _open_to_group(path: str, group: int) -> None:
    """Let all who are in the group write to whatever any of them makes, whatever its umask."""
    if os.geteuid() != 0:
        os.chmod(path, OPEN_TO_ALL)
        return
    os.chown(path, -1, group)
    os.chmod(path, OPEN_TO_GROUP)
    try:
        os.setxattr(path, "system.posix_acl_default", DEFAULT_RIGHTS)
    except OSError:  # a file system without: then it is for tasks to set their umask
        return


def wipe_volume(paths: Paths, name: str, number: int, disk: str = "") -> None:
    """Delete a volume and all that is in it; nothing to do when it is not there.

    Raises: OSError when something of it is left.
    """
    path = paths.volume(name, number, disk)
    dying = path.parent / f".wiped.{number}"
    try:
        os.rename(path, dying)
    except FileNotFoundError:
        if not dying.exists():
            return
    if fault := remove_tree(dying):
        raise fault
    _sync(str(path.parent))


def _sync(directory: str) -> None:
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
