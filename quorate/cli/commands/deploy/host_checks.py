"""Check this host's clock, disks and process limits."""

import ctypes
import os
import resource
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator

from observability.diagnosis.results import error, ok, warning
from protocol.messages.operator import DiagnosticCheck
from protocol.support.fd_limit import WARN_BELOW

FSYNC_SAMPLES = 50
FSYNC_TOTAL_S_MAX = 2.0  # The measurement ends early on a slow disk.
FSYNC_BYTES = 4096
# Every launch waits for an fsync on a quorum. At 100 ms, a few writes fill an election timeout.
FSYNC_WARNING_S, FSYNC_ERROR_S = 0.01, 0.1
FREE_WARNING_BYTES, FREE_ERROR_BYTES = 1 << 30, 64 << 20
TIME_ERROR = 5  # The result of adjtimex(2) if the clock is not synchronized.
TIMEX_BYTES = 512  # Larger than struct timex. All zeros request no change.
VOLATILE_FILE_SYSTEMS = ("tmpfs", "ramfs")
NETWORK_FILE_SYSTEMS = ("nfs", "nfs4", "cifs", "smb3")


def check_clock() -> DiagnosticCheck:
    """Check that a time daemon synchronizes the clock."""
    if ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(TIMEX_BYTES)) in (-1, TIME_ERROR):
        return warning(
            "clock",
            "the kernel does not report the clock as synchronized",
            "run chrony or systemd-timesyncd; token expiry, schedules and restores use the clock",
        )
    return ok("clock", "the clock is synchronized")


def check_descriptor_limit() -> DiagnosticCheck:
    """Check the hard limit on open files, which the daemons raise their soft limit to."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if hard != resource.RLIM_INFINITY and hard < WARN_BELOW:
        remedy = "set LimitNOFILE=65536 in the daemon's unit, or raise `ulimit -Hn`"
        return warning("open files", f"the hard limit of {hard} restricts connections", remedy)
    return ok("open files", "the limit is high enough")


def find_existing(directory: str) -> str:
    """Return the directory or, if a daemon has yet to create it, its nearest existing parent."""
    path = os.path.realpath(directory)
    while not os.path.isdir(path):
        path = os.path.dirname(path)
    return path


def check_disk(directory: str) -> Iterator[DiagnosticCheck]:
    """Check the type, the free space and the fsync latency of a data directory's file system."""
    path = find_existing(directory)
    kind = _find_file_system(path)
    if kind in VOLATILE_FILE_SYSTEMS:
        remedy = "use a directory on a local disk"
        yield warning("disk", f"{directory} is on {kind}, so a reboot loses its data", remedy)
    elif kind in NETWORK_FILE_SYSTEMS:
        remedy = "use a directory on a local disk"
        yield error("disk", f"{directory} is on {kind}, where LMDB's locks do not work", remedy)
    try:
        yield check_free_space(directory, shutil.disk_usage(path).free)
        yield check_fsync(directory, _measure_fsync(path))
    except OSError as failure:
        yield warning(
            "fsync",
            f"{path} cannot be written, so its latency was not measured: {failure.strerror}",
            "run `quorate doctor` as root or as the daemon's user",
        )


def check_free_space(directory: str, free_bytes: int) -> DiagnosticCheck:
    """Check the free space of a file system."""
    text = f"{free_bytes / (1 << 30):.1f} GiB are free for {directory}"
    if free_bytes >= FREE_WARNING_BYTES:
        return ok("disk", text)
    report = error if free_bytes < FREE_ERROR_BYTES else warning
    return report("disk", text, "free some space; a full disk suspends a master")


def check_fsync(directory: str, samples_s: list[float]) -> DiagnosticCheck:
    """Check measured fsync latencies by their median."""
    median_s = statistics.median(samples_s)
    text = (
        f"the median of {len(samples_s)} writes for {directory} is {median_s * 1000:.1f} ms, "
        f"and the slowest took {max(samples_s) * 1000:.1f} ms"
    )
    if median_s < FSYNC_WARNING_S:
        return ok("fsync", text)
    report = warning if median_s < FSYNC_ERROR_S else error
    return report("fsync", text, "use a local SSD that no busy program shares")


def _measure_fsync(directory: str) -> list[float]:
    samples_s: list[float] = []
    with tempfile.TemporaryFile(dir=directory) as file:
        while len(samples_s) < FSYNC_SAMPLES and sum(samples_s) < FSYNC_TOTAL_S_MAX:
            began_s = time.perf_counter()
            os.write(file.fileno(), os.urandom(FSYNC_BYTES))
            os.fdatasync(file.fileno())
            samples_s.append(time.perf_counter() - began_s)
    return samples_s


def _find_file_system(path: str) -> str:
    import psutil

    mounts = {each.mountpoint: each.fstype for each in psutil.disk_partitions(all=True)}
    while path not in mounts and path != "/":
        path = os.path.dirname(path)
    return str(mounts.get(path, ""))
