"""Ids of apps, pods and groups, which are paths such as `/shop/web`."""

import posixpath
import re
from collections.abc import Iterator

from schedulers.services.errors import Invalid

ROOT = "/"
CHARACTERS_MAX = 128  # The id is also the task's discovery name, which has this limit.
DEPTH_MAX = 12
_SEGMENT = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_ROUTE_NAMES = ("restart", "tasks", "versions")


def absolute(text: str, base: str = ROOT) -> str:
    """Return the canonical form of a path that may be relative to the group `base`."""
    return posixpath.normpath("/" + posixpath.join(base, text).lstrip("/"))


def resolve(text: str, base: str = ROOT, field: str = "/id") -> str:
    """Return the canonical form of a valid id. Raises: Invalid."""
    path = absolute(text, base)
    if len(path) > CHARACTERS_MAX or path.count("/") > DEPTH_MAX:
        limits = f"{CHARACTERS_MAX} characters and {DEPTH_MAX} levels"
        raise Invalid(field, f"the id {path[:40]!r}… is too long; the limits are {limits}")
    if not all(map(_SEGMENT.fullmatch, filter(None, path.split("/")))):
        rule = "lowercase letters, digits, hyphens and dots, with a letter or digit at each end"
        raise Invalid(field, f"invalid id {path!r}; each part must consist of {rule}")
    return path


def resolve_service(text: str, base: str = ROOT) -> str:
    """Return the canonical id of an app or pod. Raises: Invalid."""
    path = resolve(text, base)
    if not text or path == ROOT:
        raise Invalid("/id", "an id such as /web is required")
    if posixpath.basename(path) in _ROUTE_NAMES:
        raise Invalid("/id", f"an id cannot end in {', '.join(_ROUTE_NAMES)}, which are routes")
    return path


def parent(path: str) -> str:
    """Return the group that holds `path`."""
    return posixpath.dirname(path)


def dns_name(path: str) -> str:
    """Return the name below the discovery domain. `/shop/web` and `/web.shop` have the same one."""
    return ".".join(reversed(path.strip("/").split("/")))


def ancestors(path: str) -> Iterator[str]:
    """Yield the groups above `path`, from the nearest to the root."""
    while path != ROOT:
        path = parent(path)
        yield path
