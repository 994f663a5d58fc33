"""Image sources that are files: OCI image layouts and the output of `docker save`."""

import hashlib
import json
import os
from collections.abc import Callable
from typing import IO, Any

from agent.images.listing import INDEX, SAVED
from agent.images.manifests import MANIFEST_BYTES_MAX, Descriptor, Manifest, decode
from agent.images.platforms import choose_platform
from protocol.model.digests import parse_digest

TAG = "org.opencontainers.image.ref.name"
NAME = "io.containerd.image.name"

OpenFile = Callable[[str], IO[bytes]]


class Layout:
    """An OCI image layout whose files are read through `open_file`."""

    def __init__(self, location: str, open_file: OpenFile) -> None:
        self.location = location
        self._open_file = open_file

    def resolve(self, tag: str) -> str:
        """Return a tag's digest. An empty tag selects the default image.

        Raises: ValueError, OSError.
        """
        with self._open_file(INDEX) as file:
            index = decode(file.read(MANIFEST_BYTES_MAX), Manifest, INDEX)
        return find_tag(index.manifests, tag).digest

    def read_manifest(self, name: str) -> bytes:
        """Return the manifest of a tag or digest. An empty name selects the default image.

        Raises: ValueError, OSError.
        """
        with self.open_blob(name if name.startswith("sha256:") else self.resolve(name)) as file:
            return file.read(MANIFEST_BYTES_MAX)

    def open_blob(self, digest: str) -> IO[bytes]:
        return self._open_file(f"blobs/sha256/{parse_digest(digest)}")


class SavedImages:
    """An extracted archive in the legacy format of `docker save` and `podman save`."""

    def __init__(self, directory: str) -> None:
        self.location = directory
        self._paths: dict[str, str] = {}  # Digest → path of the blob.

    def read_manifest(self, name: str) -> bytes:
        """Build the manifest that a registry would serve for the image.

        Raises: ValueError, OSError.
        """
        with self._open(SAVED) as file:
            images = decode(file.read(MANIFEST_BYTES_MAX), list[dict[str, object]], SAVED)
        for image in images:
            tags = [str(tag).rpartition(":")[2] for tag in _list(image.get("RepoTags"))]
            if (not name and len(images) == 1) or name in tags:
                layers = [self._describe(str(each)) for each in _list(image.get("Layers"))]
                config = self._describe(str(image.get("Config")))
                return json.dumps({"config": config, "layers": layers}).encode()
        raise ValueError(f"the archive has {len(images)} images, but none with the tag {name!r}")

    def open_blob(self, digest: str) -> IO[bytes]:
        return self._open(self._paths[digest])

    def _describe(self, path: str) -> dict[str, object]:
        with self._open(path) as file:
            found: Any = file  # A BufferedReader, although typed as IO.
            digest = f"sha256:{hashlib.file_digest(found, 'sha256').hexdigest()}"
            self._paths[digest] = path
            return {"digest": digest, "size": os.fstat(file.fileno()).st_size}

    def _open(self, path: str) -> IO[bytes]:
        return open_below(self.location, path)


def open_below(directory: str, path: str) -> IO[bytes]:
    """Open an untrusted relative path, which must resolve to a file inside `directory`.

    Raises: ValueError, OSError.
    """
    found = os.path.realpath(os.path.join(directory, path))
    if os.path.commonpath((found, os.path.realpath(directory))) != os.path.realpath(directory):
        raise ValueError(f"{path!r} leads out of the image")
    return open(found, "rb")


def find_tag(manifests: tuple[Descriptor, ...], tag: str) -> Descriptor:
    """Return the manifest of `tag` for this platform. The default is the only tag, or "latest".

    Raises: ValueError.
    """
    tags = {each.annotations.get(TAG, each.annotations.get(NAME, "")) for each in manifests}
    if not tag and len(tags) == 1:
        return choose_platform(manifests)
    wanted = tag or "latest"
    found = tuple(
        each
        for each in manifests
        if wanted in (_tag_of(each.annotations.get(TAG)), _tag_of(each.annotations.get(NAME)))
    )
    if not found:
        known = ", ".join(sorted(filter(None, tags))[:10])
        raise ValueError(f"no image has the tag {wanted!r}; available tags: {known or 'none'}")
    return choose_platform(found)


def _tag_of(name: str | None) -> str:
    return (name or "").rpartition(":")[2]


def _list(value: object) -> list[object]:
    return value if isinstance(value, list) else []
