"""Measures the disk usage of a directory tree by walking it."""

import os
import sys
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from agent.disk.walk import walk

BLOCK_BYTES = 512  # The unit of st_blocks.
FILE_BYTES = 4096  # One inode is allowed per this many bytes, so empty files cannot exhaust inodes.
FILES_MIN = 1000  # The inode limit of even the smallest disk allocation.


class DiskUsage(NamedTuple):
    """An amount of disk, in bytes and inodes."""

    size_bytes: int = 0
    files: int = 0

    def plus(self, other: "DiskUsage") -> "DiskUsage":
        return DiskUsage(self.size_bytes + other.size_bytes, self.files + other.files)


def measure(path: str, entries_max: int = sys.maxsize) -> DiskUsage:
    """Return the usage of at most `entries_max` entries of a tree. Deleted files are skipped."""
    total_bytes = files = 0
    for entry in islice(walk(path), entries_max):
        with suppress(OSError):
            found = os.stat(entry.name, dir_fd=entry.directory, follow_symlinks=False)
            total_bytes += found.st_blocks * BLOCK_BYTES
            files += 1
    return DiskUsage(total_bytes, files)


def inode_limit_of(size_bytes: int) -> int:
    """Return the inode limit that goes with a byte limit. For both, 0 means no limit."""
    return max(size_bytes // FILE_BYTES, FILES_MIN) if size_bytes else 0


def format_bytes(amount: int) -> str:
    """Format a size in MiB, GiB or TiB with at most four digits."""
    for power, unit in ((40, "TiB"), (30, "GiB")):
        if amount >= 1 << power:
            return f"{amount / (1 << power):.4g} {unit}"
    return f"{amount / (1 << 20):.4g} MiB"
