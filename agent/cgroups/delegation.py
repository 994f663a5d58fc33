"""Decides, for each cgroup hierarchy, below which cgroup the agent creates its own.

That base cgroup is the one that was delegated to the agent, or else the top of the mount.
"""

import os

from agent.cgroups.files import Files
from agent.cgroups.hierarchy import AGENT_LEAF
from agent.cgroups.mounts import OURS, Mounts, list_mounts, parse_mounts

UNIT_SUFFIXES = (".service", ".scope", ".slice")
DELEGATE_ATTRIBUTES = ("user.delegate", "trusted.delegate")  # systemd sets them for Delegate=yes.
SYSTEMD_DIRECTORY = "/run/systemd/system"  # It exists only while systemd is running.
LAUNCHER = "containerizer/launcher.py"


class Host(Files):
    """The files and permissions on which delegation depends. Tests replace it with a fake."""

    def is_writable(self, directory: str) -> bool:
        return os.access(directory, os.W_OK, effective_ids=True)

    def is_marked(self, directory: str) -> bool:
        """Return whether systemd has marked a cgroup as delegated."""
        for name in DELEGATE_ATTRIBUTES:
            try:
                if os.getxattr(directory, name) == b"1":
                    return True
            except OSError:
                continue
        return False

    def belongs_to_agent(self, pid: int, work_dir: str) -> bool:
        """Return whether a process is this agent, its launcher or a fork of that, or is gone."""
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as file:
                command = os.fsdecode(file.read())
        except OSError:
            return pid != 0  # A process in another pid namespace is listed as 0.
        return pid == os.getpid() or f"{LAUNCHER}\0{work_dir}\0" in command


def find_own_cgroups(mountinfo: str, membership: str) -> dict[str, str]:
    """Map each cgroup mount point to a process's cgroup in it, given its /proc/<pid>/cgroup."""
    lines = (line.split(":", 2) for line in membership.splitlines())
    paths = {name: path for _, names, path in lines for name in names.split(",")}
    found = {}
    for mount in list_mounts(mountinfo):
        path = next((paths[name] for name in mount.controllers if name in paths), "/")
        # A container without a cgroup namespace has only its own subtree mounted.
        root = mount.root.rstrip("/")
        is_inside = f"{path}/".startswith(f"{root}/") and "/.." not in path
        found[mount.point] = mount.point + (path[len(root) :].rstrip("/") if is_inside else "")
    return found


class Delegation:
    """The cgroups of this process, and which of them it may manage."""

    def __init__(self, host: Host | None = None) -> None:
        self._host = host = host or Host()
        mountinfo = host.read("/proc/self/mountinfo")
        self.mounts = parse_mounts(mountinfo)
        self._own = find_own_cgroups(mountinfo, host.read("/proc/self/cgroup"))
        self._has_systemd = host.exists(SYSTEMD_DIRECTORY)
        # With v1, systemd marks only the hierarchy in which it tracks processes.
        self._marked = {
            self._enclosing(point).removeprefix(point)
            for point in self._own
            if host.is_marked(self._enclosing(point))
        }

    def find_bases(self, work_dir: str, tree: str) -> dict[str, str]:
        """Map each mount point to the base cgroup of the agent whose subtree is named `tree`."""
        return {
            point: self._enclosing(point) if self._is_delegated(point, work_dir, tree) else point
            for point in self.mounts.points
        }

    def find_usable_mounts(self, bases: dict[str, str]) -> Mounts:
        """Return the mounts without the v1 hierarchies in which this user has no permission."""
        v1, v2 = self.mounts
        usable = {name: point for name, point in v1.items() if self._host.is_writable(bases[point])}
        if os.geteuid() != 0:  # Only root may write a device allowlist.
            usable.pop("devices", None)
        return Mounts(usable, v2)

    def find_possible_bases(self) -> list[str]:
        """Return every cgroup that an agent started in this process's place may have used."""
        points = self.mounts.points
        return sorted({*points, *map(self._enclosing, points)})

    def blocks_restart(self, base: str) -> bool:
        """Return whether systemd could not restart the agent while tasks run below a v2 `base`.

        Without DelegateSubgroup=, systemd starts the agent in the unit's cgroup, and the kernel
        refuses that once the cgroup has controllers enabled for its children.
        """
        is_service = self._has_systemd and base.endswith(".service")
        return is_service and base == self._own.get(self.mounts.v2)

    def _enclosing(self, point: str) -> str:
        """Return the process's cgroup, or its parent if it is a leaf of a delegated cgroup."""
        own = self._own[point]
        parent, name = os.path.split(own)
        if own == point or name.endswith(UNIT_SUFFIXES) or self._host.is_marked(own):
            return own
        return parent if name == AGENT_LEAF or self._host.is_marked(parent) else own

    def _is_delegated(self, point: str, work_dir: str, tree: str) -> bool:
        host, base = self._host, self._enclosing(point)
        if base == point or not host.is_writable(base):
            return False
        has_choice = host.is_writable(point)
        is_unified = point == self.mounts.v2 and not self.mounts.has_v1_limits
        if is_unified and has_choice and self.blocks_restart(base):
            return False
        if base != self._own[point] or base.removeprefix(point) in self._marked:
            return True
        if host.exists(f"{base}/{OURS}/{tree}"):  # An earlier start has decided this.
            return True
        members = [int(pid) for pid in host.read(f"{base}/cgroup.procs").split()]
        is_alone = all(host.belongs_to_agent(pid, work_dir) for pid in members)
        if self._has_systemd:  # It would undo changes in a unit that it has not delegated.
            return is_alone and not has_choice
        return is_alone or not has_choice or self._is_container()

    def _is_container(self) -> bool:
        """Return whether pid 1 shares this process's cgroups, and none of them is a top cgroup."""
        points = self.mounts.limiting_points
        return all(
            self._own[point] != point
            and "1" in self._host.read(f"{self._own[point]}/cgroup.procs").split()
            for point in points
        )
