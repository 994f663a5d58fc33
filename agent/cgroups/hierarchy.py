"""The interface that cgroup v1 and v2 both implement, and its limit and counter types."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, Protocol

from agent.cgroups.files import Files

if TYPE_CHECKING:
    from agent.cgroups.stats import Meter

# The v2 cgroup next to the containers' tree to which the processes of a delegated cgroup move.
AGENT_LEAF = "quorate-agent"
PERIOD_US = 100_000
QUOTA_US_MIN = 1_000  # The kernel rejects smaller quotas.
# One file for each I/O scheduler.
DISK_WEIGHTS = ("io.weight", "io.bfq.weight", "blkio.bfq.weight", "blkio.weight")
MIB = 1 << 20
MEMORY_BYTES_MIN = 32 * MIB  # With less, even a simple program is OOM-killed before main.


class ExtraLimits(NamedTuple):
    """Optional limits and grants of a container. An empty or zero field means the default."""

    cpus: str = ""  # CPUs to pin to, such as "0,2-3".
    io_weight: int = 0  # 1 to 1000. The kernel's default is 100.
    read_bytes_max: int = 0  # Disk bandwidth in bytes per second.
    write_bytes_max: int = 0
    disk: str = ""  # The disk's major:minor, such as "254:0".
    devices: tuple[tuple[int, int, int], ...] = ()  # Additional devices: type, major, minor.
    huge_bytes: int = 0  # Huge page memory.


def find_weights(files: Files, directory: str) -> list[str]:
    """Return the I/O weight files that exist in a cgroup, one for each I/O scheduler."""
    paths = (f"{directory}/{name}" for name in DISK_WEIGHTS)
    return [path for path in paths if files.exists(path)]


def explain_disk(files: Files, directory: str, extras: ExtraLimits) -> str:
    """Return the reason why the requested I/O limits are unsupported, or "" if they work.

    `directory` is a cgroup with the I/O controller, or "" if there is none.
    """
    if not (extras.io_weight or extras.read_bytes_max or extras.write_bytes_max):
        return ""
    if not directory:
        return "I/O weights and bandwidth limits are unavailable: no io cgroup is mounted"
    if extras.io_weight and not find_weights(files, directory):
        return "I/O weights (--io-weight) are unavailable: the kernel has neither BFQ nor io.cost"
    return ""


class Limits(NamedTuple):
    """A container's allocation and its limits.

    A `pids_max` of 0 means no limit. A CPU or memory limit of 0 means that the allocation is the
    limit.
    """

    cpus_milli: int
    memory_bytes: int
    pids_max: int
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False  # Gets the lowest CPU weight and no memory protection.
    extras: ExtraLimits = ExtraLimits()

    @property
    def weight_milli(self) -> int:
        """The CPU weight under contention, in millicores. 0 means the minimum weight."""
        return 0 if self.is_revocable else self.cpus_milli

    @property
    def quota_us(self) -> int:
        """The CPU time allowed in each 100 ms period."""
        cpus_milli = max(self.cpus_milli, self.cpus_limit_milli)
        return max(cpus_milli * PERIOD_US // 1000, QUOTA_US_MIN)

    @property
    def enforced_memory_bytes(self) -> int:
        return max(self.memory_bytes, self.memory_limit_bytes, MEMORY_BYTES_MIN)

    @property
    def protected_memory_bytes(self) -> int:
        """The memory that is protected from reclaim under pressure, or 0 for none."""
        if self.is_revocable or not self.memory_limit_bytes:
            return 0
        return max(self.memory_bytes, MEMORY_BYTES_MIN)


def describe_excess(used_bytes: int, limit_bytes: int) -> str:
    """Return the error message for a memory limit below the current usage."""
    used, limit = (f"{-(-each // MIB)} MiB" for each in (used_bytes, limit_bytes))
    return f"the task uses {used} of memory, more than {limit}"


class Counters(NamedTuple):
    """A container's usage counters. A counter that the kernel does not provide is 0."""

    cpu_ns: int = 0
    throttled_ns: int = 0
    periods: int = 0
    throttled_periods: int = 0
    memory_bytes: int = 0
    memory_peak_bytes: int = 0
    pids: int = 0
    oom_kills: int = 0


class Controller(Protocol):
    """One cgroup v1 controller."""

    name: str

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        """Write this controller's limits.

        Raises: OSError if a limit cannot be set.
        """

    def count(self, files: Files, directory: str) -> dict[str, int]:
        """Return the fields of `Counters` that this controller provides."""


class Hierarchy(Protocol):
    """The cgroups of all containers of one agent."""

    name: str  # Such as "cgroups-v1:cpu,memory,pids".
    home: str  # The parent of the containers' cgroups. With v1 it is one of several parents.
    port_groups: str  # The parent of the cgroups that restrict ports, or "" if unsupported.

    def describe(self) -> dict[str, object]:
        """Return the data from which `restore_hierarchy` rebuilds this in another process."""

    def parents(self) -> list[str]:
        """Return the parent of the containers' cgroups in each hierarchy."""

    def prepare(self, *, holds_devices: bool = True) -> None:
        """Create the parent cgroups. `holds_devices` restricts them to the default devices.

        Raises: OSError if the agent lacks permission.
        """

    def explain_disk(self, extras: ExtraLimits) -> str:
        """Return the reason why the requested I/O limits are unsupported, or "" if they work."""

    def protects_memory(self) -> bool:
        """Return whether the kernel reclaims memory above a task's request before other memory."""

    def create(self, container: str, limits: Limits) -> None:
        """Create the container's cgroups, with the settings that must precede any process.

        Raises: OSError.
        """

    def limit(self, container: str, limits: Limits) -> None:
        """Write all remaining limits. A process may already be in the cgroup.

        Raises: OSError.
        """

    def resize(self, container: str, limits: Limits) -> str:
        """Change the CPU and memory limits of a running container.

        Return "" on success. Otherwise return the reason, and leave the limits unchanged.

        Raises: OSError.
        """

    def join_files(self, container: str) -> list[str]:
        """Return the files to which a process writes `0` to join the container's cgroups.

        The file of the CPU controller, if there is one, comes last.
        """

    def pids_join_file(self, container: str) -> str:
        """Return the file for joining the pids cgroup, or "" if it is not a separate cgroup."""

    def clone_target(self, container: str) -> str:
        """Return the cgroup to use with CLONE_INTO_CGROUP for the first process, or "" if none.

        Moving into a v2 cgroup later waits for an RCU grace period, which takes milliseconds.
        """

    def count(self, container: str) -> Counters:
        """Read the container's usage counters."""

    def final_usage_files(self, container: str) -> tuple[str, str, str]:
        """Return the files with a container's final CPU time, peak memory and OOM kill count.

        A path is "" if its controller is not available.
        """

    def meter(self, container: str) -> Meter:
        """Open the container's counters for repeated reads.

        Raises: OSError if too many files are open.
        """

    def processes(self, container: str) -> list[int]:
        """Return the container's pids, as seen in this process's pid namespace."""

    def kill(self, container: str) -> bool:
        """Send SIGKILL to every process in the container. Return True if it was already empty."""

    def remove(self, container: str) -> bool:
        """Remove the container's cgroups. Return False if one is still populated."""

    def containers(self) -> list[str]:
        """Return the names of all containers that have a cgroup."""

    def remove_empty(self) -> None:
        """Remove the parent cgroups that `prepare` created, if they are empty."""
