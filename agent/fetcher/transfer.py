"""Copies fetched content with size limits, progress reporting and cancellation."""

import hashlib
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import IO

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.disk_budget import DiskBudget
from agent.fetcher.fair_semaphore import WAIT_POLL_S
from agent.fetcher.resume import Download
from agent.tasks.fetch_progress import Progress
from protocol.errors import QuorateError

CHUNK_BYTES = 1 << 20


class DiskFull(QuorateError):
    """The agent's disk has too little free space for the transfer."""


@dataclass(frozen=True, slots=True)
class Transfer:
    """The limits and state of one launch's fetching. `bytes_max` applies to each file.

    `check_headroom` returns an error if the agent's disk cannot take the given number of bytes, and
    otherwise "". `budget` is the task's own disk limit.
    """

    bytes_max: int
    cancellation: Cancellation = field(default_factory=Cancellation)
    progress: Progress = field(default_factory=Progress)
    check_headroom: Callable[[int], str] = lambda coming_bytes: ""
    budget: DiskBudget = field(default_factory=DiskBudget)
    # Acquires a slot for an extraction.
    unpacking: Callable[[], AbstractContextManager[None]] = nullcontext

    def check(self, coming_bytes: int = 0) -> None:
        """Raise FetchCancelled if cancelled, or DiskFull if `coming_bytes` more do not fit."""
        self.cancellation.check()
        if error_text := self.check_headroom(coming_bytes):
            raise DiskFull(error_text)

    def check_size(self, size_bytes: int) -> None:
        """Raise ValueError if a file of this size exceeds `bytes_max` or the task's budget."""
        if size_bytes > self.bytes_max:
            raise ValueError(f"more than {self.bytes_max} bytes (fetch_bytes_max)")
        self.budget.check(size_bytes)

    def copy(self, source: IO[bytes], out: IO[bytes]) -> str:
        """Copy `source` to `out` and return its SHA-256 digest.

        A source that announces too large a size is refused before it is read.

        Raises: ValueError, OSError, FetchCancelled, DiskFull.
        """
        announced = length_of(source)
        self.check_size(announced)
        self.check(announced)
        self.progress.begin(self.progress.step, announced)
        found = hashlib.sha256()
        written = 0
        for chunk in _chunks(source):
            self.check()
            written += len(chunk)
            self.check_size(written)
            found.update(chunk)
            out.write(chunk)
            self.progress.advance(len(chunk))
        self.cancellation.check()  # A cancelled read can look like a normal EOF.
        # Not for local files: sysfs reports sizes that are too large.
        if written < announced and hasattr(source, "size"):
            raise ValueError(f"ended after {written} of {announced} bytes")
        return found.hexdigest()


class KeyedLock:
    """One lock per key, so that concurrent threads download the same content only once."""

    def __init__(self) -> None:
        self._taken: set[str] = set()
        self._changed = threading.Condition()

    @contextmanager
    def take(self, name: str, transfer: Transfer) -> Iterator[None]:
        """Hold the lock of `name` within the context.

        Raises: FetchCancelled.
        """
        with self._changed:
            while name in self._taken:
                self._changed.wait(WAIT_POLL_S)
                transfer.cancellation.check()
            self._taken.add(name)
        try:
            yield
        finally:
            with self._changed:
                self._taken.remove(name)
                self._changed.notify_all()


def check_digest(found: str, wanted: str) -> None:
    """Raise ValueError if an expected digest is given and does not match."""
    if wanted and found != wanted:
        raise ValueError(f"checksum mismatch: the content is sha256:{found}, not sha256:{wanted}")


def length_of(source: IO[bytes]) -> int:
    """Return the size of a local file or the announced size of a remote one, or 0 if unknown."""
    size: int | None = getattr(source, "size", None)  # Downloads and fsspec files have a `size`.
    return os.fstat(source.fileno()).st_size if size is None else size


def text_of(error: Exception) -> str:
    """Return an error's message without the errno prefix."""
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error)


def _chunks(source: IO[bytes]) -> Iterator[bytes]:
    """Yield data as it arrives, so that a slow server does not delay the cancellation checks."""
    read = source.read1 if isinstance(source, Download) else source.read
    while chunk := read(CHUNK_BYTES):
        yield chunk
