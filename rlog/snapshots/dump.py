"""The interface for serializing a state into snapshot chunks, and its in-process version."""

import zlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from rlog.storage.rows import CHUNK_BYTES


@dataclass(frozen=True, slots=True)
class DumpMetadata:
    """The size and checksums of a serialized state."""

    size: int
    crc: int
    checksums: tuple[int, ...]  # One per chunk, in order.


class Dump(Protocol):
    """One state that is being serialized, possibly by another process."""

    @property
    def metadata(self) -> DumpMetadata | None:
        """The size and checksums, or None until they are known."""

    @property
    def failure(self) -> str:
        """The reason why the dump failed, or an empty string."""

    @property
    def is_ready(self) -> bool:
        """Whether `take` would return a chunk."""

    def take(self, limit: int) -> list[bytes]:
        """Return the next chunks that are available, at most `limit`."""

    def close(self) -> None:
        """Discard the remaining chunks. This is safe to call on a finished dump."""


class Dumper(Protocol):
    """Starts dumps."""

    def begin(
        self, dump: Callable[[], bytes], expected_bytes: int, wake: Callable[[], None]
    ) -> Dump:
        """Serialize the current state with `dump`. Call `wake` whenever there is progress."""


class InlineDumper:
    """Serializes in this process, for small states and for simulations."""

    def begin(
        self, dump: Callable[[], bytes], expected_bytes: int, wake: Callable[[], None]
    ) -> Dump:
        """Serialize the whole state before returning."""
        return InMemoryDump(dump())


class InMemoryDump:
    """A dump whose content is completely in memory."""

    def __init__(self, content: bytes) -> None:
        self.failure = ""
        self.metadata = metadata_of(content)
        self._content = content
        self._taken = 0

    @property
    def is_ready(self) -> bool:
        """Whether any chunk is left."""
        return self._taken < self.metadata.size

    def take(self, limit: int) -> list[bytes]:
        """Return the next chunks, at most `limit`."""
        begin, self._taken = self._taken, min(self._taken + limit * CHUNK_BYTES, self.metadata.size)
        return [
            self._content[offset : min(offset + CHUNK_BYTES, self._taken)]
            for offset in range(begin, self._taken, CHUNK_BYTES)
        ]

    def close(self) -> None:
        """Release the content."""
        self._content, self._taken = b"", self.metadata.size


def metadata_of(content: bytes) -> DumpMetadata:
    """Return the size and checksums of a serialized state."""
    view = memoryview(content)
    offsets = range(0, len(content), CHUNK_BYTES)
    checksums = tuple(zlib.crc32(view[offset : offset + CHUNK_BYTES]) for offset in offsets)
    return DumpMetadata(len(content), zlib.crc32(content), checksums)
