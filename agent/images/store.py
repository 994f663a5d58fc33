"""The agent's image store. Each layer is extracted once and shared by all images that use it.

<work_dir>/images/
  layers/<digest>/        an extracted layer; it gets this name only when it is complete
  records/<name>          the layers and runtime defaults of a digest, a tag or an archive
  incoming/               work in progress; cleared at startup
<work_dir>/roots/<launch>/
  image                   the record of the container's image, which pins its layers
  upper/  work/           the container's overlayfs directories
"""

import ctypes
import hashlib
import os
import threading
from collections.abc import Callable, Collection, Sequence
from functools import partial
from pathlib import Path

import msgspec

from agent.disk.walk import remove_tree
from agent.fetcher.extract.client import Kind, unpack_in_worker
from agent.fetcher.transfer import KeyedLock, Transfer, check_digest
from agent.images.layers import OPAQUE_MARK, has_mark
from agent.images.manifests import (
    MANIFEST_BYTES_MAX,
    Descriptor,
    Manifest,
    Runtime,
    check_image,
    check_layer_count,
    decode,
    decode_runtime,
)
from agent.images.merged import MergedLayers
from agent.images.platforms import choose_platform
from agent.images.rebase import needs_rebase, rebase
from agent.images.sources import Source
from protocol.model.digests import parse_digest

MakeDirectory = Callable[[str], None]

RECORD_VERSION = 1  # Records of version 0 lack the stop signal, so a pull replaces them.
EMPTY_LAYER = "empty"  # The root file system of an image without layers.
NEVER_NS = 1 << 63  # Later than any file timestamp.

libc = ctypes.CDLL(None, use_errno=True)


class Image(msgspec.Struct, frozen=True):
    """An image record. `layers` lists names in `layers/` or absolute paths, lowest first."""

    layers: tuple[str, ...]
    runtime: Runtime = Runtime()
    version: int = 0


class ImageGoneError(Exception):
    """A layer was garbage-collected before the image was used. The caller pulls it again."""


