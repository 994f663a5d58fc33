"""Checks fetched files against the task's disk limit before they are written."""

from dataclasses import dataclass
from typing import Protocol

from agent.disk.usage import FILE_BYTES, format_bytes
from protocol.resources import format_amount


@dataclass(slots=True)
class DiskBudget:
    """The disk limit of one launch (0 for none) and the bytes used, rounded up to whole blocks."""

    disk_bytes: int = 0
    taken_bytes: int = 0

    def check(self, size_bytes: int) -> None:
        """Raise ValueError unless another file of this size fits."""
        if self.disk_bytes and self.taken_bytes + _in_blocks(size_bytes) > self.disk_bytes:
            beside = f" in addition to {format_bytes(self.taken_bytes)}" if self.taken_bytes else ""
            limit = format_amount("disk", self.disk_bytes)
            raise ValueError(f"{format_bytes(size_bytes)}{beside}, but the task has disk:{limit}")

    def take(self, size_bytes: int) -> None:
        """Charge a file to the budget.

        Raises: ValueError if it does not fit.
        """
        self.check(size_bytes)
        self.taken_bytes += _in_blocks(size_bytes)


def _in_blocks(size_bytes: int) -> int:
    return -(-size_bytes // FILE_BYTES) * FILE_BYTES


class Bounds(Protocol):
    """The limits for extracting an archive."""

    @property
    def bytes_max(self) -> int: ...

    @property
    def budget(self) -> DiskBudget: ...

    def check(self) -> None:
        """Raise an exception to abort the extraction. It is called frequently."""


@dataclass(frozen=True, slots=True)
class FixedBounds:
    """Limits that stay constant during the extraction."""

    bytes_max: int
    budget: DiskBudget

    def check(self) -> None:
        """Do nothing. The agent cancels an extraction by killing the worker process."""
