"""Usage: what trees take of a disk, counted file by file."""

import os
import sys
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from agent.disk.walk import walk

BLOCK_BYTES = 512  # what st_blocks counts
FILE_BYTES = 4096  # each takes that much, but for empty ones, which could use up a disk's files
FILES_MIN = 1000  # also where little disk is asked for


class Taken(NamedTuple):
    """An amount of disk: bytes, and files of any kind."""

    size_bytes: int = 0
    files: int = 0

    def plus(self, other: "Taken") -> "Taken":
        return Taken(self.size_bytes + other.size_bytes, self.files + other.files)


def measure(path: str, entries_max: int = sys.maxsize) -> Taken:
    """What a tree takes, or so many of its files; what vanishes takes nothing."""
    total_bytes = files = 0
    for entry in islice(walk(path), entries_max):
        with suppress(OSError):
            found = os.stat(entry.name, dir_fd=entry.directory, follow_symlinks=False)
            total_bytes += found.st_blocks * BLOCK_BYTES
            files += 1
    return Taken(total_bytes, files)


def files_of(size_bytes: int) -> int:
    """How many files whoever may have so many bytes may have; 0: any number, for both."""
    return max(size_bytes // FILE_BYTES, FILES_MIN) if size_bytes else 0


def format_bytes(amount: int) -> str:
    """An amount as people write it, in four digits at most."""
    for power, unit in ((40, "TiB"), (30, "GiB")):
        if amount >= 1 << power:
            return f"{amount / (1 << power):.4g} {unit}"
    return f"{amount / (1 << 20):.4g} MiB"
