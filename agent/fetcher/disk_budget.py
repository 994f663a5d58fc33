"""Allowance: what a task may bring to its own disk, refused before the disk is full."""

from dataclasses import dataclass
from typing import Protocol

from agent.disk.usage import FILE_BYTES, format_bytes
from protocol.resources import format_amount


@dataclass(slots=True)
class Allowance:
    """Of a launch whose `disk` is so big; 0: it may have anything. Files count by whole blocks."""

    disk_bytes: int = 0
    taken_bytes: int = 0

    def check(self, size_bytes: int) -> None:
        """Raises: ValueError unless another file of this size fits."""
        if self.disk_bytes and self.taken_bytes + _in_blocks(size_bytes) > self.disk_bytes:
            beside = f" beside {format_bytes(self.taken_bytes)}" if self.taken_bytes else ""
            limit = format_amount("disk", self.disk_bytes)
            raise ValueError(f"{format_bytes(size_bytes)}{beside}, but the task has disk:{limit}")

    def take(self, size_bytes: int) -> None:
        """Count a file that is there now, or will be at once. Raises: ValueError."""
        self.check(size_bytes)
        self.taken_bytes += _in_blocks(size_bytes)


def _in_blocks(size_bytes: int) -> int:
    return -(-size_bytes // FILE_BYTES) * FILE_BYTES


class Bounds(Protocol):
    """Within which an archive is unpacked."""

    @property
    def bytes_max(self) -> int: ...

    @property
    def allowance(self) -> Allowance: ...

    def check(self) -> None:
        """Called again and again; raises what ends it."""


@dataclass(frozen=True, slots=True)
class FixedBounds:
    """Those that nobody changes meanwhile."""

    bytes_max: int
    allowance: Allowance

    def check(self) -> None:
        """Nothing: who does not want it any more ends this process."""
