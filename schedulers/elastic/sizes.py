"""Amounts of CPU and memory, as the managed systems count them."""

from protocol.resources import Resources
from schedulers.sdk import Record

MIB = 1 << 20


class Size(Record, frozen=True):
    """CPUs and memory. Subtraction stops at zero in each dimension."""

    cpus: float = 0
    mem_mib: int = 0

    def __add__(self, other: "Size") -> "Size":
        return Size(round(self.cpus + other.cpus, 3), self.mem_mib + other.mem_mib)

    def __sub__(self, other: "Size") -> "Size":
        cpus = round(self.cpus - other.cpus, 3)
        return Size(max(0, cpus), max(0, self.mem_mib - other.mem_mib))

    def __mul__(self, count: int) -> "Size":
        return Size(round(self.cpus * count, 3), self.mem_mib * count)

    def __or__(self, other: "Size") -> "Size":
        """Return the larger amount of each dimension."""
        return Size(max(self.cpus, other.cpus), max(self.mem_mib, other.mem_mib))

    def __and__(self, other: "Size") -> "Size":
        """Return the smaller amount of each dimension."""
        return Size(min(self.cpus, other.cpus), min(self.mem_mib, other.mem_mib))

    def __bool__(self) -> bool:
        return bool(self.cpus or self.mem_mib)

    def __str__(self) -> str:
        return f"cpus:{self.cpus:g};mem:{self.mem_mib}MiB"

    def contains(self, other: "Size") -> bool:
        """Return whether `other` fits into this size."""
        return self.cpus >= other.cpus and self.mem_mib >= other.mem_mib

    @property
    def resources(self) -> Resources:
        """The same amounts as the resources of a task."""
        amounts = {"cpus": round(self.cpus * 1000), "mem": self.mem_mib * MIB}
        return Resources({name: amount for name, amount in amounts.items() if amount})

    @classmethod
    def of(cls, resources: Resources) -> "Size":
        """Return the CPUs and the whole mebibytes of memory among these resources."""
        return cls(resources.scalars.get("cpus", 0) / 1000, resources.scalars.get("mem", 0) // MIB)
