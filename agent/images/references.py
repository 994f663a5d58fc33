"""Parses image references, which have these forms:

debian:12  team/app@sha256:…          in the agent's default registry
registry.example:5000/team/app:1.2    in the given registry
oci:/srv/images/app:1.2               an OCI layout, in a directory or served over HTTP(S)
/srv/app.tar  https://host/app.tgz    an archive of a layout, `docker save` or a root
dir:/srv/root                         a directory on the agent
"""

import re
from dataclasses import dataclass
from enum import Enum

from protocol.model.digests import KIND, parse_digest
from protocol.model.task_permissions import directory_of

REPOSITORY = re.compile(
    r"[a-z0-9]+(?:(?:\.|_{1,2}|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:[._-]+[a-z0-9]+)*)*"
)
TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,127}")
DOCKER = "docker.io"  # The conventional registry for names without a host.
DOCKER_ALIASES = (DOCKER, "index.docker.io", "registry-1.docker.io", "registry.hub.docker.com")
HOST = re.compile(r"(?:[a-z0-9_][a-z0-9_.-]*|\[[0-9a-f:.]+\])(?::[0-9]{1,5})?")
NAME_CHARS_MAX = 255  # The limit of Docker and of most registries.
LATEST = "latest"
HOST_WITH_PORT = re.compile(r"[^:]+:\d+(?![^:])")


class Kind(Enum):
    """The type of an image source."""

    REGISTRY = 1
    LAYOUT = 2
    ARCHIVE = 3
    DIRECTORY = 4


@dataclass(frozen=True, slots=True)
class Reference:
    """A parsed reference. `location` is host/repository, a path or a URL. The digest wins."""

    kind: Kind
    location: str
    tag: str = ""
    digest: str = ""  # Hexadecimal, without the "sha256:" prefix.

    @property
    def host(self) -> str:
        """The registry's host."""
        return self.location.partition("/")[0]

    @property
    def repository(self) -> str:
        return self.location.partition("/")[2]


def parse_reference(text: str, registry: str = DOCKER) -> Reference:
    """Parse an image reference.

    `registry` applies to names without a host. It is a host, or a prefix for OCI layouts such as
    oci:/srv/images.

    Raises: ValueError.
    """
    name, at, digest = text.rpartition("@")
    # The "@" may belong to credentials in a URL.
    if not at or ("://" in name and not digest.startswith(f"{KIND}:")):
        name, at = text, ""
    digits = parse_digest(digest) if at else ""
    if not name or not name.isprintable() or " " in name:
        raise ValueError(f"invalid image name {text[:80]!r}")
    if directory := directory_of(name):
        return Reference(Kind.DIRECTORY, directory)
    if name.startswith(("/", "file:///", "http://", "https://")):
        return Reference(Kind.ARCHIVE, name, digest=digits)
    if name.startswith("oci:"):
        location, tag = _split_tag(name.removeprefix("oci:"))
        return Reference(Kind.LAYOUT, location, tag, digits)
    location, tag = _split_tag(name.removeprefix("docker://"))
    first, slash, _ = location.partition("/")
    # As with Docker, a first component that cannot be part of a repository name is a host.
    is_host = "." in first or ":" in first or first == "localhost" or first != first.lower()
    if not (slash and is_host):
        if registry.startswith("oci:"):
            directory = registry.removeprefix("oci:").rstrip("/")
            return Reference(Kind.LAYOUT, f"{directory}/{location}", tag, digits)
        location = f"{registry.removeprefix('https://').rstrip('/')}/{location}"
    host, _, repository = location.partition("/")
    host = host.lower()
    if host in DOCKER_ALIASES:
        host, repository = DOCKER, repository if "/" in repository else f"library/{repository}"
    if not HOST.fullmatch(host):
        raise ValueError(f"invalid image name {text[:80]!r}: the registry must be HOST[:PORT]")
    if len(repository) > NAME_CHARS_MAX or not REPOSITORY.fullmatch(repository):
        raise ValueError(
            f"invalid image name {text[:80]!r}: "
            f"use at most {NAME_CHARS_MAX} lowercase letters, digits and ._-/"
        )
    return Reference(
        Kind.REGISTRY, f"{host}/{repository}", tag or ("" if digits else LATEST), digits
    )


def name_in_full(text: str, registry: str) -> str:
    """Return a reference with the default registry filled in. Other names are unchanged."""
    try:
        reference = parse_reference(text, registry)
    except ValueError:
        return text
    if reference.kind not in (Kind.REGISTRY, Kind.LAYOUT):
        return text
    location = f"oci:{reference.location}" if reference.kind is Kind.LAYOUT else reference.location
    tag = f":{reference.tag}" if reference.tag else ""
    return f"{location}{tag}" + (f"@sha256:{reference.digest}" if reference.digest else "")


def _split_tag(name: str) -> tuple[str, str]:
    """Split the tag off the last path component."""
    head, slash, last = name.rpartition("/")
    host = ""
    if head.endswith(":/") and (found := HOST_WITH_PORT.match(last)):  # A URL's port is not a tag.
        host, last = found[0], last[found.end() :]
    last, colon, tag = last.partition(":")
    if colon and not TAG.fullmatch(tag):
        raise ValueError(f"invalid image tag {tag[:80]!r}")
    return f"{head}{slash}{host}{last}", tag
