"""Types and parsing for OCI and Docker image manifests and configurations."""

import platform
from typing import Any

import msgspec

LAYERS_MAX = 128  # The most layers that the containerizer can mount.
MANIFEST_BYTES_MAX = 4 << 20
MACHINES = {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}
ACCEPTED = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)


class Platform(msgspec.Struct, frozen=True):
    """The platform that a manifest is built for."""

    architecture: str = ""
    os: str = ""


class Descriptor(msgspec.Struct, frozen=True, rename="camel"):
    """A reference to a blob by its digest."""

    digest: str
    size: int = 0
    media_type: str = ""
    platform: Platform | None = None
    annotations: dict[str, str] = {}


class Manifest(msgspec.Struct, frozen=True):
    """An image manifest (config and layers, lowest first) or an index of several manifests."""

    config: Descriptor | None = None
    layers: tuple[Descriptor, ...] = ()
    manifests: tuple[Descriptor, ...] = ()


class Runtime(msgspec.Struct, frozen=True, rename="pascal"):
    """An image's defaults for running a container."""

    entrypoint: tuple[str, ...] | None = None
    cmd: tuple[str, ...] | None = None
    env: tuple[str, ...] | None = None
    working_dir: str = ""
    user: str = ""


class Configuration(msgspec.Struct, frozen=True):
    """An image's configuration blob."""

    config: Runtime | None = None


def decode(content: bytes, kind: Any, label: str) -> Any:
    """Decode untrusted JSON as `kind`. `label` names the document in the error message.

    Raises: ValueError.
    """
    try:
        return msgspec.json.decode(content, type=kind)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"{label} cannot be read: {error}") from None


def choose_platform(manifests: tuple[Descriptor, ...]) -> Descriptor:
    """Return the manifest for this host's platform.

    Raises: ValueError.
    """
    machine = MACHINES.get(platform.machine(), platform.machine())
    for each in manifests:
        if each.platform is None or (each.platform.os, each.platform.architecture) == (
            "linux",
            machine,
        ):
            return each
    known = sorted(
        {f"{each.platform.os}/{each.platform.architecture}" for each in manifests if each.platform}
    )
    raise ValueError(f"no image for linux/{machine}; available: {', '.join(known) or 'none'}")
