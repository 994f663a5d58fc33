"""Cache: what was fetched from far away, kept for the next task that wants it.

<work_dir>/cache/
  blobs/<sha256>      content; its name says what must be in it, and everyone who reads it checks
  pages/<sha256>      of a URI: which content it had, and by what the server recognises it
  incoming/           content on its way; removed at the next start

Nothing here is needed: while no agent runs, all of it may be deleted.
"""

import contextlib
import hashlib
import os
import threading
from pathlib import Path
from typing import IO, NamedTuple, NoReturn

import msgspec

from agent.disk.walk import remove_tree
from agent.fetcher.transfer import CHUNK_BYTES, Transfer, Turns, length_of
from protocol.errors import QuorateError

PAGES_MAX = 10_000


class Damaged(QuorateError):
    """Content in the cache is not what its name says; it has been removed."""


class Page(msgspec.Struct, frozen=True):
    """What a URI had when it was fetched last; tag and date are the server's, for asking again."""

    digest: str
    tag: str = ""
    date: str = ""


class Kept(NamedTuple):
    """What a URI had, open: it can be read however soon it is removed. Who has it closes it."""

    page: Page
    content: IO[bytes]


class Cache:
    """Holds at most `bytes_max` of content, least recently used first out; for many threads."""

    def __init__(self, directory: Path, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self._blobs = directory / "blobs"
        self._pages = directory / "pages"
        self._incoming = directory / "incoming"
        self.turns = Turns()
        self._evicting = threading.Lock()

    def open(self) -> None:
        """Make the directories, and remove what was on its way when the agent ended."""
        remove_tree(self._incoming)
        for directory in (self._blobs, self._pages, self._incoming):
            os.makedirs(directory, 0o700, exist_ok=True)

    def find(self, uri: str) -> Kept | None:
        """What a URI had when it was fetched last, if that is still here."""
        try:
            page = msgspec.json.decode((self._pages / _name(uri)).read_bytes(), type=Page)
            content = (self._blobs / page.digest).open("rb")
        except (OSError, msgspec.DecodeError):
            return None
        os.utime(content.fileno())  # used just now
        return Kept(page, content)

    def receive(self) -> IO[bytes]:
        """A new file for content on its way; `keep` or `drop` it."""
        name = f"{threading.get_ident()}.{os.urandom(4).hex()}"
        return (self._incoming / name).open("x+b")

    def keep(self, uri: str, received: IO[bytes], page: Page) -> None:
        """Take in content whose digest has been found to be `page.digest`; it stays open."""
        received.flush()
        os.rename(received.name, self._blobs / page.digest)
        self._note(uri, page)
        self.shrink(self.bytes_max)

    def drop(self, received: IO[bytes]) -> None:
        """Close what was received, and forget it unless it is kept."""
        received.close()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(received.name)

    def copy(self, kept: Kept, out: IO[bytes], transfer: Transfer) -> None:
        """Write all of what is kept to a file, and see that it is what it should be.

        Raises: Damaged, ValueError, OSError, Unwanted, NoRoom.
        """
        size_bytes = length_of(kept.content)
        transfer.check_size(size_bytes)
        transfer.check(size_bytes)
        transfer.progress.begin(transfer.progress.what, size_bytes)
        found = hashlib.sha256()
        kept.content.seek(0)
        while chunk := self._read(kept):
            transfer.check()
            found.update(chunk)
            out.write(chunk)
            transfer.progress.advance(len(chunk))
        if found.hexdigest() != kept.page.digest:
            self._remove_damaged(kept.page.digest)

    def _read(self, kept: Kept) -> bytes:
        try:
            return kept.content.read(CHUNK_BYTES)
        except OSError:  # the disk has lost it
            self._remove_damaged(kept.page.digest)

    def _remove_damaged(self, digest: str) -> NoReturn:
        (self._blobs / digest).unlink(missing_ok=True)
        raise Damaged(f"the cached content {digest} was damaged")

    def shrink(self, bytes_max: int, used_since_ns: int = 0) -> int:
        """Remove what was not used since then, and for longest, until no more than that is left.

        Returns how many bytes were removed.
        """
        with self._evicting:
            blobs = []
            for entry in os.scandir(self._blobs):
                with contextlib.suppress(FileNotFoundError):  # it was damaged
                    found = entry.stat()
                    blobs.append((found.st_mtime_ns, found.st_size, entry.path))
            excess = sum(size for _, size, _ in blobs) - bytes_max
            removed = 0
            for stamp_ns, size, path in sorted(blobs):
                if removed >= excess and stamp_ns >= used_since_ns:
                    break
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
                removed += size
            return removed

    def _note(self, uri: str, page: Page) -> None:
        names = os.listdir(self._pages)
        if len(names) >= PAGES_MAX:  # most of them without their content by now
            for name in names:
                (self._pages / name).unlink(missing_ok=True)
        target = self._pages / _name(uri)
        temporary = self._incoming / f"page.{target.name}"
        temporary.write_bytes(msgspec.json.encode(page))
        os.rename(temporary, target)


def _name(uri: str) -> str:
    return hashlib.sha256(uri.encode()).hexdigest()
