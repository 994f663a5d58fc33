"""Resolves a task's image name and pulls the image into the store."""

import os
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import IO

import structlog

from agent.disk.walk import remove_tree
from agent.fetcher.connections import HttpContext
from agent.fetcher.extract.archive import Owner
from agent.fetcher.extract.client import Kind as ExtractionKind
from agent.fetcher.extract.client import unpack_in_worker
from agent.fetcher.fetcher import Fetcher, FetchRules
from agent.fetcher.http import is_outage
from agent.fetcher.resume import open_download
from agent.fetcher.sources import check_directory, local_path, open_file
from agent.fetcher.transfer import Transfer, text_of
from agent.images.layouts import Layout, SavedImages, open_below
from agent.images.listing import INDEX
from agent.images.manifests import Runtime
from agent.images.references import Kind, Reference, parse_reference
from agent.images.registry import Registry, Sessions
from agent.images.sources import Source
from agent.images.store import Image, ImageStore
from protocol.messages.values import Uri
from protocol.model.uris import redact_secrets

log = structlog.get_logger()

# The timeout and the one retry of a tag lookup when a cached image can be used instead.
LOOKUP_STALL_S, LOOKUP_PAUSES_S, LOOKUP_RETRY_AFTER_S_MAX = 5.0, (0.2,), 2.0
PACKED = "image"  # The temporary file name of a fetched image archive.


@dataclass(frozen=True, slots=True)
class ImageRules:
    """The agent-wide image configuration."""

    fetch: FetchRules
    registry: str
    logins: str = ""
    plain_registries: tuple[str, ...] = ()
    sessions: Sessions = field(default_factory=Sessions)


class Puller:
    """Pulls the image of one launch. It blocks, so it runs in a worker thread."""

    def __init__(
        self, store: ImageStore, rules: ImageRules, reader: Owner, transfer: Transfer
    ) -> None:
        """Images at local paths must be readable by `reader`."""
        self._store = store
        self._rules = rules
        self._reader = reader
        self._transfer = transfer

    def pull(self, name: str) -> Image:
        """Pull an image and return it once all its layers are in the store.

        Raises: ValueError, OSError, BadArchive, FetchCancelled, DiskFull, FetchFailed,
            ImageGoneError.
        """
        reference = parse_reference(name, self._rules.registry)
        if reference.kind is Kind.DIRECTORY:
            check_directory(reference.location, self._rules.fetch.masked)
            return Image((reference.location,))
        if reference.kind is Kind.ARCHIVE:
            return self._pull_archive(reference)
        wanted = f"sha256:{reference.digest}" if reference.digest else reference.tag
        if reference.digest and (known := self._store.find_current(wanted)):
            return known
        self._transfer.progress.begin(f"resolving {redact_secrets(name)}")
        location = reference.location
        try:
            if reference.kind is Kind.REGISTRY or location.startswith(("http://", "https://")):
                return self._pull_remote(reference, wanted)
            layout = Layout(location, lambda path: self._open_file(f"{location}/{path}"))
            return self._store.pull(layout, wanted, self._transfer)
        finally:
            self._transfer.cancellation.release()

    def _pull_remote(self, reference: Reference, wanted: str) -> Image:
        """Pull from a server. If it is down, return the image that the name last referred to."""
        key = wanted if reference.digest else f"tag {reference.location}:{wanted}"
        cached = self._store.find(key)
        web = lookup = HttpContext(self._rules.fetch.web, self._transfer.cancellation)
        if cached is not None:
            lookup = replace(
                web,
                stall_s=LOOKUP_STALL_S,
                pauses_s=LOOKUP_PAUSES_S,
                retry_after_s_max=LOOKUP_RETRY_AFTER_S_MAX,
            )
        source, resolved = self._source_of(reference, web), ""
        try:
            if not reference.digest:
                resolved = self._source_of(reference, lookup).resolve(wanted)
            if digest := wanted if reference.digest else resolved:
                image = self._store.pull_resolved(source, wanted, digest, self._transfer)
            else:
                image = self._store.pull(source, wanted, self._transfer)
        except (OSError, ValueError) as error:
            # If the tag is known to have moved, the cached image is the wrong one.
            if cached is None or resolved or not is_outage(error):
                raise
            name = redact_secrets(reference.location)
            log.warning(
                "registry unavailable; using the cached image", image=name, reason=text_of(error)
            )
            return cached
        if image != cached:
            self._store.remember(key, image)
        return image

    def _source_of(self, reference: Reference, web: HttpContext) -> Registry | Layout:
        rules, location = self._rules, reference.location
        if reference.kind is Kind.REGISTRY:
            session = rules.sessions.find(location)
            return Registry(reference, web, rules.logins, rules.plain_registries, session)
        return Layout(
            location,
            lambda path: open_download(f"{location}/{path}", web, is_checked=path != INDEX),
        )

    def _open_file(self, path: str) -> IO[bytes]:
        return open_file(path, self._reader, self._rules.fetch.masked)

    def _pull_archive(self, reference: Reference) -> Image:
        """Import the image in an archive. An unchanged archive is not read again."""
        name = self._name_archive(reference)
        if name and (known := self._store.find_current(name)):
            return known
        directory = self._store.new_directory()
        try:
            checksum = f"sha256:{reference.digest}" if reference.digest else ""
            uri = Uri(reference.location, filename=PACKED, checksum=checksum)
            Fetcher(directory, None, self._rules.fetch, self._transfer, self._reader).fetch((uri,))
            self._transfer.progress.begin("unpacking the image")
            image = self._open_archive(Path(directory, PACKED), f"{directory}/files")
        finally:
            remove_tree(directory)
        if name:
            self._store.remember(name, image)
        return image

    def _name_archive(self, reference: Reference) -> str:
        """Return a cache key that identifies an archive without reading it, or "" if none does."""
        if path := local_path(reference.location):
            with self._open_file(path) as file:
                found = os.fstat(file.fileno())
            return f"{found.st_dev}.{found.st_ino}.{found.st_size}.{found.st_ctime_ns}"
        return f"archive {reference.digest}" if reference.digest else ""

    def _open_archive(self, archive: Path, files: str) -> Image:
        listing = unpack_in_worker(
            ExtractionKind.LISTING, str(archive), str(archive.parent), self._transfer
        )
        if not listing:  # A plain root file system becomes an image with one layer.
            with archive.open("rb") as packed, open(os.devnull, "wb") as nowhere:
                digits = self._transfer.copy(packed, nowhere)
            layer = self._store.add_layer(archive, digits, self._transfer)
            return self._store.stack((layer,), Runtime(), self._transfer)
        os.mkdir(files)
        unpack_in_worker(ExtractionKind.TAR, str(archive), files, self._transfer)
        source: Source = SavedImages(files)
        if listing == INDEX:
            source = Layout(files, _opener(files))
        return self._store.pull(source, "", self._transfer)


def _opener(directory: str) -> Callable[[str], IO[bytes]]:
    return lambda path: open_below(directory, path)
