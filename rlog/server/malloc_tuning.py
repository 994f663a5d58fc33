"""Tune glibc's malloc to reuse the memory of one batch for the next.

By default glibc returns each large buffer to the kernel, which then zeroes the pages of the next
one. Under a high write throughput, that took a seventh of a member's CPU time.
"""

import ctypes

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
BUFFER_BYTES_MAX = 32 << 20  # The highest mmap threshold that glibc accepts.
KEPT_BYTES_MAX = 64 << 20


def retain_free_memory() -> None:
    """Make glibc retain up to 64 MiB of free memory. Other C libraries are left unchanged."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(M_MMAP_THRESHOLD, BUFFER_BYTES_MAX)
        mallopt(M_TRIM_THRESHOLD, KEPT_BYTES_MAX)
