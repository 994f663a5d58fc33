"""The cgroup v2 implementation: the agent's subtree in the unified hierarchy."""

from __future__ import annotations

import contextlib
import errno
import os
import signal
from typing import TYPE_CHECKING

from agent.cgroups.files import Files, parse_keyed, parse_number
from agent.cgroups.hierarchy import (
    AGENT_LEAF,
    PERIOD_US,
    Counters,
    ExtraLimits,
    Limits,
    describe_excess,
    explain_disk,
    find_weights,
)

if TYPE_CHECKING:
    from agent.cgroups.stats import Meter

CONTROLLERS = ("cpu", "memory", "pids", "io", "cpuset", "hugetlb")
LIMITING = CONTROLLERS[:3]
WEIGHT_MIN, WEIGHT_MAX = 1, 10_000
WEIGHT_PER_CPU = 100
MOVE_PASSES_MAX = 20  # Each pass moves the processes that were forked during the one before.
SUM_TRIES_MAX = 10  # A sum is written again if another process changed a term meanwhile.
LOG_FORWARDER_PIDS = 1  # Extra pids in a container's cgroup, for its log forwarder.


class HierarchyV2:
    """One cgroup per container. The parent cgroups contain no processes."""

    def __init__(
        self,
        directory: str,
        controllers: tuple[str, ...] = LIMITING,
        files: Files | None = None,
    ) -> None:
        """`directory` is the parent of the containers' cgroups, two levels below the base."""
        self._directory = self.home = self.port_groups = directory
        self.controllers = controllers
        self._files = files or Files()
        self.name = "cgroups-v2:" + ",".join(controllers)

    def describe(self) -> dict[str, object]:
        controllers = list(self.controllers)
        return {"version": 2, "directory": self._directory, "controllers": controllers}

    def parents(self) -> list[str]:
        return [self._directory]

    def prepare(self, *, holds_devices: bool = True) -> None:
        ours = os.path.dirname(self._directory)
        self._vacate(os.path.dirname(ours))
        self._enable_controllers(os.path.dirname(ours))
        for directory in (ours, self._directory):
            self._files.make(directory)
            self._enable_controllers(directory)
        self.protect_parents()
        if holds_devices:
            # This is only defense in depth: containers cannot reach other device nodes.
            with contextlib.suppress(OSError):
                self._files.allow_devices(self._directory, ())

    def explain_disk(self, extras: ExtraLimits) -> str:
        directory = self._directory if "io" in self.controllers else ""
        return explain_disk(self._files, directory, extras)

    def protects_memory(self) -> bool:
        return not self.find_unprotected()

    def find_unprotected(self) -> str:
        """Return the nearest cgroup above the agent's own whose `memory.low` is 0, or "".

        Those cgroups belong to the service manager, so the agent does not change them.
        """
        directory = os.path.dirname(os.path.dirname(self._directory))
        while value := self._files.read(f"{directory}/memory.low").strip():
            if value == "0":
                return directory
            directory = os.path.dirname(directory)
        return ""

    def protect_parents(self) -> None:
        """Set each parent's `memory.low` to the sum of its children's, which it caps.

        A larger value would also protect revocable tasks: with the mount option
        `memory_recursiveprot`, the kernel shares the surplus among all children.

        Raises: OSError.
        """
        for directory in (self._directory, os.path.dirname(self._directory)):
            for _ in range(SUM_TRIES_MAX):
                children = self._files.children(directory)
                total = sum(self._read_protected(f"{directory}/{name}") for name in children)
                if total == self._read_protected(directory):
                    break
                self._files.write(f"{directory}/memory.low", str(total))

    def _read_protected(self, directory: str) -> int:
        return parse_number(self._files.read(f"{directory}/memory.low"))

    def create(self, container: str, limits: Limits) -> None:
        directory = f"{self._directory}/{container}"
        self._files.make(directory)
        if limits.extras.devices:
            self._files.allow_devices(directory, limits.extras.devices)

    def limit(self, container: str, limits: Limits) -> None:
        directory = f"{self._directory}/{container}"
        self._limit_cpu(directory, limits)
        if "memory" in self.controllers:
            self._files.write(f"{directory}/memory.max", str(limits.enforced_memory_bytes))
            if self._files.exists(f"{directory}/memory.swap.max"):
                self._files.write(f"{directory}/memory.swap.max", "0")
            self._protect_memory(directory, limits)
        if "pids" in self.controllers:
            value = str(limits.pids_max + LOG_FORWARDER_PIDS) if limits.pids_max else "max"
            self._files.write(f"{directory}/pids.max", value)
        self._grant(directory, limits.extras)

    def _grant(self, directory: str, extras: ExtraLimits) -> None:
        """Write the optional limits. The huge page limit is always written, even if it is 0."""
        if extras.cpus and "cpuset" in self.controllers:
            self._files.write(f"{directory}/cpuset.cpus", extras.cpus)
        if "io" in self.controllers:
            for path in find_weights(self._files, directory) if extras.io_weight else ():
                self._files.write(path, str(extras.io_weight))
            ways = (("rbps", extras.read_bytes_max), ("wbps", extras.write_bytes_max))
            if words := [f"{way}={amount}" for way, amount in ways if amount]:
                self._files.write(f"{directory}/io.max", " ".join((extras.disk, *words)))
        if "hugetlb" in self.controllers:
            for name in self._files.names(directory):
                if name.startswith("hugetlb.") and name.endswith("B.max"):
                    self._files.write(f"{directory}/{name}", str(extras.huge_bytes))

    def resize(self, container: str, limits: Limits) -> str:
        directory = f"{self._directory}/{container}"
        error_text = ""
        if "memory" in self.controllers:
            error_text = self._resize_memory(directory, limits.enforced_memory_bytes)
        if not error_text:
            self._limit_cpu(directory, limits)
            if "memory" in self.controllers:
                self._protect_memory(directory, limits)
        return error_text

    def _protect_memory(self, directory: str, limits: Limits) -> None:
        """Protect the allocated memory from reclaim with `memory.low`."""
        if kept := limits.protected_memory_bytes:
            self._files.write(f"{directory}/memory.low", str(kept))
            self.protect_parents()

    def _limit_cpu(self, directory: str, limits: Limits) -> None:
        if "cpu" in self.controllers:
            weight = limits.weight_milli * WEIGHT_PER_CPU // 1000
            weight = min(max(weight, WEIGHT_MIN), WEIGHT_MAX)
            self._files.write(f"{directory}/cpu.weight", str(weight))
            self._files.write(f"{directory}/cpu.max", f"{limits.quota_us} {PERIOD_US}")

    def _resize_memory(self, directory: str, value: int) -> str:
        """Reclaim with `memory.high` first, because a `memory.max` below the usage OOM-kills."""
        high = f"{directory}/memory.high"
        self._files.write(high, str(value))
        try:
            used = parse_number(self._files.read(f"{directory}/memory.current"))
            if used > value:
                return describe_excess(used, value)
            self._files.write(f"{directory}/memory.max", str(value))
        finally:
            self._files.write(high, "max")
        return ""

    def join_files(self, container: str) -> list[str]:
        return []  # Processes are cloned into the cgroup instead.

    def pids_join_file(self, container: str) -> str:
        return ""

    def clone_target(self, container: str) -> str:
        return f"{self._directory}/{container}"

    def count(self, container: str) -> Counters:
        directory = f"{self._directory}/{container}"
        stat = parse_keyed(self._files.read(f"{directory}/cpu.stat"))
        events = parse_keyed(self._files.read(f"{directory}/memory.events"))
        return Counters(
            cpu_ns=stat.get("usage_usec", 0) * 1000,
            throttled_ns=stat.get("throttled_usec", 0) * 1000,
            periods=stat.get("nr_periods", 0),
            throttled_periods=stat.get("nr_throttled", 0),
            memory_bytes=parse_number(self._files.read(f"{directory}/memory.current")),
            memory_peak_bytes=parse_number(self._files.read(f"{directory}/memory.peak")),
            pids=parse_number(self._files.read(f"{directory}/pids.current")),
            oom_kills=events.get("oom_kill", 0),
        )

    def final_usage_files(self, container: str) -> tuple[str, str, str]:
        directory = f"{self._directory}/{container}"
        return f"{directory}/cpu.stat", f"{directory}/memory.peak", f"{directory}/memory.events"

    def meter(self, container: str) -> Meter:
        from agent.cgroups.stats import GAUGES_V2, Meter  # Supervisors do not need it.

        directory = f"{self._directory}/{container}"
        return Meter(self._files, ((f"{directory}/{file}", parse) for file, parse in GAUGES_V2))

    def processes(self, container: str) -> list[int]:
        text = self._files.read(f"{self._directory}/{container}/cgroup.procs")
        return sorted(map(int, text.split()))

    def kill(self, container: str) -> bool:
        pids = self.processes(container)
        if not pids:
            return True
        kill_file = f"{self._directory}/{container}/cgroup.kill"
        if self._files.exists(kill_file):
            self._files.write(kill_file, "1")
        else:  # Linux before 5.14 has no cgroup.kill.
            kill_processes(pids)
        return False

    def remove(self, container: str) -> bool:
        directory = f"{self._directory}/{container}"
        was_protected = self._read_protected(directory) > 0
        is_removed = self._files.remove(directory)
        if is_removed and was_protected:
            with contextlib.suppress(OSError):  # The next update corrects the sums.
                self.protect_parents()
        return is_removed

    def containers(self) -> list[str]:
        return self._files.children(self._directory)

    def remove_empty(self) -> None:
        ours = os.path.dirname(self._directory)
        if not (self._files.remove(self._directory) and self._files.remove(ours)):
            return
        base = os.path.dirname(ours)
        if self._files.children(base) == [AGENT_LEAF]:
            # systemd can start the next agent in this cgroup only if it enables no controllers.
            disabled = " ".join(f"-{name}" for name in self.controllers)
            with contextlib.suppress(OSError):
                self._files.write(f"{base}/cgroup.subtree_control", disabled)

    def _vacate(self, base: str) -> None:
        """Move the processes of `base` to a leaf. Only an empty cgroup can enable controllers."""
        if not self._files.exists(f"{base}/cgroup.type"):  # The host's root cgroup is exempt.
            return
        for _ in range(MOVE_PASSES_MAX):
            pids = self._files.read(f"{base}/cgroup.procs").split()
            if not pids:
                return
            self._files.make(f"{base}/{AGENT_LEAF}")
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    self._files.write(f"{base}/{AGENT_LEAF}/cgroup.procs", pid)
        raise OSError(errno.EBUSY, "it has processes that cannot be moved", base)

    def _enable_controllers(self, directory: str) -> None:
        """Enable the missing controllers for the children of a cgroup."""
        path = f"{directory}/cgroup.subtree_control"
        passed = self._files.read(path).split()
        wanted = " ".join(f"+{name}" for name in self.controllers if name not in passed)
        if wanted:
            self._files.write(path, wanted)


def kill_processes(pids: list[int]) -> None:
    """Send SIGKILL to each process that still exists."""
    for pid in pids:
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            continue
