"""The cgroup mounts of a container, in which language runtimes look up their limits.

Runtimes such as the JVM take the first mount of each controller in /proc/self/mountinfo, even if a
later mount covers it. The host's cgroup mounts are therefore detached, not only covered.
"""

import contextlib
import os
from typing import NamedTuple

from agent.cgroups.mounts import OURS
from agent.containerizer.cgroup_setup import CgroupPaths
from agent.containerizer.linux.mounts import (
    MNT_DETACH,
    NOSUID_NODEV_NOEXEC,
    READ_ONLY,
    mount,
    move_mount,
    open_tree,
    restrict,
    unmount,
)
from agent.containerizer.runtime_dir import LaunchSpec

CGROUP_ROOT = "/sys/fs/cgroup"
UNIFIED = "unified"  # The usual name of the v2 mount on a host that also has v1.


class CgroupMount(NamedTuple):
    """A detached mount of a cgroup. `name` is like "cpu,cpuacct", or empty on a v2 host."""

    tree: int
    name: str

    @property
    def path(self) -> str:
        """The mount point in the container."""
        return f"{CGROUP_ROOT}/{self.name}" if self.name else CGROUP_ROOT


def open_cgroup_mounts(spec: LaunchSpec, cgroups: CgroupPaths) -> list[CgroupMount]:
    """Return read-only mounts of the container's cgroups. Raises: OSError."""
    parents = spec.hierarchy.get("directories", {})
    assert isinstance(parents, dict)
    names = {}
    for directory in map(os.path.dirname, cgroups.join_files):
        parent = os.path.dirname(directory)
        names[directory] = ",".join(sorted(name for name in parents if parents[name] == parent))
    if "cpuset" in parents and "cpuset" not in ",".join(names.values()):
        names[_find_cpuset(spec, parents["cpuset"])] = "cpuset"
    if cgroups.clone_target:
        names[cgroups.clone_target] = UNIFIED if parents else ""
    mounts = [CgroupMount(open_tree(directory), name) for directory, name in names.items()]
    for tree, _ in mounts:
        restrict(tree, NOSUID_NODEV_NOEXEC | READ_ONLY)
    return mounts


def _find_cpuset(spec: LaunchSpec, parent: str) -> str:
    """Return the v1 cpuset of a container that is not pinned. Raises: OSError.

    The JVM ignores all v1 limits if this controller has no mount.
    """
    if not spec.runtime:  # The container stays in the agent's cpuset.
        return parent.rpartition(f"/{OURS}/")[0]
    directory = f"{parent}/{spec.container}"  # The runtime configures and joins it.
    os.makedirs(directory, 0o755, exist_ok=True)
    return directory


def mount_cgroups(mounts: list[CgroupMount]) -> None:
    """Attach the mounts at /sys/fs/cgroup, in the usual layout. Raises: OSError."""
    if mounts and mounts[0].name:
        mount_v1_layout(CGROUP_ROOT, mounts)
    for mounted in mounts:
        move_mount(mounted.tree, mounted.path)


def mount_v1_layout(directory: str, mounts: list[CgroupMount]) -> None:
    """Mount a tmpfs with the mount points, and links for shared hierarchies. Raises: OSError."""
    mount("tmpfs", directory, "tmpfs", NOSUID_NODEV_NOEXEC, "mode=755,size=1m")
    for _, name in mounts:
        os.mkdir(f"{directory}/{name}", 0o755)
        for controller in name.split(",") if "," in name else ():
            os.symlink(name, f"{directory}/{controller}")


def detach_host_cgroups(root: str = "") -> None:
    """Detach all cgroup mounts below `root`, which is a private copy of the host's root.

    Errors are ignored: the kernel locks the inherited mounts of an agent in a user namespace.
    """
    with contextlib.suppress(OSError):
        unmount(f"{root}{CGROUP_ROOT}", MNT_DETACH)  # One call detaches all of the usual ones.
    with contextlib.suppress(OSError), open("/proc/self/mountinfo", "rb") as file:
        for line in reversed(file.read().splitlines()):
            if b" - cgroup" not in line:
                continue
            point = os.fsdecode(line.split()[4].replace(b"\\040", b" "))
            if point.startswith(f"{root}/"):
                with contextlib.suppress(OSError):
                    unmount(point, MNT_DETACH)
