"""Types and parsing for OCI and Docker image manifests and configurations."""

from typing import Any

import msgspec

LAYERS_MAX = 128  # The most layers that the containerizer can mount.
MANIFEST_BYTES_MAX = 4 << 20
ACCEPTED = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
CONFIGURATIONS = (
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",  # Written by old versions of Docker.
    "",
)


class Platform(msgspec.Struct, frozen=True):
    """The platform that a manifest is built for."""

    architecture: str = ""
    os: str = ""
    variant: str = ""


class Descriptor(msgspec.Struct, frozen=True, rename="camel"):
    """A reference to a blob by its digest."""

    digest: str
    size: int = 0
    media_type: str = ""
    platform: Platform | None = None
    annotations: dict[str, str] = {}


class Manifest(msgspec.Struct, frozen=True, rename="camel"):
    """An image manifest (config and layers, lowest first) or an index of several manifests."""

    config: Descriptor | None = None
    layers: tuple[Descriptor, ...] = ()
    manifests: tuple[Descriptor, ...] = ()
    schema_version: int = 2


class Runtime(msgspec.Struct, frozen=True, rename="pascal"):
    """An image's defaults for running a container."""

    entrypoint: tuple[str, ...] | None = None
    cmd: tuple[str, ...] | None = None
    env: tuple[str, ...] | None = None
    working_dir: str = ""
    user: str = ""
    stop_signal: str = ""


def decode(content: bytes, kind: Any, label: str) -> Any:
    """Decode untrusted JSON as `kind`. A null field counts as absent, as the OCI specs say.

    `label` names the document in the error message.

    Raises: ValueError.
    """
    try:
        return msgspec.convert(_drop_nulls(msgspec.json.decode(content)), kind)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise ValueError(f"{label} cannot be read: {error}") from None


def decode_runtime(content: bytes) -> Runtime:
    """Return the defaults in an image's configuration blob.

    Raises: ValueError.
    """
    label = "the image configuration"
    fields = decode(content, _Configuration, label).config
    for name in ("Entrypoint", "Cmd"):  # Docker accepts a string in place of a list.
        if isinstance(fields.get(name), str):
            fields[name] = [fields[name]]
    if fields.get("Entrypoint") == [""]:  # This clears the entry point of the base image.
        del fields["Entrypoint"]
    runtime: Runtime = decode(msgspec.json.encode(fields), Runtime, label)
    return runtime


def check_image(manifest: Manifest) -> Descriptor:
    """Check that a manifest describes a usable image, and return its configuration's descriptor.

    Raises: ValueError.
    """
    if manifest.schema_version == 1:
        raise ValueError("the manifest has the obsolete schema 1; push the image again")
    if manifest.config is None:
        raise ValueError("the manifest has no configuration; it may not be an image")
    if manifest.config.media_type not in CONFIGURATIONS:
        kind = manifest.config.media_type[:80]
        raise ValueError(f"the manifest describes an artifact of type {kind!r}, not an image")
    if any(layer.media_type.endswith("+encrypted") for layer in manifest.layers):
        raise ValueError("the image has encrypted layers, which are not supported")
    check_layer_count(len({layer.digest for layer in manifest.layers}))
    return manifest.config


def check_layer_count(count: int) -> None:
    """Raise ValueError if a container cannot mount this many different layers."""
    if count > LAYERS_MAX:
        raise ValueError(f"the image has {count} layers; the limit is {LAYERS_MAX}")


class _Configuration(msgspec.Struct, frozen=True):
    config: dict[str, Any] = {}


def _drop_nulls(value: object) -> object:
    if isinstance(value, dict):
        return {key: _drop_nulls(each) for key, each in value.items() if each is not None}
    return [_drop_nulls(each) for each in value] if isinstance(value, list) else value
