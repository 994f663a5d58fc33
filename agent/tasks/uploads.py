"""Downloads the uploaded content that launches name, verifies it, and caches it on disk.

An entry belongs to one role, so a digest alone gives a task no other role's content. Tasks get
copies, and the cache is emptied when the agent starts.
"""

import asyncio
import contextlib
import itertools
import stat
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from agent.disk.usage import FILE_BYTES
from agent.disk.walk import remove_tree
from agent.fetcher.extract.client import Kind, unpack_in_worker
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.fetcher import FetchFailed
from agent.fetcher.transfer import Transfer
from agent.tasks.provisioner import PendingLaunch
from protocol.messages.agent import ContentFetched, FetchContent
from protocol.messages.values import TaskFile
from protocol.model.stored_content import ENTRIES_MAX, UPLOAD_BYTES_MAX, digest_of_content

CACHE_BYTES_MAX = 256 << 20  # As much as a cluster stores.
DOWNLOADS_MAX = 4  # Each is in memory until its digest is verified.
CONTENT = "content"

AskMasters = Callable[[FetchContent, Callable[[], bool]], Awaitable[ContentFetched | None]]


@dataclass(slots=True)
class _Entry:
    directory: Path
    size_bytes: int = 0  # 0 until the content is there.
    users: int = 0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class UploadCache:
    """Launches that name the same content share one download."""

    def __init__(self, directory: Path) -> None:
        self.ask_masters: AskMasters = _ask_no_master
        self._directory = directory
        self._entries: dict[tuple[str, str, bool], _Entry] = {}  # Least recently used first.
        self._numbers = itertools.count(1)
        self._downloads = asyncio.Semaphore(DOWNLOADS_MAX)

    def open(self) -> None:
        """Delete the entries of the agent's previous run. Raises: OSError."""
        remove_tree(self._directory)

    @contextlib.asynccontextmanager
    async def use(self, start: PendingLaunch) -> AsyncIterator[Mapping[str, Path]]:
        """Provide the file or the unpacked folder for each digest of a launch, by the file's path.

        Raises: FetchFailed.
        """
        used: dict[str, _Entry] = {}
        try:
            for file in start.launch.description.container.files:
                if file.digest:
                    entry = used[file.path] = self._take(start.launch.role, file)
                    async with entry.lock:
                        entry.size_bytes = entry.size_bytes or await self._fill(entry, start, file)
            yield {path: entry.directory / CONTENT for path, entry in used.items()}
        finally:
            for entry in used.values():
                entry.users -= 1
            for directory in self._evict():
                with contextlib.suppress(OSError):  # The agent's next start deletes it.
                    await asyncio.to_thread(remove_tree, directory)

    def _take(self, role: str, file: TaskFile) -> _Entry:
        key = (role, file.digest, file.is_archive)
        entry = self._entries.pop(key, None) or _Entry(self._directory / str(next(self._numbers)))
        self._entries[key] = entry
        entry.users += 1
        return entry

    def _evict(self) -> list[Path]:
        """Forget the failed entries and those beyond the capacity, and return their directories."""
        excess_bytes = sum(each.size_bytes for each in self._entries.values()) - CACHE_BYTES_MAX
        evicted = []
        for key, entry in list(self._entries.items()):
            if not entry.users and (excess_bytes > 0 or not entry.size_bytes):
                excess_bytes -= entry.size_bytes
                evicted.append(self._entries.pop(key).directory)
        return evicted

    async def _fill(self, entry: _Entry, start: PendingLaunch, file: TaskFile) -> int:
        try:
            async with self._downloads:
                content = await self._download(start, file.digest)
                return await asyncio.to_thread(_store, entry.directory, content, file)
        except (BadArchive, OSError, ValueError) as error:
            raise FetchFailed(f"cannot get the uploaded file {file.path}: {error}") from None

    async def _download(self, start: PendingLaunch, digest: str) -> bytes:
        launch, content = start.launch, bytearray()
        task = (launch.framework_id, launch.description.task_id)
        while len(content) < UPLOAD_BYTES_MAX:
            request = FetchContent(launch.launch, digest, len(content), *task)
            chunk = await self.ask_masters(request, lambda: start.is_active)
            if chunk is None or chunk.error:
                raise ValueError(chunk.error if chunk else "the launch was cancelled")
            content += chunk.data
            if not chunk.data or len(content) >= chunk.size_bytes:
                break
        return bytes(content)


async def _ask_no_master(request: FetchContent, is_wanted: Callable[[], bool]) -> ContentFetched:
    return ContentFetched(error="the agent is not connected to a master")


def _store(directory: Path, content: bytes, file: TaskFile) -> int:
    """Write or unpack verified content, and return its approximate size on disk."""
    if (found := digest_of_content(content)) != file.digest:
        raise ValueError(f"the masters sent content with the digest {found}, not {file.digest}")
    directory.parent.mkdir(0o700, exist_ok=True)
    remove_tree(directory)  # An earlier attempt may have failed halfway.
    directory.mkdir()
    if not file.is_archive:
        (directory / CONTENT).write_bytes(content)
        return len(content) + FILE_BYTES
    archive = directory / "archive"
    archive.write_bytes(content)
    (directory / CONTENT).mkdir()
    unpack_in_worker(Kind.TAR, str(archive), str(directory / CONTENT), Transfer(UPLOAD_BYTES_MAX))
    archive.unlink()
    return _measure_folder(directory / CONTENT)


def _measure_folder(folder: Path) -> int:
    """Return the size of a copy. Raises: BadArchive if it is more than one upload may hold."""
    pending, count, data_bytes = [folder], 0, 0
    while pending:
        for path in pending.pop().iterdir():
            status, count = path.lstat(), count + 1
            if stat.S_ISDIR(status.st_mode):
                pending.append(path)
            elif stat.S_ISREG(status.st_mode):
                data_bytes += status.st_size  # Each hard link becomes a copy.
            elif not stat.S_ISLNK(status.st_mode):
                raise BadArchive(f"{path.name!r} is not a file, a directory or a symbolic link")
            if count > ENTRIES_MAX or data_bytes > UPLOAD_BYTES_MAX:
                raise BadArchive("the archive unpacks to more than one upload may hold")
    return data_bytes + (count + 1) * FILE_BYTES
