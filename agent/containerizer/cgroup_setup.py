"""Create a container's cgroups, write their limits and move processes into them."""

import os
import stat
import time
from typing import NamedTuple

from agent.cgroups.bpf_ports import allow_ports
from agent.cgroups.hierarchy import ExtraLimits, Hierarchy, Limits
from agent.cgroups.mounts import restore_hierarchy
from agent.containerizer.runtime_dir import LaunchSpec, StepError

END_TRIES_MAX = 2000  # At 5 ms each: a killed task gets 10 s to leave its cgroups.


class CgroupPaths(NamedTuple):
    """The paths through which a process enters a container's cgroups."""

    join_files: list[str]  # v1 `tasks` files. A process joins by writing "0".
    clone_target: str  # The v2 cgroup for CLONE_INTO_CGROUP, or empty.
    pids_join_file: str = ""  # The join file of the pids controller.


def find_cgroup_paths(spec: LaunchSpec) -> CgroupPaths:
    """Return the paths of a container's existing cgroups."""
    if not spec.hierarchy:
        return CgroupPaths([], "")
    return _find(restore_hierarchy(spec.hierarchy), spec.container)


def encode_cgroup_paths(cgroups: CgroupPaths) -> str:
    """Encode the paths as lines, so that the receiving process need not look them up."""
    return "\n".join((cgroups.clone_target, cgroups.pids_join_file, *cgroups.join_files))


def decode_cgroup_paths(text: str) -> CgroupPaths:
    """Decode the result of `encode_cgroup_paths`."""
    clone_target, pids_join_file, *join_files = text.split("\n")
    return CgroupPaths(join_files, clone_target, pids_join_file)


def open_cgroups(cgroups: CgroupPaths) -> list[int]:
    """Open the join files for `enter_cgroup`. The cpu controller's comes last."""
    return [os.open(path, os.O_WRONLY | os.O_CLOEXEC) for path in cgroups.join_files]


def enter_cgroup(join_file: int) -> None:
    """Move the calling process into a cgroup, and close its join file."""
    os.write(join_file, b"0")
    os.close(join_file)


def _find(hierarchy: Hierarchy, container: str) -> CgroupPaths:
    return CgroupPaths(
        hierarchy.join_files(container),
        hierarchy.clone_target(container),
        hierarchy.pids_join_file(container),
    )


def create_cgroups(spec: LaunchSpec) -> CgroupPaths:
    """Create the container's cgroups, if the spec has any, and return their paths.

    Most limits take effect only with `apply_limits`.

    Raises: StepError.
    """
    if not spec.hierarchy:
        return CgroupPaths([], "")
    hierarchy = restore_hierarchy(spec.hierarchy)
    limits = _limits_of(spec)
    if problem := hierarchy.explain_disk(limits.extras):
        raise StepError("cgroup", problem)
    mask = os.umask(0o022)  # A task of any user must be able to read its cgroup files.
    try:
        hierarchy.create(spec.container, limits)
        if spec.ports:
            allow_ports(f"{hierarchy.port_groups}/{spec.container}", spec.ports)
    except OSError as error:
        hierarchy.remove(spec.container)
        raise StepError("cgroup", str(error)) from error
    finally:
        os.umask(mask)
    return _find(hierarchy, spec.container)


def apply_limits(spec: LaunchSpec) -> None:
    """Write the limits. The task may be entering its cgroups at the same time.

    Raises: StepError, after killing the task and removing its cgroups.
    """
    if not spec.hierarchy:
        return
    hierarchy = restore_hierarchy(spec.hierarchy)
    try:
        hierarchy.limit(spec.container, _limits_of(spec))
    except OSError as error:
        _clear(hierarchy, spec.container)
        raise StepError("cgroup", str(error)) from error


def _clear(hierarchy: Hierarchy, container: str) -> None:
    """Kill the processes in a container's cgroups and remove the cgroups."""
    for _ in range(END_TRIES_MAX):
        hierarchy.kill(container)
        if hierarchy.remove(container):
            return
        time.sleep(0.005)


def _limits_of(spec: LaunchSpec) -> Limits:
    return Limits(
        spec.cpus_milli,
        spec.memory_bytes,
        spec.pids_max,
        spec.cpus_limit_milli,
        spec.memory_limit_bytes,
        spec.is_revocable,
        _optional_limits_of(spec),
    )


def _optional_limits_of(spec: LaunchSpec) -> ExtraLimits:
    weight, read_max, write_max = spec.io
    disk = _find_disk(spec.sandbox) if read_max or write_max else ""
    # An OCI runtime maintains the device allowlist itself.
    devices = () if spec.runtime else tuple(map(read_device_numbers, spec.devices))
    return ExtraLimits(spec.cpus, weight, read_max, write_max, disk, devices, spec.huge_bytes)


def read_device_numbers(path: str) -> tuple[int, int, int]:
    """Return a device's type (1 block, 2 character), major and minor number. Raises: OSError."""
    found = os.stat(path)
    kind = 1 if stat.S_ISBLK(found.st_mode) else 2
    return kind, os.major(found.st_rdev), os.minor(found.st_rdev)


def _find_disk(path: str) -> str:
    """Return the disk that holds a path, such as "254:0". I/O limits apply to whole disks only.

    Raises: StepError.
    """
    device = os.stat(path).st_dev
    path = os.path.realpath(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")
    if os.path.exists(f"{path}/partition"):
        path = os.path.dirname(path)
    try:
        with open(f"{path}/dev", encoding="ascii") as file:
            return file.read().strip()
    except FileNotFoundError:
        text = "cannot limit disk I/O: the sandbox's file system is not on a block device"
        raise StepError("cgroup", text) from None
