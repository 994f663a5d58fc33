"""Create files that only their owner can read, for cluster data and secrets."""

import os
import stat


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