class ImageStore:
    """Pulls, stores and garbage-collects images. It is thread-safe."""

    def __init__(self, images: Path, roots: Path) -> None:
        self.layers = images.resolve() / "layers"  # Containers do not follow symlinks to layers.
        self._records = images / "records"
        self._incoming = images / "incoming"
        self._roots = roots
        self._locks = KeyedLock()
        self._gc_lock = threading.Lock()  # Serializes garbage collection and the pinning of layers.

    def open(self) -> None:
        """Create the directories and remove unfinished work."""
        remove_tree(self._incoming)
        for directory in (self.layers, self._records, self._incoming, self._roots):
            os.makedirs(directory, 0o700, exist_ok=True)

    def new_directory(self) -> str:
        """Create a temporary directory, which the caller removes."""
        path = self._incoming / os.urandom(8).hex()
        path.mkdir(0o700)
        return str(path)

    def find(self, name: str) -> Image | None:
        """Return the image recorded under `name`, or None if it or one of its layers is missing."""
        path = self._records / _digest_of(name)
        image = _read(path)
        if image is None or not self._is_complete(image):
            return None
        os.utime(path)  # Mark it as recently used.
        return image

    def find_current(self, name: str) -> Image | None:
        """Return the image recorded under `name`, unless the record has an older version."""
        image = self.find(name)
        return image if image is not None and image.version == RECORD_VERSION else None

    def remember(self, name: str, image: Image) -> None:
        """Record an image under a name, such as its digest or its repository and tag."""
        path = self._records / _digest_of(name)
        temporary = self._incoming / f"{path.name}.{threading.get_ident()}"
        temporary.write_bytes(msgspec.json.encode(image))
        os.rename(temporary, path)

    def pull_resolved(self, source: Source, name: str, digest: str, transfer: Transfer) -> Image:
        """Return the image of a name whose digest is known. Concurrent launches pull it once.

        Raises: the errors of `pull`.
        """
        with self._locks.take(f"{source.location} manifest {digest}", transfer):
            return self.find_current(digest) or self.pull(source, name, transfer)

    def pull(self, source: Source, name: str, transfer: Transfer) -> Image:
        """Pull the image of a tag or digest. Only missing layers are downloaded.

        Raises: ValueError, OSError, BadArchive, FetchCancelled, DiskFull, ImageGoneError.
        """
        content = source.read_manifest(name)
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
        if name.startswith("sha256:"):
            check_digest(parse_digest(digest), parse_digest(name))
        if known := self.find_current(digest):
            return known
        manifest: Manifest = decode(content, Manifest, "the manifest")
        if manifest.manifests:
            image = self.pull(source, choose_platform(manifest.manifests).digest, transfer)
        else:
            image = self._pull_manifest(source, manifest, transfer)
        self.remember(digest, image)
        return image

    def add_layer(self, archive: Path, digits: str, transfer: Transfer) -> str:
        """Extract a layer whose digest was already verified, and return its name."""
        extract = partial(unpack_in_worker, Kind.LAYER, str(archive), transfer=transfer)
        return self._make_layer(digits, extract, transfer)

    def stack(self, layers: Sequence[str], runtime: Runtime, transfer: Transfer) -> Image:
        """Return the image that results from applying stored layers in order.

        Raises: ValueError, OSError, FetchCancelled, DiskFull, ImageGoneError.
        """
        stacked: list[str] = []
        for name in layers:
            before = self._identify([*stacked, name])
            try:
                stacked = self._apply(stacked, name, before, transfer)
            except (OSError, ValueError):
                self._check_unchanged(before)
                raise
            self._check_unchanged(before)
            check_layer_count(len(stacked))
        if not stacked:
            stacked = [self._make_layer(EMPTY_LAYER, partial(os.chmod, mode=0o755), transfer)]
        return Image(tuple(stacked), runtime, RECORD_VERSION)

    def make_root(self, launch: int, image: Image, make_directory: MakeDirectory) -> Path:
        """Create a container's root directory, which pins the image's layers until it is removed.

        Raises: ImageGoneError, OSError.
        """
        root = self._roots / str(launch)
        remove_tree(root)
        with self._gc_lock:
            if not self._is_complete(image):
                raise ImageGoneError
            make_directory(str(root))
            (root / "image").write_bytes(msgspec.json.encode(image))
        return root

    def remove_root(self, launch: int) -> None:
        """Remove a container's writable layer and unpin its image."""
        remove_tree(self._roots / str(launch))

    def collect(self, live: Collection[int], used_since_ns: int, created_until_ns: int) -> int:
        """Remove images not used since `used_since_ns`, and the roots of launches not in `live`.

        Files created after `created_until_ns` stay, because their container may be about to start.
        Return the number of removed layers.
        """
        for root in self._roots.iterdir():
            if int(root.name) not in live and root.stat().st_ctime_ns < created_until_ns:
                self.remove_root(int(root.name))
        return self._drop(used_since_ns, created_until_ns)

    def free(self) -> int:
        """Remove all images that no container uses, regardless of their age.

        Return the number of removed layers.
        """
        return self._drop(NEVER_NS, NEVER_NS)

    def image_of(self, launch: int) -> Image | None:
        """Return the image of a container, or None if it has none."""
        return _read(self._roots / str(launch) / "image")

    def layers_of(self, launch: int) -> tuple[Path, ...]:
        """Return the stored layers that a container uses."""
        image = self.image_of(launch)
        names = dict.fromkeys(image.layers) if image is not None else ()
        return tuple(self.layers / name for name in names if "/" not in name)

    def _drop(self, used_since_ns: int, created_until_ns: int) -> int:
        with self._gc_lock:
            images = [_read(path) for path in self._roots.glob("*/image")]
            running = {image.layers for image in images if image is not None}
            needed = {name for layers in running for name in layers}
            for path in self._records.iterdir():
                image = _read(path)
                if image is not None and image.layers in running:
                    os.utime(path)  # Mark it as recently used.
                elif image is None or _is_older(path, used_since_ns):
                    path.unlink(missing_ok=True)
                    continue
                needed.update(image.layers)
            unused = [
                name
                for name in os.listdir(self.layers)
                if name not in needed and (self.layers / name).stat().st_ctime_ns < created_until_ns
            ]
            trash_paths = [self._incoming / f"{name}.{os.urandom(4).hex()}" for name in unused]
            for name, trash in zip(unused, trash_paths, strict=True):
                os.rename(self.layers / name, trash)
        for trash in trash_paths:
            remove_tree(trash)
        return len(unused)

    def _pull_manifest(self, source: Source, manifest: Manifest, transfer: Transfer) -> Image:
        config = check_image(manifest)
        digits = parse_digest(config.digest)
        with source.open_blob(config.digest) as blob:
            content = blob.read(MANIFEST_BYTES_MAX)
        check_digest(hashlib.sha256(content).hexdigest(), digits)
        runtime = decode_runtime(content)
        count = len(manifest.layers)
        layers = tuple(
            self._pull_layer(source, layer, f"pulling layer {number} of {count}", transfer)
            for number, layer in enumerate(manifest.layers, 1)
        )
        return self.stack(layers, runtime, transfer)

    def _apply(
        self, stacked: list[str], name: str, before: dict[str, int], transfer: Transfer
    ) -> list[str]:
        """Return `stacked` with a layer on top, or with its rebased copy."""
        layer = str(self.layers / name)
        lower = MergedLayers([str(self.layers / each) for each in reversed(stacked)])

        def fill(directory: str) -> None:
            rebase(layer, lower, directory, transfer.check)
            self._check_unchanged(before)

        if needs_rebase(layer, lower, transfer.check):
            name = self._make_layer(_digest_of(" ".join((*stacked, name))), fill, transfer)
        if has_mark(layer, OPAQUE_MARK):  # Overlayfs ignores this mark on the root of a layer.
            return [name]
        return [*(each for each in stacked if each != name), name]

    def _identify(self, names: Collection[str]) -> dict[str, int]:
        """Return the change times of layers. A layer that is pulled again has a new one."""
        try:
            return {name: (self.layers / name).stat().st_ctime_ns for name in names}
        except FileNotFoundError:
            raise ImageGoneError from None

    def _check_unchanged(self, before: dict[str, int]) -> None:
        """Raise ImageGoneError if garbage collection removed a layer while it was being read."""
        if self._identify(before) != before:
            raise ImageGoneError

    def _make_layer(self, name: str, fill: Callable[[str], object], transfer: Transfer) -> str:
        """Create a layer unless it exists, and return its name. `fill` writes its content."""
        with self._locks.take(f"unpack {name}", transfer):
            if not (self.layers / name).exists():
                directory = self.new_directory()
                try:
                    fill(directory)
                    _sync(directory)
                    os.rename(directory, self.layers / name)
                finally:
                    remove_tree(directory)
        return name

    def _pull_layer(self, source: Source, layer: Descriptor, step: str, transfer: Transfer) -> str:
        digits = parse_digest(layer.digest)
        # The key includes the source, so that a slow source does not block a faster one.
        with self._locks.take(f"{source.location} {digits}", transfer):
            if (self.layers / digits).exists():
                return digits
            archive = self._incoming / f"{digits}.{os.urandom(4).hex()}.packed"
            transfer.progress.begin(step)
            try:
                with source.open_blob(layer.digest) as blob, archive.open("wb") as out:
                    check_digest(transfer.copy(blob, out), digits)
                return self.add_layer(archive, digits, transfer)
            finally:
                archive.unlink(missing_ok=True)

    def _is_complete(self, image: Image) -> bool:
        return all((self.layers / name).exists() for name in image.layers)


def _read(path: Path) -> Image | None:
    """Read an image record. Return None if it is missing or was torn by a power failure."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Image)
    except (OSError, msgspec.DecodeError):
        return None


def _is_older(path: Path, stamp_ns: int) -> bool:
    return path.stat().st_mtime_ns < stamp_ns


def _digest_of(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def _sync(directory: str) -> None:
    """Flush the file system, so that a layer is durable before it gets its final name."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if libc.syncfs(handle) < 0:
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), directory)
    finally:
        os.close(handle)
