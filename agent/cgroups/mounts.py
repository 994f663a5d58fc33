"""Finds the host's mounted cgroup hierarchies and the agent's subtree in them."""

import os
import re
from collections.abc import Mapping
from typing import NamedTuple

from agent.cgroups.controllers import CONTROLLERS as CONTROLLERS_V1
from agent.cgroups.controllers import LIMITING
from agent.cgroups.files import Files
from agent.cgroups.hierarchy import Hierarchy
from agent.cgroups.v1 import HierarchyV1
from agent.cgroups.v2 import CONTROLLERS as CONTROLLERS_V2
from agent.cgroups.v2 import LIMITING as LIMITING_V2
from agent.cgroups.v2 import HierarchyV2

OURS = "quorate"


class Mounts(NamedTuple):
    """The v1 mount point of each controller, and the v2 mount point or ""."""

    v1: dict[str, str]
    v2: str

    @property
    def points(self) -> list[str]:
        return sorted({*self.v1.values(), self.v2} - {""})

    @property
    def has_v1_limits(self) -> bool:
        return any(name in self.v1 for name in LIMITING)

    @property
    def limiting_points(self) -> list[str]:
        """The mount points through which CPU, memory and pids are limited."""
        return [self.v1[name] for name in LIMITING if name in self.v1] or [self.v2]


class Mount(NamedTuple):
    """One mount of a cgroup hierarchy."""

    point: str
    root: str  # The cgroup that appears at the mount point.
    controllers: list[str]  # The options of a v1 mount. [""] for v2, as in /proc/<pid>/cgroup.


def list_mounts(mountinfo: str) -> list[Mount]:
    """Return the cgroup mounts in the content of /proc/self/mountinfo."""
    found = []
    for line in mountinfo.splitlines():
        left, _, right = line.partition(" - ")
        kind, _, options = right.partition(" ")
        if kind in ("cgroup", "cgroup2"):
            root, point = map(_unescape, left.split()[3:5])
            controllers = options.split()[-1].split(",") if kind == "cgroup" else [""]
            found.append(Mount(point, root, controllers))
    return found


def _unescape(path: str) -> str:
    """Decode the octal escapes that mountinfo uses for spaces and backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)


def parse_mounts(mountinfo: str) -> Mounts:
    """Parse the content of /proc/self/mountinfo."""
    points: dict[str, str] = {}
    for mount in list_mounts(mountinfo):
        for name in mount.controllers:
            points.setdefault(name, mount.point)
    v1 = {name: point for name, point in points.items() if name in CONTROLLERS_V1}
    return Mounts(v1, points.get("", ""))


def find_base(directory: str) -> str:
    """Return the cgroup that holds the agents' subtrees, given a cgroup in one of them."""
    return directory.rpartition(f"/{OURS}/")[0]


def find_mount_point(directory: str) -> str:
    """Return the mount point of the hierarchy, given a cgroup in an agent's subtree."""
    path = find_base(directory)
    device = os.stat(path).st_dev
    while os.stat(parent := os.path.dirname(path)).st_dev == device and parent != path:
        path = parent
    return path


def find_hierarchy(
    mounts: Mounts, tree: str, files: Files | None = None, bases: Mapping[str, str] | None = None
) -> tuple[Hierarchy | None, tuple[str, ...]]:
    """Return the hierarchy for the agent subtree `tree`, and a warning for each missing limit.

    `bases` maps a mount point to the cgroup below which the subtree lies, by default the top.
    """
    files = files or Files()
    homes = {point: f"{(bases or {}).get(point, point)}/{OURS}/{tree}" for point in mounts.points}
    if mounts.has_v1_limits:
        directories = {name: homes[point] for name, point in mounts.v1.items()}
        missing = tuple(name for name in LIMITING if name not in mounts.v1)
        return HierarchyV1(directories, files, homes.get(mounts.v2, "")), _explain(missing)
    if not mounts.v2:
        return None, ("cpu, memory and pids are not limited: no cgroup controllers are mounted",)
    base = find_base(homes[mounts.v2])
    offered = files.read(f"{base}/cgroup.controllers").split()
    missing = tuple(name for name in LIMITING_V2 if name not in offered)
    if len(missing) == len(LIMITING_V2):
        return None, (f"cpu, memory and pids are not limited: {base} has none of the controllers",)
    found = HierarchyV2(homes[mounts.v2], tuple(n for n in CONTROLLERS_V2 if n in offered), files)
    return found, tuple(f"{n} is not limited: {base} has no {n} controller" for n in missing)


def restore_hierarchy(description: dict[str, object]) -> Hierarchy:
    """Rebuild a hierarchy from the result of `Hierarchy.describe`."""
    if description["version"] == 1:
        directories = description["directories"]
        assert isinstance(directories, dict)
        return HierarchyV1(directories, port_groups=str(description["port_groups"]))
    return _restore_v2(description)


def _restore_v2(description: dict[str, object]) -> HierarchyV2:
    controllers = description["controllers"]
    assert isinstance(controllers, list)
    return HierarchyV2(str(description["directory"]), tuple(controllers))


def _explain(missing: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(f"{name} is not limited: no {name} cgroup is mounted" for name in missing)
