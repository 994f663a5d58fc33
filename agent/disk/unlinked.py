"""Measures deleted files that still occupy disk space because a task has them open or mapped."""

import os
import stat
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from agent.disk.usage import BLOCK_BYTES, DiskUsage

MARK = " (deleted)"  # /proc appends this to the path of a deleted file.


class _File(NamedTuple):
    path: str  # The last path, in the mount namespace of the process that holds the file.
    device: int
    size_bytes: int


class UnlinkedFiles:
    """A snapshot of all unlinked files on the host that the agent has permission to see.

    The first query takes the snapshot. Query it before walking a directory, so that a file that is
    deleted in between is missed once instead of being counted twice.

    A task is charged only for files held in its own mount namespace, because a process in another
    namespace could give its files any path.
    """

    @cached_property
    def _files(self) -> dict[str, dict[tuple[int, int], _File]]:
        """The files by mount namespace. This costs system calls for every process and open file."""
        found: dict[str, dict[tuple[int, int], _File]] = {}
        for pid in filter(str.isdecimal, os.listdir("/proc")):
            with suppress(OSError):  # The process exited or belongs to another user.
                files = found.setdefault(os.readlink(f"/proc/{pid}/ns/mnt"), {})
                for name in os.listdir(f"/proc/{pid}/fd"):
                    _scan(f"/proc/{pid}/fd/{name}", files)
                for name in _find_mapped(pid):
                    _scan(f"/proc/{pid}/map_files/{name}", files)
        return found

    def below(
        self, pid: int, directories: tuple[str, ...], excluded: tuple[str, ...] = ()
    ) -> DiskUsage:
        """Return the usage of the task of `pid` in `directories`, except for `excluded`."""
        inside, outside = (tuple(f"{each}/" for each in paths) for paths in (directories, excluded))
        return _add_up(
            file
            for file in self._of(pid)
            if file.path.startswith(inside) and not file.path.startswith(outside)
        )

    def on_root(self, pid: int) -> DiskUsage:
        """Return the usage of the task of `pid` on its root file system."""
        try:
            device = os.stat(f"/proc/{pid}/root").st_dev
        except OSError:
            return DiskUsage()
        return _add_up(file for file in self._of(pid) if file.device == device)

    def _of(self, pid: int) -> Iterable[_File]:
        try:
            return self._files.get(os.readlink(f"/proc/{pid}/ns/mnt"), {}).values()
        except OSError:
            return ()


def _find_mapped(pid: str) -> list[str]:
    """Return the /proc/PID/map_files names of a process's mappings of deleted files."""
    with open(f"/proc/{pid}/maps", encoding="utf-8", errors="replace") as file:
        ranges = [line.split(" ", 1)[0] for line in file if line.endswith(f"{MARK}\n")]
    return ["-".join(f"{int(end, 16):x}" for end in each.split("-")) for each in ranges]


def _scan(link: str, files: dict[tuple[int, int], _File]) -> None:
    with suppress(OSError):  # The file was closed in the meantime.
        path = os.readlink(link)
        if not path.endswith(MARK):
            return
        found = os.stat(link)
        if stat.S_ISREG(found.st_mode) and not found.st_nlink:
            size_bytes = found.st_blocks * BLOCK_BYTES
            file = _File(path.removesuffix(MARK), found.st_dev, size_bytes)
            files[found.st_dev, found.st_ino] = file


def _add_up(files: Iterable[_File]) -> DiskUsage:
    sizes = [file.size_bytes for file in files]
    return DiskUsage(sum(sizes), len(sizes))
