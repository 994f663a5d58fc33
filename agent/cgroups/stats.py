"""Reads container usage from cgroup and /proc files, which stay open to make sampling cheap.

Each parser stores values under the names of `ContainerUsage` fields.
"""

import os
from collections.abc import Callable, Iterable, Mapping

from agent.cgroups.files import Files, OpenFile

Found = dict[str, int]
Parse = Callable[[bytes, Found], None]

NETWORK_FIELDS = {
    "received_bytes": 0,
    "received_packets": 1,
    "receive_errors": 2,
    "receive_drops": 3,
    "sent_bytes": 8,
    "sent_packets": 9,
    "send_errors": 10,
    "send_drops": 11,
}
TICK_NS = 1_000_000_000 // os.sysconf("SC_CLK_TCK")


class Meter:
    """The open counter files of one container."""

    def __init__(self, files: Files, paths: Iterable[tuple[str, Parse]]) -> None:
        """Open the files that exist on this host."""
        kept = ((files.keep_open(path), parse) for path, parse in paths)
        self._gauges: list[tuple[OpenFile, Parse]] = [(each, parse) for each, parse in kept if each]

    def follow(self, files: Files, pid: int) -> None:
        """Add counters from /proc: the process's run queue wait and its network traffic.

        Traffic is counted only for a container with its own network namespace.
        """
        if kept := files.keep_open(f"/proc/{pid}/schedstat"):
            self._gauges.insert(0, (kept, _waited))
        if _has_network(pid) and (kept := files.keep_open(f"/proc/{pid}/net/dev")):
            self._gauges.append((kept, _network))

    def read(self) -> Found:
        """Return the container's current counters."""
        found: Found = {}
        for gauge, parse in self._gauges:
            if content := gauge.read():  # Empty if the cgroup was removed.
                parse(content, found)
        return found

    def close(self) -> None:
        for gauge, _ in self._gauges:
            gauge.close()
        self._gauges.clear()


def _has_network(pid: int) -> bool:
    try:
        return os.readlink(f"/proc/{pid}/ns/net") != os.readlink("/proc/self/ns/net")
    except OSError:  # The process has just exited.
        return False


def number_after(content: bytes, key: bytes) -> int:
    """Return the number after the first occurrence of `key`, or 0 if there is none."""
    begin = content.find(key) + len(key)
    if begin < len(key):
        return 0
    end = begin
    while content[end : end + 1].isdigit():
        end += 1
    return int(content[begin:end] or 0)


def _waited(content: bytes, found: Found) -> None:
    found["cpu_stalled_ns"] = int(content.split()[1])


def _network(content: bytes, found: Found) -> None:
    """Parse /proc/net/dev. Each device has eight receive counters, then eight transmit counters."""
    for line in content.splitlines():
        name, _, numbers = line.partition(b":")
        if numbers and name.strip() != b"lo":
            counted = numbers.split()
            for field, index in NETWORK_FIELDS.items():
                found[field] = found.get(field, 0) + int(counted[index])


def _cpu_v1(content: bytes, found: Found) -> None:
    found["periods"] = number_after(content, b"nr_periods ")
    found["throttled_periods"] = number_after(content, b"nr_throttled ")
    found["throttled_ns"] = number_after(content, b"throttled_time ")


def _cpu_usage_v1(content: bytes, found: Found) -> None:
    found["cpu_ns"] = int(content)


def _cpu_split_v1(content: bytes, found: Found) -> None:
    found["user_ns"] = number_after(content, b"user ") * TICK_NS
    found["system_ns"] = number_after(content, b"system ") * TICK_NS


def _memory(content: bytes, found: Found) -> None:
    found["memory_bytes"] = int(content)


def _memory_peak(content: bytes, found: Found) -> None:
    found["memory_peak_bytes"] = int(content)


def _memory_split_v1(content: bytes, found: Found) -> None:
    found["memory_rss_bytes"] = number_after(content, b"total_rss ")
    found["memory_cache_bytes"] = number_after(content, b"total_cache ")
    _working_set(number_after(content, b"total_inactive_file "), found)


def _working_set(inactive_file_bytes: int, found: Found) -> None:
    """Subtract the reclaimable page cache from the total, which is read first."""
    found["working_set_bytes"] = max(0, found.get("memory_bytes", 0) - inactive_file_bytes)


def _pids(content: bytes, found: Found) -> None:
    found["pids"] = int(content)


def _processes(content: bytes, found: Found) -> None:
    found["processes"] = content.count(b"\n")


def _io_v1(content: bytes, found: Found) -> None:
    found["io_read_bytes"] = _sum_of(content, b" Read ")
    found["io_write_bytes"] = _sum_of(content, b" Write ")


def _cpu_v2(content: bytes, found: Found) -> None:
    found["cpu_ns"] = number_after(content, b"usage_usec ") * 1000
    found["user_ns"] = number_after(content, b"user_usec ") * 1000
    found["system_ns"] = number_after(content, b"system_usec ") * 1000
    found["periods"] = number_after(content, b"nr_periods ")
    found["throttled_periods"] = number_after(content, b"nr_throttled ")
    found["throttled_ns"] = number_after(content, b"throttled_usec ") * 1000


def _memory_split_v2(content: bytes, found: Found) -> None:
    content = b"\n" + content  # Match at line starts, because other keys end in "anon" and "file".
    found["memory_rss_bytes"] = number_after(content, b"\nanon ")
    found["memory_cache_bytes"] = number_after(content, b"\nfile ")
    _working_set(number_after(content, b"\ninactive_file "), found)


def _io_v2(content: bytes, found: Found) -> None:
    found["io_read_bytes"] = _sum_of(content, b" rbytes=")
    found["io_write_bytes"] = _sum_of(content, b" wbytes=")


def _oom_kills(content: bytes, found: Found) -> None:
    found["oom_kills"] = number_after(content, b"\noom_kill ")


def _cpu_pressure(content: bytes, found: Found) -> None:
    found["cpu_stalled_ns"] = number_after(content, b"total=") * 1000


def _memory_pressure(content: bytes, found: Found) -> None:
    found["memory_stalled_ns"] = number_after(content, b"total=") * 1000


def _sum_of(content: bytes, key: bytes) -> int:
    """Return the sum over all devices."""
    return sum(number_after(key + part, key) for part in content.split(key)[1:])


GAUGES_V1: Mapping[str, tuple[tuple[str, Parse], ...]] = {
    "cpu": (("cpu.stat", _cpu_v1),),
    "cpuacct": (("cpuacct.usage", _cpu_usage_v1), ("cpuacct.stat", _cpu_split_v1)),
    "memory": (
        ("memory.usage_in_bytes", _memory),
        ("memory.max_usage_in_bytes", _memory_peak),
        ("memory.stat", _memory_split_v1),
        ("memory.oom_control", _oom_kills),
    ),
    "pids": (("pids.current", _pids), ("cgroup.procs", _processes)),
    "blkio": (("blkio.throttle.io_service_bytes_recursive", _io_v1),),
}
# PSI files of cgroup v2. They exist even without controllers.
PRESSURE: tuple[tuple[str, Parse], ...] = (
    ("cpu.pressure", _cpu_pressure),
    ("memory.pressure", _memory_pressure),
)
GAUGES_V2: tuple[tuple[str, Parse], ...] = (
    ("cpu.stat", _cpu_v2),
    ("memory.current", _memory),
    ("memory.peak", _memory_peak),
    ("memory.stat", _memory_split_v2),
    ("memory.events", _oom_kills),
    ("pids.current", _pids),
    ("cgroup.procs", _processes),
    ("io.stat", _io_v2),
    *PRESSURE,
)
