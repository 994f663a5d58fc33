"""What a tree of control groups does for a container, whatever version the kernel speaks."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, Protocol

from agent.cgroups.files import Files

if TYPE_CHECKING:
    from agent.cgroups.stats import Meter

PERIOD_US = 100_000
QUOTA_US_MIN = 1_000  # the kernel refuses smaller quotas
DISK_WEIGHTS = ("io.weight", "io.bfq.weight", "blkio.bfq.weight", "blkio.weight")  # by scheduler
MIB = 1 << 20
MEMORY_BYTES_MIN = 32 * MIB  # below this the loader of a plain program is killed before main


class Wishes(NamedTuple):
    """What few containers are limited in, or given; empty or 0: as everybody."""

    cpus: str = ""  # that it runs on, such as 0,2-3
    io_weight: int = 0  # 1 to 1000; 100 is usual
    read_bytes_max: int = 0  # a second, of the disk
    write_bytes_max: int = 0
    disk: str = ""  # as 254:0
    devices: tuple[tuple[int, int, int], ...] = ()  # beside the usual, as in `cgroups.devices`
    huge_bytes: int = 0  # of memory in huge pages, which others do not get


def find_weights(files: Files, directory: str) -> list[str]:
    """Return the files that say a group's part of its disks, one for each scheduler of disks."""
    paths = (f"{directory}/{name}" for name in DISK_WEIGHTS)
    return [path for path in paths if files.exists(path)]


def explain_disk(files: Files, directory: str, wishes: Wishes) -> str:
    """Return why what is wished of the disk cannot be had; empty when it can.

    `directory`: a group that knows of disks; empty: there is none.
    """
    if not (wishes.io_weight or wishes.read_bytes_max or wishes.write_bytes_max):
        return ""
    if not directory:
        return "tasks have neither weight nor greatest speed on disks: no io cgroup is mounted"
    if wishes.io_weight and not find_weights(files, directory):
        return "tasks have no weight on disks (--io-weight): the kernel has neither BFQ nor io.cost"
    return ""


class Limits(NamedTuple):
    """What is set aside for a container, and the most that it may use.

    0 pids: no limit; 0 of another limit: no more than is set aside.
    """

    cpus_milli: int
    memory_bytes: int
    pids_max: int
    cpus_limit_milli: int = 0
    memory_limit_bytes: int = 0
    is_revocable: bool = False  # others go first, whatever it asked for
    wishes: Wishes = Wishes()

    @property
    def weight_milli(self) -> int:
        """Its part of cpu time while there is too little; 0: as little as can be."""
        return 0 if self.is_revocable else self.cpus_milli

    @property
    def quota_us(self) -> int:
        """CPU time per period of 100 ms."""
        cpus_milli = max(self.cpus_milli, self.cpus_limit_milli)
        return max(cpus_milli * PERIOD_US // 1000, QUOTA_US_MIN)

    @property
    def enforced_memory_bytes(self) -> int:
        return max(self.memory_bytes, self.memory_limit_bytes, MEMORY_BYTES_MIN)

    @property
    def kept_memory_bytes(self) -> int:
        """What the kernel leaves it when the machine is short; 0: nothing in particular."""
        if self.is_revocable or not self.memory_limit_bytes:
            return 0
        return max(self.memory_bytes, MEMORY_BYTES_MIN)


def describe_excess(used_bytes: int, limit_bytes: int) -> str:
    """Return why a container cannot have so little memory."""
    used, limit = (f"{-(-each // MIB)} MiB" for each in (used_bytes, limit_bytes))
    return f"it uses {used} of memory, more than {limit}"


class Counters(NamedTuple):
    """What a container has used and uses; 0 where the kernel does not say."""

    cpu_ns: int = 0
    throttled_ns: int = 0
    periods: int = 0
    throttled_periods: int = 0
    memory_bytes: int = 0
    memory_peak_bytes: int = 0
    pids: int = 0
    oom_kills: int = 0


class Controller(Protocol):
    """One kind of resource in one group directory."""

    name: str

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        """Write the limits that are this controller's. Raises OSError where one cannot hold."""

    def count(self, files: Files, directory: str) -> dict[str, int]:
        """Return the fields of Counters that are this controller's."""


class Hierarchy(Protocol):
    """The groups of all containers of one agent."""

    name: str  # such as "cgroups-v1:cpu,memory,pids"
    home: str  # directory of all groups, or one of them where there are several
    port_groups: str  # directory of groups that say which ports are bound; empty: any are

    def describe(self) -> dict[str, object]:
        """Return what `restore_hierarchy` makes the same hierarchy of, in another process."""

    def prepare(self, *, holds_devices: bool = True) -> None:
        """Make the groups above the containers, which have the usual devices, or any.

        Raises OSError when that is not allowed here.
        """

    def explain_disk(self, wishes: Wishes) -> str:
        """Return why what is wished of the disk cannot be had; empty when it can."""

    def protects_memory(self) -> bool:
        """Return whether the kernel reclaims memory above a task's request before other memory."""

    def create(self, container: str, limits: Limits) -> None:
        """Make the container's groups, with what is to hold before anybody enters.

        Raises OSError.
        """

    def limit(self, container: str, limits: Limits) -> None:
        """Write all other limits, perhaps with a process inside. Raises OSError."""

    def resize(self, container: str, limits: Limits) -> str:
        """Change cpu and memory of a container with processes in it.

        Returns why it cannot be, and then has changed nothing; empty when it is done. Raises
        OSError.
        """

    def entrances(self, container: str) -> list[str]:
        """Return the files to which a process writes `0` to enter the container.

        The last is that of the group which bounds processor time, where there is one.
        """

    def counting(self, container: str) -> str:
        """Return the entrance of the group that limits processes; empty: it limits all, too."""

    def birthplace(self, container: str) -> str:
        """Return the group in which the container's first process must be born; empty: in none.

        Entering a group of version 2 later waits for all processors, which takes milliseconds.
        """

    def count(self, container: str) -> Counters:
        """Read what the container uses."""

    def accounts(self, container: str) -> tuple[str, str, str]:
        """Return the files that say what a container has used when it ends.

        Its processor time, the most memory, and how often it was out of memory; empty: none does.
        """

    def meter(self, container: str) -> Meter:
        """Return what reads its counters often. Raises OSError when too many files are open."""

    def processes(self, container: str) -> list[int]:
        """Return the pids inside, as this process sees them."""

    def kill(self, container: str) -> bool:
        """Send SIGKILL to every process inside; True when there was none."""

    def remove(self, container: str) -> bool:
        """Remove the container's groups; False while somebody is still inside."""

    def containers(self) -> list[str]:
        """Return the names of all containers that have a group."""

    def remove_empty(self) -> None:
        """Remove the groups that `prepare` made, as far as no container is left."""
