"""The cgroup v1 controllers: the limits that each one writes and the counters that it reads."""

import errno

from agent.cgroups.files import Files, parse_keyed, parse_number
from agent.cgroups.hierarchy import Controller, Limits, describe_excess, find_weights

DEFAULT_DEVICES = (  # null, zero, full, random, urandom, tty, ptmx and pseudo-terminals
    *("c 1:3", "c 1:5", "c 1:7", "c 1:8", "c 1:9", "c 5:0", "c 5:2", "c 136:*"),
)
SHARES_MIN, SHARES_MAX = 2, 262_144
SHARES_PER_CPU = 1024


class Cpu:
    """Guarantees CPU time through shares and caps it through the CFS quota."""

    name = "cpu"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        shares = limits.weight_milli * SHARES_PER_CPU // 1000
        files.write(f"{directory}/cpu.shares", str(min(max(shares, SHARES_MIN), SHARES_MAX)))
        try:
            files.write(f"{directory}/cpu.cfs_quota_us", str(limits.quota_us))
        except OSError as error:
            if (
                error.errno != errno.EINVAL
            ):  # EINVAL means that the parent cgroup has a smaller quota, which then applies.
                raise

    def count(self, files: Files, directory: str) -> dict[str, int]:
        stat = parse_keyed(files.read(f"{directory}/cpu.stat"))
        return {
            "periods": stat.get("nr_periods", 0),
            "throttled_periods": stat.get("nr_throttled", 0),
            "throttled_ns": stat.get("throttled_time", 0),
        }


class CpuAccount:
    """Accounts for CPU time."""

    name = "cpuacct"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        """Do nothing. This controller has no limits."""

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {"cpu_ns": parse_number(files.read(f"{directory}/cpuacct.usage"))}


class Memory:
    """A hard memory limit. It includes swap if the kernel accounts for swap."""

    name = "memory"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        value = str(limits.enforced_memory_bytes)
        files.write(f"{directory}/memory.limit_in_bytes", value)
        # Written second, because it must not be below the memory limit.
        swap = f"{directory}/memory.memsw.limit_in_bytes"
        if files.exists(swap):
            files.write(swap, value)
        self._protect_memory(files, directory, limits)

    def _protect_memory(self, files: Files, directory: str, limits: Limits) -> None:
        """Set the soft limit. Under memory pressure, usage above it is reclaimed first."""
        kept = limits.protected_memory_bytes
        if kept or limits.is_revocable:
            files.write(f"{directory}/memory.soft_limit_in_bytes", str(kept))

    def count(self, files: Files, directory: str) -> dict[str, int]:
        peak = files.read(f"{directory}/memory.max_usage_in_bytes")
        control = parse_keyed(files.read(f"{directory}/memory.oom_control"))
        return {
            "memory_bytes": parse_number(files.read(f"{directory}/memory.usage_in_bytes")),
            "memory_peak_bytes": parse_number(peak),
            "oom_kills": control.get("oom_kill", 0),
        }

    def resize(self, files: Files, directory: str, limits: Limits) -> str:
        """Change the limit of a populated cgroup. The kernel refuses if it cannot reclaim enough.

        Return the reason for a refusal, or "" on success.

        Raises: OSError for any other failure.
        """
        value = limits.enforced_memory_bytes
        memory = f"{directory}/memory.limit_in_bytes"
        swap = f"{directory}/memory.memsw.limit_in_bytes"
        before = parse_number(files.read(memory))
        paths = [memory, swap] if files.exists(swap) else [memory]
        if value > before:
            paths.reverse()  # The memsw limit must never be below the memory limit.
        for number, path in enumerate(paths):
            try:
                files.write(path, str(value))
            except OSError as error:
                for done in reversed(paths[:number]):
                    files.write(done, str(before))
                if error.errno != errno.EBUSY:
                    raise
                used = parse_number(files.read(f"{directory}/memory.usage_in_bytes"))
                return describe_excess(used, value)
        self._protect_memory(files, directory, limits)
        return ""


