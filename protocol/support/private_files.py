"""Create files that only their owner can read, for cluster data and secrets."""

import os
import stat
from pathlib import Path


def open_private(path: str, flags: int) -> int:
    """Open a file with mode 600. Pass this function to `open` as its `opener`.

    An existing regular file also gets that mode. A device or a pipe keeps its own.
    Raises: OSError.
    """
    descriptor = os.open(path, flags, 0o600)
    try:
        mode = os.fstat(descriptor).st_mode
        if stat.S_ISREG(mode) and mode & 0o077:
            os.fchmod(descriptor, 0o600)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def replace_private(path: str | Path, text: str) -> None:
    """Replace a file atomically and durably with one of mode 600. Raises: OSError."""
    partial = Path(f"{path}.{os.getpid()}.tmp")
    try:
        with open(partial, "w", encoding="utf-8", opener=open_private) as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        partial.replace(path)
    except BaseException:
        partial.unlink(missing_ok=True)
        raise
    sync_directory(partial.parent)


def sync_directory(path: str | Path) -> None:
    """Make the creation and renaming of a directory's files durable. Raises: OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
