"""How many descriptors a daemon may hold: a soft limit made for small programs must not bind it."""

import resource

from protocol.support.library_logging import log

NEEDED = 20_480  # for as many connections as a server takes, and all else
FEW = 16_384  # with less, a large cluster is turned away


def raise_descriptor_limit() -> None:
    """Raise the soft limit as far as it goes and is needed; say so when that is not far."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = NEEDED if hard == resource.RLIM_INFINITY else min(NEEDED, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    if wanted < FEW:
        log.warning("few descriptors are allowed; raise the hard limit", nofile=wanted)


def bound_connections(wanted: int) -> int:
    """Return how many connections a server may have, of those wanted.

    A fifth of all descriptors is never theirs: who runs tasks or keeps a log needs files.
    """
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return wanted if soft == resource.RLIM_INFINITY else min(wanted, soft * 4 // 5)
