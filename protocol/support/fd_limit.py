"""Raise a daemon's limit on open file descriptors and size its connection limit to fit."""

import resource

from protocol.support.library_logging import log

NEEDED = 20_480  # The default connection limit of 16,384, plus room for files.
WARN_BELOW = 16_384  # A lower limit refuses connections in a large cluster.


def raise_descriptor_limit() -> None:
    """Raise the soft RLIMIT_NOFILE to `NEEDED` or the hard limit, and warn if that is low."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = NEEDED if hard == resource.RLIM_INFINITY else min(NEEDED, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    if wanted < WARN_BELOW:
        log.warning("the file descriptor limit is low; raise the hard limit", nofile=wanted)


def bound_connections(wanted: int) -> int:
    """Return `wanted`, capped at 80% of the descriptor limit.

    The other 20% stay available for the log's files and for running tasks.
    """
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return wanted if soft == resource.RLIM_INFINITY else min(wanted, soft * 4 // 5)
