"""Detects the host's resources, address and identity for settings that were left empty."""

import os
import re
import shutil
import socket
from contextlib import suppress
from pathlib import Path

import psutil

from agent.paths import Paths
from protocol.model.ranges import Ranges, intersect_ranges, merge_ranges, remove_ranges
from protocol.resources import DISKS, Resources, format_resources, is_indivisible, parse_resources
from protocol.support.settings import ConfigError
from protocol.transport.sockets import bind_listener

MIB = 1 << 20
MEMORY_RESERVED_MIN = 512 * MIB  # Left for the kernel and system daemons.
PORT_MAX = 65_535
PORTS = ((31000, 32000),)
CGROUPS = Path("/sys/fs/cgroup")
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
EPHEMERAL_PORTS = Path("/proc/sys/net/ipv4/ip_local_port_range")
RESERVED_PORTS = Path("/proc/sys/net/ipv4/ip_local_reserved_ports")


def detect_resources(disk_bytes: int) -> Resources:
    """Return the host's usable CPUs and memory, the given disk size and the default ports."""
    membership = _read(Path("/proc/self/cgroup"))
    cpus = [len(os.sched_getaffinity(0)) * 1000, *cpu_limits_milli(CGROUPS, membership)]
    memory = [psutil.virtual_memory().total, *memory_limits_bytes(CGROUPS, membership)]
    scalars = {
        "cpus": min(cpus),
        "disk": disk_bytes // MIB * MIB,
        "mem": offered_memory_bytes(min(memory)),
    }
    return Resources(
        scalars={name: amount for name, amount in scalars.items() if amount > 0},
        ranges={"ports": PORTS},
        sets={},
    )


def offered_memory_bytes(total_bytes: int) -> int:
    """Return the part of the host's memory to offer, in whole MiB. It is at least half."""
    kept = min(max(total_bytes // 10, MEMORY_RESERVED_MIN), total_bytes // 2)
    return (total_bytes - kept) // MIB * MIB


def offered_disk_bytes(path: Path, work_dir: Path) -> int:
    """Return the disk size to offer: 90% of the space that was free at the agent's first start.

    The size is stored in `path`. Otherwise the tasks' own files would shrink it at every restart,
    and the agent would withdraw resources that are already allocated.
    """
    text = _read(path).strip()
    if text.isdecimal():
        return int(text)
    offered = shutil.disk_usage(work_dir).free * 9 // 10
    path.write_text(f"{offered}\n")
    return offered


def add_disks(resources: str, paths: Paths) -> str:
    """Add the additional disks to `resources`, each with the size recorded at its first use.

    Raises: ConfigError if a directory is missing, or if a mount disk is not a mount point.
    """
    listed = parse_resources(resources)
    known, found = listed.scalars, [format_resources(listed)]
    for name, directory in paths.disks.items():
        path = directory.parent
        if not path.is_dir() or (is_indivisible(name) and not path.is_mount()):
            expected = (
                "the root of a mounted file system" if is_indivisible(name) else "a directory"
            )
            raise ConfigError(f"disks: {name}: {path} is not {expected}")
        directory.mkdir(0o700, exist_ok=True)
        size_bytes = offered_disk_bytes(directory / "size", path) // MIB * MIB
        if name not in known:
            found.append(f"{name}:{size_bytes}B")
        elif is_indivisible(name):
            raise ConfigError(f"resources: {name} is always offered as a whole; remove it")
    if lacking := [each for each in known if each.startswith(DISKS) and each not in paths.disks]:
        raise ConfigError(
            f"resources: {lacking[0]} has no directory; set it with --disk or --mount"
        )
    return ";".join(found)


def find_port(path: Path, host: str) -> int:
    """Return the port stored by `save_port` if it is still free on `host`, and otherwise 0.

    A client that follows a task's output across an agent restart knows only the old address.
    """
    text = _read(path).strip()
    if not text.isdecimal() or int(text) > PORT_MAX:
        return 0
    try:
        bind_listener(host, int(text)).close()
    except OSError:
        return 0
    return int(text)


def save_port(path: Path, port: int) -> None:
    """Store the listening port. If the disk is full, the next start picks another port."""
    with suppress(OSError):
        path.write_text(f"{port}\n")


def find_ephemeral_ports(ports: Ranges) -> Ranges:
    """Return those of `ports` that the kernel may assign as ephemeral ports."""
    return ephemeral_overlap(ports, _read(EPHEMERAL_PORTS), _read(RESERVED_PORTS))


def ephemeral_overlap(ports: Ranges, ephemeral: str, reserved: str) -> Ranges:
    """Return the ports in `ephemeral` ("32768 60999") but not in `reserved` ("80,90-99")."""
    bounds = tuple(map(int, ephemeral.split()))
    if len(bounds) != 2:
        return ()
    overlap = intersect_ranges(ports, ((bounds[0], bounds[1]),))
    pairs = (part.partition("-") for part in reserved.strip().split(",") if part)
    kept = merge_ranges((int(first), int(last or first)) for first, _, last in pairs)
    return remove_ranges(overlap, intersect_ranges(overlap, kept))


def cpu_limits_milli(root: Path, membership: str) -> list[int]:
    """Return the CPU quotas of this process's cgroup and its ancestors."""
    limits = []
    for directory in _cgroups_above(root, membership, "cpu"):
        quota, _, period = _read(directory / "cpu.max").strip().partition(" ")
        if not quota:
            quota = _read(directory / "cpu.cfs_quota_us").strip()
            period = _read(directory / "cpu.cfs_period_us").strip()
        if quota.isdecimal() and period.isdecimal() and int(period) > 0:
            limits.append(max(1, int(quota) * 1000 // int(period)))
    return limits


def memory_limits_bytes(root: Path, membership: str) -> list[int]:
    """Return the memory limits of this process's cgroup and its ancestors."""
    limits = []
    for directory in _cgroups_above(root, membership, "memory"):
        for name in ("memory.max", "memory.limit_in_bytes"):
            text = _read(directory / name).strip()
            if text.isdecimal() and int(text) > 0:
                limits.append(int(text))
    return limits


def read_boot_id() -> str:
    """Return the kernel's identifier of the current boot."""
    return BOOT_ID.read_text().strip()


def detect_hostname() -> str:
    """Return the system's host name."""
    return socket.gethostname() or "localhost"


def detect_address(towards: str) -> str:
    """Return the local address on the route to `towards` (host:port). No packet is sent.

    Raises: OSError if there is no route.
    """
    host, _, port = towards.rpartition(":")
    family, kind, number, _, address = socket.getaddrinfo(
        host.strip("[]"), int(port), type=socket.SOCK_DGRAM
    )[0]
    with socket.socket(family, kind, number) as sock:
        sock.connect(address)
        return str(sock.getsockname()[0])


def new_agent_id(hostname: str, suffix: int) -> str:
    """Build an agent id from the host name and a number. The id is a valid directory name."""
    host = re.sub(r"[^A-Za-z0-9.-]", "-", hostname)[:24].strip(".-") or "agent"
    return f"{host}-{suffix & 0xFFFFFF:06x}"


def _cgroups_above(root: Path, membership: str, controller: str) -> list[Path]:
    """Return one controller's directories, from this process's cgroup up to the root."""
    found = []
    for line in membership.splitlines():
        number, _, rest = line.partition(":")
        controllers, _, path = rest.partition(":")
        if number == "0" and not controllers:
            mount = root
        elif controller in controllers.split(","):
            mount = root / controller
        else:
            continue
        inside = Path(path.strip("/"))
        found += [mount / part for part in (inside, *inside.parents)]
    return found


def _read(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:
        return ""
