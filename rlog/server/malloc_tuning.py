"""The C library's heap: memory that one batch used is kept for the next.

By itself it gives every big buffer back to the kernel, which clears it page by page when the next
one is made: a member that takes many bytes a second spent a seventh of its time on that.
"""

import ctypes

M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
BUFFER_BYTES_MAX = 32 << 20  # the most that glibc takes; bigger ones are mapped singly
KEPT_BYTES_MAX = 64 << 20


def keep_memory() -> None:
    """Have glibc keep up to 64 MiB that are free; other C libraries choose for themselves."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None:
        mallopt(M_MMAP_THRESHOLD, BUFFER_BYTES_MAX)
        mallopt(M_TRIM_THRESHOLD, KEPT_BYTES_MAX)
