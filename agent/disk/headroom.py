"""The free disk space that fetches and image pulls must leave for running tasks."""

import os

from agent.disk.usage import format_bytes

KEPT_PART = 8  # At most 1/8 of a small disk, which is twice the checkpoint's reserve.
KEPT_FILES_MAX = 10_000


def check_headroom(directory: os.PathLike[str], free_bytes_min: int, coming_bytes: int = 0) -> str:
    """Return an error if `coming_bytes` more would leave too little space or too few inodes.

    Return "" if there is enough room.

    Raises: OSError.
    """
    found = os.statvfs(directory)
    free_bytes = found.f_bavail * found.f_frsize
    kept_bytes = min(free_bytes_min, found.f_blocks * found.f_frsize // KEPT_PART)
    if free_bytes - coming_bytes < kept_bytes:
        size = f"the size is {format_bytes(coming_bytes)}, but " if coming_bytes else ""
        return (
            f"{size}the agent's disk has only {format_bytes(free_bytes)} left, and the last "
            f"{format_bytes(kept_bytes)} are reserved for running tasks (fetch_free_bytes_min)"
        )
    kept_files = min(KEPT_FILES_MAX, found.f_files // KEPT_PART)  # Some file systems report 0.
    if found.f_favail < kept_files:
        return f"the agent's disk has only {found.f_favail} free inodes"
    return ""
