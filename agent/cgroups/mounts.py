"""Finds the host's mounted cgroup hierarchies and the agent's subtree in them."""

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


def parse_mounts(mountinfo: str) -> Mounts:
    """Parse the content of /proc/self/mountinfo."""
    v1: dict[str, str] = {}
    v2 = ""
    for line in mountinfo.splitlines():
        left, _, right = line.partition(" - ")
        kind, _, options = right.partition(" ")
        if kind not in ("cgroup", "cgroup2"):
            continue
        point = left.split()[4].encode().decode("unicode_escape")  # mountinfo escapes spaces.
        if kind == "cgroup2":
            v2 = v2 or point
            continue
        for option in options.split()[-1].split(","):
            if option in CONTROLLERS_V1:
                v1.setdefault(option, point)
    return Mounts(v1, v2)


def find_hierarchy(
    mounts: Mounts, tree: str, files: Files | None = None
) -> tuple[Hierarchy | None, tuple[str, ...]]:
    """Return the hierarchy for the agent subtree `tree`, and a warning for each missing limit."""
    files = files or Files()
    if any(name in mounts.v1 for name in LIMITING):
        directories = {name: f"{point}/{OURS}/{tree}" for name, point in mounts.v1.items()}
        missing = tuple(name for name in LIMITING if name not in mounts.v1)
        port_groups = f"{mounts.v2}/{OURS}/{tree}" if mounts.v2 else ""
        return HierarchyV1(directories, files, port_groups), _explain(missing)
    if mounts.v2:
        found = _find_v2(mounts, tree, files)
        missing = tuple(name for name in LIMITING_V2 if name not in found.controllers)
        if len(missing) < len(LIMITING_V2):
            return found, _explain(missing)
    return None, ("cpu, memory and pids are not limited: no cgroup controllers are mounted",)


def restore_hierarchy(description: dict[str, object]) -> Hierarchy:
    """Rebuild a hierarchy from the result of `Hierarchy.describe`."""
    if description["version"] == 1:
        directories = description["directories"]
        assert isinstance(directories, dict)
        return HierarchyV1(directories, port_groups=str(description["port_groups"]))
    return _restore_v2(description)


def _find_v2(mounts: Mounts, tree: str, files: Files) -> HierarchyV2:
    offered = files.read(f"{mounts.v2}/cgroup.controllers").split()
    found = tuple(name for name in CONTROLLERS_V2 if name in offered)
    return HierarchyV2(f"{mounts.v2}/{OURS}/{tree}", found, files)


def _restore_v2(description: dict[str, object]) -> HierarchyV2:
    controllers = description["controllers"]
    assert isinstance(controllers, list)
    return HierarchyV2(str(description["directory"]), tuple(controllers))


def _explain(missing: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(f"{name} is not limited: no {name} cgroup is mounted" for name in missing)
