"""Preallocates disk space so that the checkpoint can grow after tasks have filled the disk."""

import ctypes
import os
import shutil
from contextlib import suppress

from agent.containerizer.linux.namespaces import check, libc
from agent.disk.usage import DiskUsage
from agent.paths import Paths

KEEP_SIZE = 1  # FALLOC_FL_KEEP_SIZE
SPARE_BYTES_MAX = 16 << 20  # Room for the checkpoint to grow until space is freed.
SPARE_FILES_MAX = 1000  # Enough inodes for a hundred containers and their sandboxes.
SPARE_PART = 16  # The reserve takes at most 1/16 of a small disk.


class CheckpointReserve:
    """Blocks allocated past the end of the checkpoint's data file, which no other file can use."""

    def __init__(self, paths: Paths) -> None:
        self._data = paths.log / "data.mdb"
        self._work_dir = paths.work_dir

    @property
    def spare_bytes(self) -> int:
        """The size of the reserve. The disk counts as full if less than this is free.

        Raises: OSError.
        """
        return min(SPARE_BYTES_MAX, shutil.disk_usage(self._work_dir).total // SPARE_PART)

    def find_short(self) -> DiskUsage:
        """Return the bytes or inodes to free. Each is 0 if there is enough of it.

        Raises: OSError.
        """
        found = os.statvfs(self._work_dir)
        free_bytes, spare_bytes = found.f_bavail * found.f_frsize, self.spare_bytes
        # Some file systems report 0.
        spare_files = min(SPARE_FILES_MAX, found.f_files // SPARE_PART)
        return DiskUsage(
            spare_bytes if free_bytes < spare_bytes else 0,
            spare_files if found.f_favail < spare_files else 0,
        )

    def is_short(self) -> bool:
        """Return whether the disk is full.

        Raises: OSError.
        """
        return any(self.find_short())

    def renew(self) -> None:
        """Extend the reserve to its full size. On a full disk the old reserve stays."""
        # Not every file system has fallocate.
        with suppress(OSError), self._data.open("rb+") as file:
            length = self._data.stat().st_size + self.spare_bytes
            ends = (ctypes.c_long(0), ctypes.c_long(length))
            check(libc.fallocate(file.fileno(), KEEP_SIZE, *ends), "fallocate")
