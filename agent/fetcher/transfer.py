"""Transfer: content on its way here, within limits, watched by whoever waits for it."""

import hashlib
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from http.client import BadStatusLine
from typing import IO

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.disk_budget import Allowance
from agent.fetcher.fair_semaphore import TURN_S
from agent.fetcher.resume import Download
from agent.tasks.fetch_progress import Progress
from protocol.errors import QuorateError

CHUNK_BYTES = 1 << 20
SHOWN_CHARS_MAX = 40  # of what somebody else speaks


class NoRoom(QuorateError):
    """Nothing more may be brought to this disk now."""


@dataclass(frozen=True, slots=True)
class Transfer:
    """Of one launch; `bytes_max` holds for each thing that is brought.

    `explain_lack` says why so many more bytes may not come to the disk, and nothing while there is
    room; `allowance` is what the task may have there.
    """

    bytes_max: int
    cancellation: Cancellation = field(default_factory=Cancellation)
    progress: Progress = field(default_factory=Progress)
    explain_lack: Callable[[int], str] = lambda coming_bytes: ""
    allowance: Allowance = field(default_factory=Allowance)
    unpacking: Callable[[], AbstractContextManager[None]] = nullcontext  # held by who unpacks

    def check(self, coming_bytes: int = 0) -> None:
        """Raises: Unwanted, NoRoom."""
        self.cancellation.check()
        if lack := self.explain_lack(coming_bytes):
            raise NoRoom(lack)

    def check_size(self, size_bytes: int) -> None:
        """Raises: ValueError for what is too big, or has become so."""
        if size_bytes > self.bytes_max:
            raise ValueError(f"more than {self.bytes_max} bytes (fetch_bytes_max)")
        self.allowance.check(size_bytes)

    def pour(self, source: IO[bytes], out: IO[bytes]) -> str:
        """Copy all there is; return its sha256.

        What says how much it is, is refused before any of it is read.
        Raises: ValueError, OSError, Unwanted, NoRoom.
        """
        promised = length_of(source)
        self.check_size(promised)
        self.check(promised)
        self.progress.begin(self.progress.what, promised)
        found = hashlib.sha256()
        written = 0
        for chunk in _chunks(source):
            self.check()
            written += len(chunk)
            self.check_size(written)
            found.update(chunk)
            out.write(chunk)
            self.progress.advance(len(chunk))
        self.cancellation.check()  # what is ended from outside may look whole
        if written < promised and hasattr(source, "size"):  # files of the kernel claim too much
            raise ValueError(f"ended after {written} of {promised} bytes")
        return found.hexdigest()


class Turns:
    """Lets many threads that want the same have it brought once."""

    def __init__(self) -> None:
        self._taken: set[str] = set()
        self._changed = threading.Condition()

    @contextmanager
    def take(self, name: str, transfer: Transfer) -> Iterator[None]:
        """Hold a name for us. Raises: Unwanted."""
        with self._changed:
            while name in self._taken:
                self._changed.wait(TURN_S)
                transfer.cancellation.check()
            self._taken.add(name)
        try:
            yield
        finally:
            with self._changed:
                self._taken.remove(name)
                self._changed.notify_all()


def check_digest(found: str, wanted: str) -> None:
    """Raises: ValueError when something else was wanted."""
    if wanted and found != wanted:
        raise ValueError(f"its content is sha256:{found}, not sha256:{wanted}")


def length_of(source: IO[bytes]) -> int:
    """How much there is of a file here, or the other side says there is; 0 when it does not."""
    size: int | None = getattr(source, "size", None)  # of downloads, and of fsspec's files
    return os.fstat(source.fileno()).st_size if size is None else size


def text_of(error: Exception) -> str:
    """What went wrong, without the numbers of the system."""
    if type(error) is BadStatusLine:
        return f"its server does not speak HTTP, but begins with {str(error)[:SHOWN_CHARS_MAX]!r}"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error)


def _chunks(source: IO[bytes]) -> Iterator[bytes]:
    """Yield what there is as it comes: a server that drips must not hold us until it stops."""
    read = source.read1 if isinstance(source, Download) else source.read
    while chunk := read(CHUNK_BYTES):
        yield chunk
