"""Outputs: how much is kept of what tasks write to stdout and stderr.

What is too much is taken from the beginning of a file, whose space goes back to the disk. Offsets
stay what they were, so whoever reads on notices nothing.
"""

import contextlib
import ctypes
import errno
import os
import stat
import time

from agent.containerizer.linux.namespaces import check, libc
from agent.containerizer.runtime_dir import is_supervised, read_spec

OUTPUTS = ("stdout", "stderr")
PUNCH_HOLE_KEEP_SIZE = 2 | 1  # of fallocate
SIZE_MAX = 4 << 40  # file systems end at some 16 TiB; a file that is so long begins anew
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0
BLOCK_BYTES = 512  # of st_blocks
HOLE_BYTES = 64 << 10  # whole blocks of any file system: a part of one would stay, full of zeros


def trim_outputs(sandbox: str, bytes_max: int) -> tuple[int, int]:
    """Keep the newest part of both outputs where they take more than this; 0: keep all.

    Returns how much was ever written, and how much more may be before one is too long.
    """
    if not bytes_max:
        return 0, 0
    kept = bytes_max * 3 // 4
    long = max(bytes_max, kept + HOLE_BYTES)  # else there is no whole hole to make
    sizes, taken = zip(*(_trim(f"{sandbox}/{name}", kept, long) for name in OUTPUTS), strict=True)
    return sum(sizes), long - max(taken)


def trim_after_exit(directory: str) -> None:
    """Do that for a container that has ended."""
    with contextlib.suppress(OSError, ValueError):  # it is cleared away, or was never whole
        spec = read_spec(directory)
        trim_outputs(spec.sandbox, spec.output_bytes_max)


def _trim(path: str, kept: int, long: int) -> tuple[int, int]:
    """Return the size of a file and the space that it takes, once it is trimmed if it is `long`."""
    try:
        found = os.lstat(path)
        if found.st_blocks * BLOCK_BYTES <= long and found.st_size <= SIZE_MAX:
            return found.st_size, found.st_blocks * BLOCK_BYTES
        file = os.open(path, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return 0, 0
    try:
        found = os.fstat(file)
        if not stat.S_ISREG(found.st_mode) or found.st_nlink != 1:
            return 0, 0  # the task has put something else there: not ours to cut
        end = (found.st_size - kept) // HOLE_BYTES * HOLE_BYTES
        if found.st_size > SIZE_MAX:
            os.ftruncate(file, 0)
            return 0, 0
        _punch_hole(file, end)
    except OSError:  # told by whoever watches the disk
        return found.st_size, 0
    finally:
        os.close(file)
    return found.st_size, found.st_size - end


def _punch_hole(file: int, end: int) -> None:
    """Free the beginning of a file; all of it where the file system knows no holes."""
    ends = (ctypes.c_long(0), ctypes.c_long(end))
    try:
        check(libc.fallocate(file, PUNCH_HOLE_KEEP_SIZE, *ends), "fallocate")
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        os.ftruncate(file, 0)


class LogTrimmer:
    """Trims the outputs of all containers of a work directory."""

    def __init__(self, containers: str) -> None:
        """Take the directory of all runtime directories."""
        self._containers = containers
        self._known: dict[str, tuple[str, int]] = {}  # container → sandbox, bytes_max
        self._sizes: dict[str, int] = {}
        self._swept_s = time.monotonic()

    @property
    def has_running(self) -> bool:
        """Whether a container that was there at the last sweep has a supervisor.

        Without one nothing will say that it ends.
        """
        return any(is_supervised(f"{self._containers}/{name}") for name in self._sizes)

    def sweep(self) -> float:
        """Trim what is too long; returns the seconds after which something may be so again."""
        now_s = time.monotonic()
        elapsed_s = max(now_s - self._swept_s, 0.001)
        sizes: dict[str, int] = {}
        pause_s = PAUSE_S_MAX
        try:
            names = os.listdir(self._containers)
        except FileNotFoundError:  # nothing has run yet, or everything is gone
            names = []
        for name in names:
            directory = f"{self._containers}/{name}"
            if name not in self._known:
                with contextlib.suppress(OSError, ValueError):  # not whole yet, or not any more
                    spec = read_spec(directory)
                    self._known[name] = (spec.sandbox, spec.output_bytes_max)
            if name not in self._known:
                continue
            sandbox, bytes_max = self._known[name]
            sizes[name], room = trim_outputs(sandbox, bytes_max)
            grown = sizes[name] - self._sizes.get(name, 0)
            if grown > 0:
                pause_s = min(pause_s, room * elapsed_s / grown / 2)  # it may get faster
        for name in self._known.keys() - set(names):
            del self._known[name]
        self._sizes, self._swept_s = sizes, now_s
        return max(pause_s, PAUSE_S_MIN)
