"""Store: the images of one agent, their layers unpacked once for all that use them.

<work_dir>/images/
  layers/<digest>/        unpacked layer, whole since it has this name
  records/<name>          what is known of an image: its layers and how it wants to be run
  incoming/               on its way; removed at the next start
<work_dir>/roots/<launch>/
  image                   the record of the image that a container runs in: its layers stay
  upper/  work/           what the container writes to its root file system
"""

import ctypes
import hashlib
import os
import threading
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from agent.disk.walk import remove_tree
from agent.fetcher.extract.client import Kind, unpack_apart
from agent.fetcher.transfer import Transfer, Turns, check_digest
from agent.images.manifests import (
    LAYERS_MAX,
    MANIFEST_BYTES_MAX,
    Configuration,
    Descriptor,
    Manifest,
    Runtime,
    choose_platform,
    decode,
)
from agent.images.sources import Source
from protocol.model.digests import parse_digest

MakeDirectory = Callable[[str], None]

NEVER_NS = 1 << 63  # later than any file's time

libc = ctypes.CDLL(None, use_errno=True)


class Image(msgspec.Struct, frozen=True):
    """A root file system: its layers, lowest first, in `layers/` or by absolute path."""

    layers: tuple[str, ...]
    runtime: Runtime = Runtime()


class ImageGoneError(Exception):
    """A layer was removed before the image was used; pull it again."""


