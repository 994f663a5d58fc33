"""The cgroup v1 implementation: one hierarchy per controller, with the agent's subtree in each."""

from __future__ import annotations

import errno
import os
from typing import TYPE_CHECKING

from agent.cgroups.controllers import CONTROLLERS, NAMED, Cpu, Cpuset, Devices, Freezer, Memory
from agent.cgroups.files import Files
from agent.cgroups.hierarchy import Counters, ExtraLimits, Limits, explain_disk
from agent.cgroups.v2 import kill_processes

if TYPE_CHECKING:
    from agent.cgroups.stats import Meter

TREE_TRIES_MAX = 5
TRIAL_SOFT_LIMIT_BYTES = 1 << 50  # a multiple of every page size, and above any host's memory


class HierarchyV1:
    """The agent's subtree for each controller. Co-mounted controllers share a directory."""

    def __init__(
        self, directories: dict[str, str], files: Files | None = None, port_groups: str = ""
    ) -> None:
        """`directories` maps each controller to the parent of the containers' cgroups.

        `port_groups` is an additional v2 directory. A container that needs no cgroup there stays in
        the launcher's v2 cgroup.
        """
        self.port_groups = port_groups
        assert directories.keys() <= CONTROLLERS.keys()
        self._directories = directories
        self.home = port_groups or next(iter(directories.values()), "")
        self._files = files or Files()
        self.name = "cgroups-v1:" + ",".join(n for n in NAMED if n in directories)

    def describe(self) -> dict[str, object]:
        return {
            "version": 1,
            "directories": self._directories,
            "port_groups": self.port_groups,
        }

    def prepare(self, *, holds_devices: bool = True) -> None:
        for directory in self._distinct():
            make_tree(self._files, directory)
        if pinned := self._directories.get("cpuset"):
            for each in (os.path.dirname(pinned), pinned):
                Cpuset.inherit(self._files, each)
        if devices := self._directories.get("devices"):
            (Devices.restrict if holds_devices else Devices.release)(self._files, devices)

    def explain_disk(self, extras: ExtraLimits) -> str:
        return explain_disk(self._files, self._directories.get("blkio", ""), extras)

    def protects_memory(self) -> bool:
        directory = self._directories.get("memory")
        if directory is None:
            return True  # the missing controller is reported already
        # Some kernels accept a soft limit and ignore it, so read the value back.
        path = f"{directory}/memory.soft_limit_in_bytes"
        try:
            self._files.write(path, str(TRIAL_SOFT_LIMIT_BYTES))
            stored = self._files.read(path)
            self._files.write(path, "-1")
        except OSError:
            return False
        return stored.strip() == str(TRIAL_SOFT_LIMIT_BYTES)

    def create(self, container: str, limits: Limits) -> None:
        absent = self._absent(limits.extras)
        for directory in self._distinct():
            if directory not in absent:
                self._make(directory, container)
        if limits.extras.cpus and (directory := self._directories.get("cpuset", "")):
            Cpuset().limit(self._files, f"{directory}/{container}", limits)

    def _make(self, directory: str, container: str) -> None:
        """Create a container's cgroup, and its parents if they are gone.

        When it starts or reloads units, systemd removes the empty cgroups of a hierarchy that no
        unit uses.
        """
        try:
            self._files.make(f"{directory}/{container}")
        except FileNotFoundError:
            lost = {name: each for name, each in self._directories.items() if each == directory}
            HierarchyV1(lost, self._files).prepare()
            self._files.make(f"{directory}/{container}")

    def limit(self, container: str, limits: Limits) -> None:
        absent = self._absent(limits.extras)
        for name, directory in self._directories.items():
            if directory not in absent and name != "cpuset":
                CONTROLLERS[name].limit(self._files, f"{directory}/{container}", limits)

    def _absent(self, extras: ExtraLimits) -> list[str]:
        """Return the hierarchies in which a container with these limits has no cgroup."""
        unused = [] if extras.cpus else ["cpuset"]
        unused += ["devices"] if extras.devices else []
        return [self._directories[name] for name in unused if name in self._directories]

    def resize(self, container: str, limits: Limits) -> str:
        if directory := self._directories.get("memory"):
            error_text = Memory().resize(self._files, f"{directory}/{container}", limits)
            if error_text:
                return error_text
        if directory := self._directories.get("cpu"):
            Cpu().limit(self._files, f"{directory}/{container}", limits)
        return ""

    def join_files(self, container: str) -> list[str]:
        # A single-threaded process that writes `0` to `tasks` avoids the RCU grace period that a
        # write to `cgroup.procs` waits for after an idle time.
        last = self._directories.get("cpu")
        optional = {"cpuset": "cpuset.cpus", "devices": "devices.list"}
        files = {self._directories.get(name): file for name, file in optional.items()}
        return [
            f"{directory}/{container}/tasks"
            for directory in sorted(self._distinct(), key=lambda each: each == last)
            if directory not in files
            or self._files.exists(f"{directory}/{container}/{files[directory]}")
        ]

    def pids_join_file(self, container: str) -> str:
        directory = self._directories.get("pids")
        return f"{directory}/{container}/tasks" if directory else ""

    def clone_target(self, container: str) -> str:
        directory = f"{self.port_groups}/{container}"
        is_there = self.port_groups and self._files.exists(f"{directory}/cgroup.procs")
        return directory if is_there else ""

    def count(self, container: str) -> Counters:
        counted: dict[str, int] = {}
        for name, directory in self._directories.items():
            counted |= CONTROLLERS[name].count(self._files, f"{directory}/{container}")
        return Counters(**counted)

    def final_usage_files(self, container: str) -> tuple[str, str, str]:
        times, memory = (self._directories.get(name, "") for name in ("cpuacct", "memory"))
        return (
            f"{times}/{container}/cpuacct.usage" if times else "",
            f"{memory}/{container}/memory.max_usage_in_bytes" if memory else "",
            f"{memory}/{container}/memory.oom_control" if memory else "",
        )

    def meter(self, container: str) -> Meter:
        from agent.cgroups.stats import GAUGES_V1, PRESSURE, Meter  # Supervisors do not need it.

        paths = [
            (f"{directory}/{container}/{file}", parse)
            for name, directory in self._directories.items()
            for file, parse in GAUGES_V1.get(name, ())
        ]
        if directory := self.clone_target(container):
            paths += [(f"{directory}/{file}", parse) for file, parse in PRESSURE]
        return Meter(self._files, paths)

    def processes(self, container: str) -> list[int]:
        pids: set[int] = set()
        for directory in self._distinct():
            pids.update(map(int, self._files.read(f"{directory}/{container}/cgroup.procs").split()))
        return sorted(pids)

    def kill(self, container: str) -> bool:
        freezer = self._directories.get("freezer")
        pids = self.processes(container)
        if not pids:
            return True
        if freezer:
            Freezer.write_state(self._files, f"{freezer}/{container}", "FROZEN")
            pids = self.processes(container)
        kill_processes(pids)
        if freezer:
            Freezer.write_state(self._files, f"{freezer}/{container}", "THAWED")
        return False

    def remove(self, container: str) -> bool:
        removed = [self._files.remove(f"{d}/{container}") for d in self.parents()]
        return all(removed)

    def containers(self) -> list[str]:
        return sorted({name for d in self.parents() for name in self._files.children(d)})

    def remove_empty(self) -> None:
        for directory in self.parents():
            if self._files.remove(directory):
                self._files.remove(os.path.dirname(directory))

    def parents(self) -> list[str]:
        return [*self._distinct(), *filter(None, [self.port_groups])]

    def _distinct(self) -> list[str]:
        return list(dict.fromkeys(self._directories.values()))


def make_tree(files: Files, directory: str) -> None:
    """Create an agent's cgroup and its parent. Retry if another agent removes the parent."""
    for _ in range(TREE_TRIES_MAX):
        files.make(os.path.dirname(directory))
        try:
            files.make(directory)
        except FileNotFoundError:
            continue
        return
    raise OSError(errno.ENOENT, os.strerror(errno.ENOENT), directory)
