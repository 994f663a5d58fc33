"""Descriptors: the soft limit of a shell does not bind a daemon."""

import resource

from protocol.support.fd_limit import NEEDED, bound_connections, raise_descriptor_limit


def test_descriptor_limit_is_raised_and_never_lowered() -> None:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    enough = NEEDED if limits[1] == resource.RLIM_INFINITY else min(NEEDED, limits[1])
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, limits[1]))
        raise_descriptor_limit()
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (enough, limits[1])
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        raise_descriptor_limit()
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (limits[1], limits[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def test_connections_leave_descriptors_for_files() -> None:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1000, before[1]))
    try:
        assert (bound_connections(16_384), bound_connections(500)) == (800, 500)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
