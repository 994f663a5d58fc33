"""References: how a task names its image.

debian:12  team/app@sha256:…          of the operator's registry
registry.example:5000/team/app:1.2    of that registry
oci:/srv/images/app:1.2               of an OCI layout, a directory here or served by http(s)
/srv/app.tar  https://host/app.tgz    an archive: of a layout, of `docker save`, or of plain files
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
DOCKER = "docker.io"  # what people mean by a name without a host
LATEST = "latest"
HOST_WITH_PORT = re.compile(r"[^:]+:\d+(?![^:])")


class Kind(Enum):
    """Where an image comes from."""

    REGISTRY = 1
    LAYOUT = 2
    ARCHIVE = 3
    DIRECTORY = 4


@dataclass(frozen=True, slots=True)
class Reference:
    """`place`: host and repository, path or address; of tag and digest the digest counts."""

    kind: Kind
    place: str
    tag: str = ""
    digest: str = ""  # the hexadecimal digits

    @property
    def host(self) -> str:
        """Of a registry."""
        return self.place.partition("/")[0]

    @property
    def repository(self) -> str:
        return self.place.partition("/")[2]


def parse_reference(text: str, registry: str = DOCKER) -> Reference:
    """Return what an image's name means; `registry` is for names without a host.

    It may be a host, or the beginning of the place of layouts such as oci:/srv/images.
    Raises: ValueError.
    """
    name, at, digest = text.rpartition("@")
    if not at or ("://" in name and not digest.startswith(f"{KIND}:")):  # of a login there
        name, at = text, ""
    digits = parse_digest(digest) if at else ""
    if not name or not name.isprintable() or " " in name:
        raise ValueError(f"{text[:80]!r} is no name of an image")
    if directory := directory_of(name):
        return Reference(Kind.DIRECTORY, directory)
    if name.startswith(("/", "file:///", "http://", "https://")):
        return Reference(Kind.ARCHIVE, name, digest=digits)
    if name.startswith("oci:"):
        place, tag = _split_tag(name.removeprefix("oci:"))
        return Reference(Kind.LAYOUT, place, tag, digits)
    place, tag = _split_tag(name)
    first, slash, _ = place.partition("/")
    has_host = bool(slash) and ("." in first or ":" in first or first == "localhost")
    if not has_host and registry.startswith("oci:"):
        return Reference(Kind.LAYOUT, f"{registry.removeprefix('oci:')}/{place}", tag, digits)
    if not has_host:
        is_official = registry == DOCKER and not slash
        place = f"{registry}/library/{place}" if is_official else f"{registry}/{place}"
    if not REPOSITORY.fullmatch(place.partition("/")[2]):
        raise ValueError(f"{text[:80]!r} is no name of an image: small letters, digits and ._-/")
    return Reference(Kind.REGISTRY, place, tag or ("" if digits else LATEST), digits)


def name_in_full(text: str, registry: str) -> str:
    """Return an image's name with the registry that it leaves out; any other as it is."""
    try:
        reference = parse_reference(text, registry)
    except ValueError:
        return text
    if reference.kind not in (Kind.REGISTRY, Kind.LAYOUT):
        return text
    place = f"oci:{reference.place}" if reference.kind is Kind.LAYOUT else reference.place
    tag = f":{reference.tag}" if reference.tag else ""
    return f"{place}{tag}" + (f"@sha256:{reference.digest}" if reference.digest else "")


def _split_tag(name: str) -> tuple[str, str]:
    """Part a tag off the last component; ports stand before it."""
    head, slash, last = name.rpartition("/")
    host = ""
    if head.endswith(":/") and (found := HOST_WITH_PORT.match(last)):  # the port is no tag
        host, last = found[0], last[found.end() :]
    last, colon, tag = last.partition(":")
    if colon and not TAG.fullmatch(tag):
        raise ValueError(f"{tag[:80]!r} is no tag of an image")
    return f"{head}{slash}{host}{last}", tag
