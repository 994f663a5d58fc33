"""Limit the disk space of a task's stdout and stderr files.

Old output is removed by punching a hole at the start of the file. Offsets do not change, so readers
that follow the file are not disturbed.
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
PUNCH_HOLE_KEEP_SIZE = 2 | 1  # FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
SIZE_MAX = 4 << 40  # A longer file is truncated, because file sizes end at about 16 TiB.
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0
BLOCK_BYTES = 512  # The unit of st_blocks.
HOLE_BYTES = 64 << 10  # A multiple of every block size. A partial block would only be zeroed.


def trim_outputs(sandbox: str, bytes_max: int) -> tuple[int, int]:
    """Trim each output that uses more than `bytes_max` to its newest three quarters. 0 keeps all.

    Returns: the total bytes ever written, and the bytes until one output needs trimming again.
    """
    if not bytes_max:
        return 0, 0
    kept = bytes_max * 3 // 4
    threshold = max(bytes_max, kept + HOLE_BYTES)  # Leave room for at least one whole hole.
    sizes, taken = zip(
        *(_trim(f"{sandbox}/{name}", kept, threshold) for name in OUTPUTS), strict=True
    )
    return sum(sizes), threshold - max(taken)


def trim_after_exit(directory: str) -> None:
    """Trim the outputs of the exited container with this runtime directory."""
    with contextlib.suppress(OSError, ValueError):  # The spec is removed or incomplete.
        spec = read_spec(directory)
        trim_outputs(spec.sandbox, spec.output_bytes_max)


def _trim(path: str, kept: int, threshold: int) -> tuple[int, int]:
    """Trim a file to `kept` bytes if it exceeds `threshold`. Return its size and disk usage."""
    try:
        found = os.lstat(path)
        if found.st_blocks * BLOCK_BYTES <= threshold and found.st_size <= SIZE_MAX:
            return found.st_size, found.st_blocks * BLOCK_BYTES
        file = os.open(path, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return 0, 0
    try:
        found = os.fstat(file)
        if not stat.S_ISREG(found.st_mode) or found.st_nlink != 1:
            return 0, 0  # The task replaced the file. Never modify the replacement.
        end = (found.st_size - kept) // HOLE_BYTES * HOLE_BYTES
        if found.st_size > SIZE_MAX:
            os.ftruncate(file, 0)
            return 0, 0
        _punch_hole(file, end)
    except OSError:  # The agent's disk checks report such errors.
        return found.st_size, 0
    finally:
        os.close(file)
    return found.st_size, found.st_size - end


def _punch_hole(file: int, end: int) -> None:
    """Free the first `end` bytes. Truncate the file if the file system does not support holes."""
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
        """Take the parent of the runtime directories."""
        self._containers = containers
        self._known: dict[str, tuple[str, int]] = {}  # Sandbox and bytes_max by container.
        self._sizes: dict[str, int] = {}
        self._swept_s = time.monotonic()

    @property
    def has_running(self) -> bool:
        """Whether a container of the last sweep still has a supervisor.

        A container without a supervisor does not count, because its exit will never be recorded.
        """
        return any(is_supervised(f"{self._containers}/{name}") for name in self._sizes)

    def sweep(self) -> float:
        """Trim all outputs. Return the seconds until the next sweep, based on their growth."""
        now_s = time.monotonic()
        elapsed_s = max(now_s - self._swept_s, 0.001)
        sizes: dict[str, int] = {}
        pause_s = PAUSE_S_MAX
        try:
            names = os.listdir(self._containers)
        except FileNotFoundError:  # No container has run yet, or the work directory was removed.
            names = []
        for name in names:
            directory = f"{self._containers}/{name}"
            if name not in self._known:
                with contextlib.suppress(OSError, ValueError):  # It is being written or removed.
                    spec = read_spec(directory)
                    self._known[name] = (spec.sandbox, spec.output_bytes_max)
            if name not in self._known:
                continue
            sandbox, bytes_max = self._known[name]
            sizes[name], headroom = trim_outputs(sandbox, bytes_max)
            grown = sizes[name] - self._sizes.get(name, 0)
            if grown > 0:
                pause_s = min(pause_s, headroom * elapsed_s / grown / 2)  # The rate may rise.
        for name in self._known.keys() - set(names):
            del self._known[name]
        self._sizes, self._swept_s = sizes, now_s
        return max(pause_s, PAUSE_S_MIN)
