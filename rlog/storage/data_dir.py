"""The data directory of a log member: its lock, durable renames and free disk space."""

import asyncio
import errno
import fcntl
import os
import shutil
from collections.abc import Callable

from protocol.errors import Broken, DiskFull, StorageLost

FULL = (errno.ENOSPC, errno.EDQUOT)
DATA = "data.mdb"
# With less free space than this, a short write means that the disk is full.
FULL_BYTES_MAX = 64 << 10


class LogDirectory:
    """A directory that this process holds exclusively until `release`."""

    def __init__(self, path: str) -> None:
        """Raises: Broken if another process holds it; StorageLost if it cannot be created."""
        self.path = path
        try:
            os.makedirs(path, mode=0o700, exist_ok=True)
            self._lock = os.open(os.path.join(path, "lock"), os.O_RDWR | os.O_CREAT, 0o600)
        except OSError as error:
            raise StorageLost(f"{path}: {error.strerror}") from error
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            holder = os.read(self._lock, 32).decode(errors="replace") or "unknown"
            os.close(self._lock)
            raise Broken(f"{path} is in use by another process (pid {holder})") from error
        os.ftruncate(self._lock, 0)
        os.pwrite(self._lock, str(os.getpid()).encode(), 0)

    @property
    def has_data(self) -> bool:
        """Whether a data file exists, valid or not."""
        return os.path.exists(os.path.join(self.path, DATA))

    def make_names_durable(self) -> None:
        """Sync this directory and its parent. The fsync of a file does not persist its name."""
        for path in (self.path, os.path.dirname(os.path.abspath(self.path))):
            handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
            try:
                os.fsync(handle)
            finally:
                os.close(handle)

    def take_over(self, prepared: str) -> None:
        """Durably replace the data file with the one in the subdirectory `prepared`."""
        os.replace(os.path.join(prepared, DATA), os.path.join(self.path, DATA))
        self.make_names_durable()
        shutil.rmtree(prepared)

    @property
    def free_bytes(self) -> int:
        """The free space on the directory's disk. Raises: OSError."""
        return shutil.disk_usage(self.path).free

    def translate_error(self, error: Exception, code: int | None) -> StorageLost:
        """Return DiskFull or StorageLost for a failed write.

        A full disk causes ENOSPC, EDQUOT or a short write, which LMDB reports as EIO.
        """
        try:
            is_short = code == errno.EIO and self.free_bytes < FULL_BYTES_MAX
        except OSError:
            is_short = False
        kind = DiskFull if code in FULL or is_short else StorageLost
        return kind(self.describe_failure(error))

    def describe_failure(self, reason: object) -> str:
        """Return the error text for a disk failure, including the free space."""
        try:
            free = f"{self.free_bytes} bytes free"
        except OSError as error:
            free = f"free space unknown: {error.strerror}"
        return f"{self.path}: {reason} ({free})"

    def release(self) -> None:
        """Release the lock."""
        os.close(self._lock)


def how_to_repair(path: str) -> str:
    """Return the instructions for an operator to recover from a damaged directory."""
    return (
        f"to recover from the other members, run `mv {path} {path}.damaged` and restart; "
        "a single-member log must be restored from a backup"
    )


POLL_S = 1.0  # The polling interval for a full disk. Each poll is one system call.
POLL_S_MAX = 30.0  # The interval doubles up to this if the disk fills again within BACKOFF_RESET_S.
BACKOFF_RESET_S = 60.0
FREE_BYTES_MIN = 4 << 20  # One transaction may copy this much, so less would be used up at once.


class DiskSpacePoller:
    """Polls a full disk and runs a callback once it has free space, with backoff on repeats."""

    def __init__(self, path: str, callback: Callable[[], None]) -> None:
        self._path = path
        self._callback = callback
        self._timer: asyncio.TimerHandle | None = None
        self._poll_s = POLL_S
        self._found_s = float("-inf")

    def begin(self) -> None:
        """Schedule the next poll."""
        loop = asyncio.get_running_loop()
        if loop.time() - self._found_s > BACKOFF_RESET_S:
            self._poll_s = POLL_S
        self._timer = loop.call_later(self._poll_s, self._poll)

    def cancel(self) -> None:
        """Stop polling."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _poll(self) -> None:
        self._timer = None
        try:
            free_bytes = shutil.disk_usage(self._path).free
        except OSError:
            free_bytes = 0
        if free_bytes < FREE_BYTES_MIN:
            self.begin()
            return
        self._poll_s = min(2 * self._poll_s, POLL_S_MAX)
        self._found_s = asyncio.get_running_loop().time()
        self._callback()
