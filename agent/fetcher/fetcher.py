"""Fetches a task's URIs into its sandbox before its command starts."""

import hashlib
import os
import urllib.parse
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import IO

from agent.fetcher.cache import Cache, CachedFile, CacheEntry, CorruptCacheEntry
from agent.fetcher.cancellation import FetchCancelled
from agent.fetcher.connections import HttpContext
from agent.fetcher.disk_budget import DiskBudget
from agent.fetcher.extract.archive import Owner, is_archive, is_zip
from agent.fetcher.extract.client import Kind, unpack_in_worker
from agent.fetcher.extract.tar import BadArchive
from agent.fetcher.fsspec_source import FsspecFile
from agent.fetcher.http import HttpStatusError
from agent.fetcher.http_policy import HttpPolicy
from agent.fetcher.masked_paths import MaskedPaths
from agent.fetcher.resume import Download, FileChangedError, open_download
from agent.fetcher.sources import check_scheme, local_path, open_file
from agent.fetcher.transfer import Transfer, check_digest, length_of, text_of
from agent.fetcher.urls import SCHEMES
from agent.paths import split_inside
from protocol.errors import QuorateError
from protocol.messages.values import Uri
from protocol.model.digests import parse_digest
from protocol.model.uris import redact_secrets

TRIES = 3  # A file is fetched again if its cached copy is corrupt or it changes during a download.
NOT_MODIFIED = 304


class FetchFailed(QuorateError):
    """A URI could not be fetched. Secrets are removed from the message, which others can see."""

    def __init__(self, text: str) -> None:
        super().__init__(redact_secrets(text))


@dataclass(frozen=True, slots=True)
class FetchRules:
    """The agent-wide fetch configuration.

    `schemes` are fetched through fsspec. Local files below the `masked` paths are refused.
    """

    cache: Cache
    web: HttpPolicy
    schemes: tuple[str, ...] = ()
    masked: MaskedPaths = field(default_factory=MaskedPaths)


# Gives the task the shared copy of an archive. It takes a key that identifies the content, and a
# function that unpacks the archive into a directory and returns its size in bytes.
Share = Callable[[str, Callable[[str], int]], None]