class Pids:
    """Limits the number of processes and threads."""

    name = "pids"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        files.write(f"{directory}/pids.max", str(limits.pids_max) if limits.pids_max else "max")

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {"pids": parse_number(files.read(f"{directory}/pids.current"))}


class Freezer:
    """Freezes a container so that its processes cannot fork while they are killed."""

    name = "freezer"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        """Do nothing. This controller has no limits."""

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {}

    @staticmethod
    def write_state(files: Files, directory: str, state: str) -> None:
        try:
            files.write(f"{directory}/freezer.state", state)
        except OSError:  # Killing works without freezing, but may take more rounds.
            return


class Devices:
    """Restricts the devices that can be opened, regardless of which device nodes exist.

    A cgroup cannot allow a device that its parent denies, so a container with additional devices
    gets no cgroup in this hierarchy.
    """

    name = "devices"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        """Do nothing. Each cgroup inherits the allowlist that `restrict` set on its parent."""

    @staticmethod
    def restrict(files: Files, directory: str) -> None:
        """Limit a cgroup and its future children to the default devices, unless it has children."""
        if not files.read(f"{directory}/devices.list").startswith("a"):  # Already restricted.
            return
        try:
            files.write(f"{directory}/devices.deny", "a")
        except OSError as error:
            # This is only defense in depth: containers cannot reach other device nodes.
            if error.errno in (errno.EINVAL, errno.EPERM):  # EPERM: CAP_SYS_ADMIN is missing.
                return
            raise
        for device in DEFAULT_DEVICES:
            files.write(f"{directory}/devices.allow", f"{device} rwm")

    @staticmethod
    def release(files: Files, directory: str) -> None:
        """Allow all devices again, for a backend that sets its own allowlists.

        Raises: OSError.
        """
        if files.read(f"{directory}/devices.list").startswith("a"):
            return
        try:
            files.write(f"{directory}/devices.allow", "a")
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            text = "another backend's tasks still use the device allowlist; drain the agent first"
            raise OSError(errno.EBUSY, text) from None

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {}


class Disk:
    """Sets a container's I/O weight and its read and write bandwidth limits."""

    name = "blkio"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        extras = limits.extras
        if extras.io_weight:
            for path in find_weights(files, directory):
                files.write(path, str(extras.io_weight))
        for way, amount in (("read", extras.read_bytes_max), ("write", extras.write_bytes_max)):
            if amount:
                path = f"{directory}/blkio.throttle.{way}_bps_device"
                files.write(path, f"{extras.disk} {amount}")

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {}


class Cpuset:
    """Pins a container to CPUs. Only pinned containers have a cgroup in this hierarchy."""

    name = "cpuset"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        if limits.extras.cpus:
            self.inherit(files, directory)
            files.write(f"{directory}/cpuset.cpus", limits.extras.cpus)

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {}

    @staticmethod
    def inherit(files: Files, directory: str) -> None:
        """Copy the parent's CPUs and memory nodes. A new cpuset is empty and cannot be joined."""
        for name in ("cpuset.cpus", "cpuset.mems"):
            if not files.read(f"{directory}/{name}").strip():
                above = files.read(f"{directory.rpartition('/')[0]}/{name}").strip()
                files.write(f"{directory}/{name}", above)


class HugePages:
    """Limits huge page memory to the container's allocation, which is 0 by default."""

    name = "hugetlb"

    def limit(self, files: Files, directory: str, limits: Limits) -> None:
        for name in files.names(directory):
            if name.startswith("hugetlb.") and name.endswith("B.limit_in_bytes"):
                files.write(f"{directory}/{name}", str(limits.extras.huge_bytes))

    def count(self, files: Files, directory: str) -> dict[str, int]:
        return {}


CONTROLLERS: dict[str, Controller] = {
    controller.name: controller
    for controller in (
        *(
            Cpu(),
            CpuAccount(),
            Memory(),
            Pids(),
            Freezer(),
            Devices(),
            Disk(),
            Cpuset(),
            HugePages(),
        ),
    )
}
LIMITING = ("cpu", "memory", "pids")
NAMED = (*LIMITING, "blkio", "cpuset", "devices", "hugetlb")
