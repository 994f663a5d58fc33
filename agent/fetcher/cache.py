"""The fetcher cache, which keeps downloaded files for later tasks.

<work_dir>/cache/
  blobs/<sha256>      content, named by its digest, which is verified on every read
  pages/<sha256>      one entry per URI: the digest of its content and its HTTP validators
  incoming/           downloads in progress; cleared at startup

The whole directory may be deleted while the agent is stopped.
"""

import contextlib
import hashlib
import os
import threading
from pathlib import Path
from typing import IO, NamedTuple, NoReturn

import msgspec

from agent.disk.walk import remove_tree
from agent.fetcher.transfer import CHUNK_BYTES, KeyedLock, Transfer, length_of
from protocol.errors import QuorateError

ENTRIES_MAX = 10_000


class CorruptCacheEntry(QuorateError):
    """Cached content did not match its digest, and was removed."""


class CacheEntry(msgspec.Struct, frozen=True):
    """The stored result of a URI's last fetch: digest, ETag (`tag`) and Last-Modified (`date`)."""

    digest: str
    tag: str = ""
    date: str = ""


class CachedFile(NamedTuple):
    """An open cached file, which stays readable after eviction. The caller closes it."""

    entry: CacheEntry
    content: IO[bytes]


class Cache:
    """A thread-safe LRU cache of at most `bytes_max` bytes."""

    def __init__(self, directory: Path, bytes_max: int) -> None:
        self.bytes_max = bytes_max
        self._blobs = directory / "blobs"
        self._pages = directory / "pages"
        self._incoming = directory / "incoming"
        self.locks = KeyedLock()
        self._evicting = threading.Lock()

    def open(self) -> None:
        """Create the directories and remove unfinished downloads."""
        remove_tree(self._incoming)
        for directory in (self._blobs, self._pages, self._incoming):
            os.makedirs(directory, 0o700, exist_ok=True)

    def find(self, uri: str) -> CachedFile | None:
        """Open the cached content of a URI, or return None if there is none."""
        try:
            entry = msgspec.json.decode((self._pages / _name(uri)).read_bytes(), type=CacheEntry)
            content = (self._blobs / entry.digest).open("rb")
        except (OSError, msgspec.DecodeError):
            return None
        os.utime(content.fileno())  # Mark it as recently used.
        return CachedFile(entry, content)

    def receive(self) -> IO[bytes]:
        """Create a file for a download. The caller passes it to `keep` or `drop`."""
        name = f"{threading.get_ident()}.{os.urandom(4).hex()}"
        return (self._incoming / name).open("x+b")

    def keep(self, uri: str, received: IO[bytes], entry: CacheEntry) -> None:
        """Add a download whose verified digest is `entry.digest`. The file stays open."""
        received.flush()
        os.rename(received.name, self._blobs / entry.digest)
        self._write_entry(uri, entry)
        self.shrink(self.bytes_max)

    def drop(self, received: IO[bytes]) -> None:
        """Close a download, and delete it unless it was added to the cache."""
        received.close()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(received.name)

    def copy(self, cached: CachedFile, out: IO[bytes], transfer: Transfer) -> None:
        """Copy cached content to a file and verify its digest.

        Raises: CorruptCacheEntry, ValueError, OSError, FetchCancelled, DiskFull.
        """
        size_bytes = length_of(cached.content)
        transfer.check_size(size_bytes)
        transfer.check(size_bytes)
        transfer.progress.begin(transfer.progress.step, size_bytes)
        found = hashlib.sha256()
        cached.content.seek(0)
        while chunk := self._read(cached):
            transfer.check()
            found.update(chunk)
            out.write(chunk)
            transfer.progress.advance(len(chunk))
        if found.hexdigest() != cached.entry.digest:
            self._remove_damaged(cached.entry.digest)

    def _read(self, cached: CachedFile) -> bytes:
        try:
            return cached.content.read(CHUNK_BYTES)
        except OSError:  # An I/O error counts as corruption.
            self._remove_damaged(cached.entry.digest)

    def _remove_damaged(self, digest: str) -> NoReturn:
        (self._blobs / digest).unlink(missing_ok=True)
        raise CorruptCacheEntry(f"the cached content {digest} was corrupt")

    def shrink(self, bytes_max: int, used_since_ns: int = 0) -> int:
        """Evict content not used since `used_since_ns`, and LRU content beyond `bytes_max`.

        Return the number of bytes removed.
        """
        with self._evicting:
            blobs = []
            for entry in os.scandir(self._blobs):
                with contextlib.suppress(FileNotFoundError):  # It was just removed as corrupt.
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

    def _write_entry(self, uri: str, entry: CacheEntry) -> None:
        names = os.listdir(self._pages)
        if len(names) >= ENTRIES_MAX:  # Most of them refer to evicted content by now.
            for name in names:
                (self._pages / name).unlink(missing_ok=True)
        target = self._pages / _name(uri)
        temporary = self._incoming / f"page.{target.name}"
        temporary.write_bytes(msgspec.json.encode(entry))
        os.rename(temporary, target)


def _name(uri: str) -> str:
    return hashlib.sha256(uri.encode()).hexdigest()