class Fetcher:
    """Fetches the files of one launch. It blocks, so it runs in a worker thread."""

    def __init__(
        self,
        sandbox: str,
        owner: Owner,
        rules: FetchRules,
        transfer: Transfer,
        reader: Owner,
    ) -> None:
        """Fetched files belong to `owner`. Local source files must be readable by `reader`."""
        self._sandbox = sandbox
        self._reader = reader
        self._owner = owner
        self._rules = rules
        self._transfer = transfer

    def fetch(self, uris: tuple[Uri, ...], share: Share | None = None) -> None:
        """Fetch all URIs in order. The call may be repeated after a failure.

        Without `share`, the task gets its own copy of a shared archive.

        Raises: FetchFailed, DiskFull.
        """
        self._transfer.budget.taken_bytes = 0
        for uri in uris:
            try:
                self._fetch_one(uri, share)
            except (BadArchive, FetchCancelled) as error:
                raise FetchFailed(f"{uri.value}: {error}") from error
            except (OSError, ValueError) as error:
                raise FetchFailed(f"{uri.value}: {text_of(error)}") from error
            finally:
                self._transfer.cancellation.release()

    def _fetch_one(self, uri: Uri, share: Share | None) -> None:
        name = file_name(uri)
        self._transfer.progress.begin(f"fetching {name}")
        if uri.extract and is_archive(name):
            if uri.is_shared and share is not None:
                # The shared copy does not count against the task's disk limit.
                transfer = replace(self._transfer, budget=DiskBudget())
                fetcher = Fetcher(self._sandbox, None, self._rules, transfer, self._reader)
                fetcher._fetch_shared(uri, name, share)
            else:
                self._fetch_archive(uri, name)
            return
        path = os.path.join(self._sandbox, name)
        mode = 0o755 if uri.executable else 0o644
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW | os.O_CLOEXEC
        with open(os.open(path, flags, mode), "wb") as out:
            self._write(uri, out)
            self._transfer.budget.take(out.tell())
            if self._owner is not None:
                os.fchown(out.fileno(), *self._owner)
            os.fchmod(out.fileno(), mode)

    def _fetch_archive(self, uri: Uri, name: str) -> None:
        """Extract an archive into the sandbox. The archive itself is stored outside it."""
        archive = self._rules.cache.receive()
        try:
            self._write(uri, archive)
            self._unpack(archive, name, self._sandbox)
        finally:
            self._rules.cache.drop(archive)

    def _fetch_shared(self, uri: Uri, name: str, share: Share) -> None:
        """Share an archive. Its content is copied only if the agent has not unpacked it yet.

        The task still proves its access: it opens a local file, or revalidates a remote one.
        """
        cache = self._rules.cache
        wanted = parse_digest(uri.checksum) if uri.checksum else ""
        with ExitStack() as held:
            archive = cache.receive()
            held.callback(cache.drop, archive)
            source = None
            if local := local_path(uri.value, self._rules.schemes):
                source = held.enter_context(open_file(local, self._reader, self._rules.masked))
                key = _identify_file(source, wanted)
            else:
                with cache.locks.take(uri.value, self._transfer):
                    cached = self._download(uri.value, wanted, archive, held)
                key = cached.entry.digest if cached else _digest_of(archive)

            def unpack(directory: str) -> int:
                if source is not None:
                    check_digest(self._transfer.copy(source, archive), wanted)
                elif cached is not None:
                    self._write_remote(uri.value, key, archive)
                self._unpack(archive, name, directory)
                return self._transfer.budget.taken_bytes

            share(key, unpack)

    def _unpack(self, archive: IO[bytes], name: str, directory: str) -> None:
        archive.flush()
        self._transfer.progress.begin(f"unpacking {name}")
        kind = Kind.ZIP if is_zip(name) else Kind.TAR
        unpack_in_worker(kind, archive.name, directory, self._transfer, self._owner)

    def _write(self, uri: Uri, out: IO[bytes]) -> None:
        """Write the content of a URI to `out` and verify its checksum."""
        wanted = parse_digest(uri.checksum) if uri.checksum else ""
        if local := local_path(uri.value, self._rules.schemes):
            with open_file(local, self._reader, self._rules.masked) as source:
                check_digest(self._transfer.copy(source, out), wanted)
        else:
            self._write_remote(uri.value, wanted, out)

    def _write_remote(self, value: str, wanted: str, out: IO[bytes]) -> None:
        """Write remote content to `out`, through the cache if it has room."""
        cache = self._rules.cache
        for _ in range(TRIES):
            try:
                with ExitStack() as held:
                    with cache.locks.take(value, self._transfer):
                        cached = self._download(value, wanted, out, held)
                    if cached is not None:
                        cache.copy(cached, out, self._transfer)
                    return
            except CorruptCacheEntry:
                problem = "the cached copy was repeatedly corrupt; check the agent's disk"
            except FileChangedError as error:
                problem = str(error)
            out.seek(0)
            out.truncate()
        raise ValueError(problem)

    def _download(
        self, value: str, wanted: str, out: IO[bytes], held: ExitStack
    ) -> CachedFile | None:
        """Return the content from the cache, downloading it if needed. `held` closes the file.

        Return None if the content bypassed the cache and was written directly to `out`.
        """
        cache = self._rules.cache
        known = cache.find(value)
        if known is not None:
            held.enter_context(known.content)
            if wanted and known.entry.digest == wanted:
                return known
            known = None if wanted else known
        try:
            source = self._open(value, known and known.entry, is_checked=bool(wanted))
        except HttpStatusError as refused:
            if known is None or refused.status != NOT_MODIFIED:
                raise
            return known
        with source:
            announced = length_of(source)
            # Cached content takes disk space twice: in the cache and in the sandbox.
            if announced >= cache.bytes_max or self._transfer.check_headroom(2 * announced):
                check_digest(self._transfer.copy(source, out), wanted)
                return None
            received = cache.receive()
            held.callback(cache.drop, received)
            digest = self._transfer.copy(source, received)
            check_digest(digest, wanted)
            if received.tell() > cache.bytes_max:  # The server did not announce the size.
                received.seek(0)
                self._transfer.copy(received, out)
                return None
            entry = _entry_of(source, digest)
            cache.keep(value, received, entry)
        return CachedFile(entry, received)

    def _open(self, value: str, known: CacheEntry | None, *, is_checked: bool) -> IO[bytes]:
        if urllib.parse.urlsplit(value).scheme not in SCHEMES:
            check_scheme(value, self._rules.schemes)
            return FsspecFile(value, self._transfer.cancellation)
        headers = {}
        if known is not None and known.tag:
            headers["If-None-Match"] = known.tag
        elif known is not None and known.date:
            headers["If-Modified-Since"] = known.date
        web = HttpContext(self._rules.web, self._transfer.cancellation)
        return open_download(value, web, headers, is_checked=is_checked)


def file_name(uri: Uri) -> str:
    """Return the file's name in the sandbox: `uri.filename`, or else the URI's last component.

    Raises: ValueError if the name is not a plain file name or is reserved for the task's output.
    """
    name = uri.filename or os.path.basename(local_path(uri.value))
    if not name:
        last = os.path.basename(urllib.parse.urlsplit(uri.value).path)
        name = urllib.parse.unquote(last).replace("/", "_")  # Browsers also replace %2F.
    if not name:
        raise ValueError("the URI does not end in a file name; append #name=FILE")
    parts = split_inside(name)
    if len(parts) != 1 or parts[0] in ("stdout", "stderr"):
        raise ValueError(f"{name!r} cannot be a file name in the sandbox")
    return parts[0]


def _identify_file(file: IO[bytes], checksum: str) -> str:
    """Return a key that changes whenever a local file does, without reading the file."""
    found = os.fstat(file.fileno())
    facts = (found.st_dev, found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns)
    return f"file-{hashlib.sha256(f'{facts} {checksum}'.encode()).hexdigest()}"


def _digest_of(file: IO[bytes]) -> str:
    file.flush()
    with open(file.name, "rb") as content:
        return hashlib.file_digest(content, "sha256").hexdigest()


def _entry_of(source: IO[bytes], digest: str) -> CacheEntry:
    if not isinstance(source, Download):
        return CacheEntry(digest)
    headers = source.headers
    return CacheEntry(digest, headers.get("ETag", ""), headers.get("Last-Modified", ""))
