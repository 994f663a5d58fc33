"""Reserve: room that the agent's checkpoint has on its disk, whoever fills the rest."""

import ctypes
import os
import shutil
from contextlib import suppress

from agent.containerizer.linux.namespaces import check, libc
from agent.disk.usage import Taken
from agent.paths import Paths

KEEP_SIZE = 1  # of fallocate
SPARE_BYTES_MAX = 16 << 20  # what the checkpoint may grow by until there is room again
SPARE_FILES_MAX = 1000  # a hundred containers with their sandboxes
SPARE_PART = 16  # of a small disk


class Reserve:
    """Blocks beyond the end of the data file: only who writes there can have them."""

    def __init__(self, paths: Paths) -> None:
        self._data = paths.log / "data.mdb"
        self._work_dir = paths.work_dir

    @property
    def spare_bytes(self) -> int:
        """How much is kept; with less than that beside it, the disk is full. Raises: OSError."""
        return min(SPARE_BYTES_MAX, shutil.disk_usage(self._work_dir).total // SPARE_PART)

    def find_short(self) -> Taken:
        """How much must become free of what is short, bytes or files. Raises: OSError."""
        found = os.statvfs(self._work_dir)
        free_bytes, spare_bytes = found.f_bavail * found.f_frsize, self.spare_bytes
        spare_files = min(SPARE_FILES_MAX, found.f_files // SPARE_PART)  # some disks count none
        return Taken(
            spare_bytes if free_bytes < spare_bytes else 0,
            spare_files if found.f_favail < spare_files else 0,
        )

    def is_short(self) -> bool:
        """Whether the disk is full. Raises: OSError."""
        return any(self.find_short())

    def renew(self) -> None:
        """Keep as much as there should be, or as before where the disk has no more."""
        with suppress(OSError), self._data.open("rb+") as file:  # some file systems cannot
            length = self._data.stat().st_size + self.spare_bytes
            ends = (ctypes.c_long(0), ctypes.c_long(length))
            check(libc.fallocate(file.fileno(), KEEP_SIZE, *ends), "fallocate")