class ImageStore:
    """Brings, keeps and removes images; for many threads."""

    def __init__(self, images: Path, roots: Path) -> None:
        self.layers = images.resolve() / "layers"  # containers follow no links to layers
        self._records = images / "records"
        self._incoming = images / "incoming"
        self._roots = roots
        self._turns = Turns()
        self._keeping = threading.Lock()  # held while it is decided what stays

    def open(self) -> None:
        """Make the directories, and remove what was on its way when the agent ended."""
        remove_tree(self._incoming)
        for directory in (self.layers, self._records, self._incoming, self._roots):
            os.makedirs(directory, 0o700, exist_ok=True)

    def new_directory(self) -> str:
        """A directory for what is on its way; who asks for it removes it."""
        path = self._incoming / os.urandom(8).hex()
        path.mkdir(0o700)
        return str(path)

    def find(self, name: str) -> Image | None:
        """What was remembered under a name, if all of it is here."""
        path = self._records / _digest_of(name)
        image = _read(path)
        if image is None or not self._is_whole(image):
            return None
        os.utime(path)  # used just now
        return image

    def remember(self, name: str, image: Image) -> None:
        """Know an image by a name that will never mean another one."""
        path = self._records / _digest_of(name)
        temporary = self._incoming / f"{path.name}.{threading.get_ident()}"
        temporary.write_bytes(msgspec.json.encode(image))
        os.rename(temporary, path)

    def pull(self, source: Source, name: str, transfer: Transfer) -> Image:
        """Have the image of a tag or digest here, bringing only the layers that are missing.

        Raises: ValueError, OSError, BadArchive, Unwanted, NoRoom.
        """
        content = source.read_manifest(name)
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
        if name.startswith("sha256:"):
            check_digest(parse_digest(digest), parse_digest(name))
        if known := self.find(digest):
            return known
        manifest: Manifest = decode(content, Manifest, "its manifest")
        if manifest.manifests:
            image = self.pull(source, choose_platform(manifest.manifests).digest, transfer)
        else:
            image = self._pull_manifest(source, manifest, transfer)
        self.remember(digest, image)
        return image

    def add_layer(self, archive: Path, digits: str, transfer: Transfer) -> str:
        """Unpack a layer whose content is known to be what it should; return its name."""
        with self._turns.take(f"unpack {digits}", transfer):
            if not (self.layers / digits).exists():
                directory = self.new_directory()
                try:
                    unpack_apart(Kind.LAYER, str(archive), directory, transfer)
                    _sync(directory)
                    os.rename(directory, self.layers / digits)
                finally:
                    remove_tree(directory)
        return digits

    def make_root(self, launch: int, image: Image, make_directory: MakeDirectory) -> Path:
        """Make what a container needs that runs in an image; its layers stay as long as this.

        Raises: ImageGoneError, OSError.
        """
        root = self._roots / str(launch)
        remove_tree(root)
        with self._keeping:
            if not self._is_whole(image):
                raise ImageGoneError
            make_directory(str(root))
            (root / "image").write_bytes(msgspec.json.encode(image))
        return root

    def remove_root(self, launch: int) -> None:
        """Remove what a container wrote to its root file system."""
        remove_tree(self._roots / str(launch))

    def collect(self, live: Collection[int], used_since_ns: int, brought_until_ns: int) -> int:
        """Remove the images not used since then, and roots of what does not live.

        What was brought later stays: it may be of a container that is about to start. Returns how
        many layers were removed.
        """
        for root in self._roots.iterdir():
            if int(root.name) not in live and root.stat().st_ctime_ns < brought_until_ns:
                self.remove_root(int(root.name))
        return self._drop(used_since_ns, brought_until_ns)

    def free(self) -> int:
        """Remove all images that no container has, however new; who wants one pulls it again.

        Returns how many layers were removed.
        """
        return self._drop(NEVER_NS, NEVER_NS)

    def layers_of(self, launch: int) -> tuple[Path, ...]:
        """Return the layers that are kept here for a container."""
        image = _read(self._roots / str(launch) / "image")
        names = image.layers if image is not None else ()
        return tuple(self.layers / name for name in names if "/" not in name)

    def _drop(self, used_since_ns: int, brought_until_ns: int) -> int:
        with self._keeping:
            images = [_read(path) for path in self._roots.glob("*/image")]
            running = {image.layers for image in images if image is not None}
            needed = {name for layers in running for name in layers}
            for path in self._records.iterdir():
                image = _read(path)
                if image is not None and image.layers in running:
                    os.utime(path)  # used just now
                elif image is None or _is_older(path, used_since_ns):
                    path.unlink(missing_ok=True)
                    continue
                needed.update(image.layers)
            dying = [
                name
                for name in os.listdir(self.layers)
                if name not in needed and (self.layers / name).stat().st_ctime_ns < brought_until_ns
            ]
            graves = [self._incoming / f"{name}.{os.urandom(4).hex()}" for name in dying]
            for name, grave in zip(dying, graves, strict=True):
                os.rename(self.layers / name, grave)
        for grave in graves:
            remove_tree(grave)
        return len(dying)

    def _pull_manifest(self, source: Source, manifest: Manifest, transfer: Transfer) -> Image:
        if manifest.config is None or not manifest.layers:
            raise ValueError("its manifest names no layers: is it an image?")
        if len(manifest.layers) > LAYERS_MAX:
            raise ValueError(f"it has {len(manifest.layers)} layers, at most {LAYERS_MAX} are used")
        with source.open_blob(manifest.config.digest) as blob:
            content = blob.read(MANIFEST_BYTES_MAX)
        check_digest(hashlib.sha256(content).hexdigest(), parse_digest(manifest.config.digest))
        found: Configuration = decode(content, Configuration, "its configuration")
        count = len(manifest.layers)
        layers = tuple(
            self._bring_layer(source, layer, f"pulling layer {number} of {count}", transfer)
            for number, layer in enumerate(manifest.layers, 1)
        )
        return Image(layers, found.config or Runtime())

    def _bring_layer(self, source: Source, layer: Descriptor, what: str, transfer: Transfer) -> str:
        digits = parse_digest(layer.digest)
        with self._turns.take(f"{source.place} {digits}", transfer):  # others may be quicker
            if (self.layers / digits).exists():
                return digits
            archive = self._incoming / f"{digits}.{os.urandom(4).hex()}.packed"
            transfer.progress.begin(what)
            try:
                with source.open_blob(layer.digest) as blob, archive.open("wb") as out:
                    check_digest(transfer.pour(blob, out), digits)
                return self.add_layer(archive, digits, transfer)
            finally:
                archive.unlink(missing_ok=True)

    def _is_whole(self, image: Image) -> bool:
        return all((self.layers / name).exists() for name in image.layers)


def _read(path: Path) -> Image | None:
    """What is in a record; None when it is gone, or a power cut has torn it."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=Image)
    except (OSError, msgspec.DecodeError):
        return None


def _is_older(path: Path, stamp_ns: int) -> bool:
    return path.stat().st_mtime_ns < stamp_ns


def _digest_of(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def _sync(directory: str) -> None:
    """Have the disk hold a tree before its name says that it is whole."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if libc.syncfs(handle) < 0:
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), directory)
    finally:
        os.close(handle)
