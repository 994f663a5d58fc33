"""Validate a task's isolation options and check them against an agent's permissions.

The agent's operator grants these permissions:

- `capability:NET_ADMIN`: hold that Linux capability on the host.
- `unfiltered`: run without the seccomp filter.
- `writable-root`: modify the host's file system.
- `pinned`: run on CPUs that no other pinned task uses.
- `path:/data`: mount that path or one below it, or use it as the root. `path:/data:ro` allows only
  read-only use.
- `device:/dev/fuse`: use that device.
- `user:web`: run as that host user. The agent's default user needs no permission.

A trailing `*` is a wildcard: `capability:*`, `path:/*`, `device:/dev/nvidia*`.
"""

import posixpath
from collections.abc import Collection, Iterable

from protocol.messages.values import Container, Isolation
from protocol.model.capabilities import CAPABILITIES

PROCESS_LIMITS = (
    *("AS", "CORE", "CPU", "DATA", "FSIZE", "MEMLOCK", "MSGQUEUE", "NICE", "NOFILE", "NPROC"),
    *("RTPRIO", "RTTIME", "SIGPENDING", "STACK"),
)
ALLOWS = "allows:"  # The prefix of a permission in the `isolation` list of an agent's registration.
ITEMS_MAX = 64  # Per list in `Isolation`.
# With its prefix, a path must fit in one item of an agent's registration.
PATH_CHARACTERS_MAX = 240
IO_WEIGHT_MAX = 1000
FLAG_PERMISSIONS = ("unfiltered", "writable-root", "pinned")
USER = "user:"
KINDS = ("capability:", "path:/", "device:/dev/", USER)


def validate_isolation(isolation: Isolation) -> str:
    """Return an error message if the options are invalid on any agent, otherwise ""."""
    if isolation == Isolation():
        return ""
    for name in isolation.capabilities:
        if name not in CAPABILITIES:
            return f"unknown capability {name[:40]!r}; use names such as NET_ADMIN or SYS_PTRACE"
    for limit in isolation.process_limits:
        if limit.name not in PROCESS_LIMITS:
            return f"unknown process limit {limit.name[:40]!r}; use {', '.join(PROCESS_LIMITS)}"
        if limit.soft > limit.hard:
            return f"the soft limit {limit.name} is above the hard one"
    paths = [*isolation.devices]
    for bind in isolation.host_paths:
        paths += (bind.source, bind.path or bind.source)
    for path in paths:
        if error_text := _validate_path(path):
            return f"{path[:80]!r}: {error_text}"
    if other := [path for path in isolation.devices if not path.startswith("/dev/")]:
        return f"device {other[0]!r} is not below /dev"
    sizes = map(len, (isolation.capabilities, isolation.process_limits, isolation.host_paths))
    if max(*sizes, len(isolation.devices)) > ITEMS_MAX:
        return (
            f"at most {ITEMS_MAX} each of capabilities, limits, host paths and devices are allowed"
        )
    if not 0 <= isolation.io_weight <= IO_WEIGHT_MAX:
        return f"the I/O weight is {isolation.io_weight}; it must be 1 to {IO_WEIGHT_MAX}"
    return ""


def _validate_path(path: str) -> str:
    if not path.startswith("/") or posixpath.normpath(path) != path or path.startswith("//"):
        return "the path must be absolute and normalized"
    if path == "/" or not path.isprintable():
        return "the path cannot be mounted in a task"
    return "it is too long" if len(path) > PATH_CHARACTERS_MAX else ""


def directory_of(image: str) -> str:
    """Return the host directory of a `dir:/PATH` image, or "" for any other image."""
    kind, _, path = image.partition("@")[0].partition(":")
    return posixpath.normpath(path) if kind == "dir" and path.startswith("/") else ""


def find_forbidden(container: Container, allowed: Collection[str], user: str = "") -> str:
    """Return the first permission that a task needs and `allowed` lacks, or "" if there is none.

    With an image, `user` is a user of the image and needs no permission, because a user namespace
    maps it to an unprivileged host UID.
    """
    if not container.image.name and not may_run_as(user, allowed):
        return USER + user
    isolation = container.isolation
    needed = [f"capability:{name}" for name in isolation.capabilities]
    flags = (isolation.is_unfiltered, isolation.is_root_writable, isolation.is_pinned)
    needed += [
        required for required, is_asked in zip(FLAG_PERMISSIONS, flags, strict=True) if is_asked
    ]
    needed += [f"device:{path}" for path in isolation.devices]
    for path in isolation.host_paths:
        needed.append(f"path:{path.source}" + (":ro" if path.is_read_only else ""))
    if root := directory_of(container.image.name):
        needed.append(f"path:{root}:ro")
    return next((required for required in needed if not _is_allowed(required, allowed)), "")


def may_run_as(user: str, allowed: Collection[str]) -> bool:
    """Return whether a task may run as the given host user.

    An agent that runs as root grants at least one `user:` permission. Unprivileged and older agents
    grant none, and check the user themselves at launch.
    """
    users = [permission for permission in allowed if permission.startswith(USER)]
    return not user or not users or _is_allowed(USER + user, users)


def _is_allowed(required: str, allowed: Collection[str]) -> bool:
    return any(_covers(permission, required) for permission in allowed)


def _covers(permission: str, required: str) -> bool:
    is_path = required.startswith("path:")
    if is_path and permission.endswith(":ro"):
        if not required.endswith(":ro"):
            return False
        permission = permission.removesuffix(":ro")
    if is_path:
        required = required.removesuffix(":ro")
    if permission.endswith("*"):
        return required.startswith(permission[:-1])
    return required == permission or (is_path and required.startswith(f"{permission}/"))


def permissions_of(enforced: Iterable[str]) -> tuple[str, ...]:
    """Extract an agent's permissions from the `isolation` list of its registration."""
    permissions = (each.removeprefix(ALLOWS) for each in enforced if each.startswith(ALLOWS))
    return tuple(permissions)


def texts_of(isolation: Isolation) -> list[str]:
    """Return every string in the isolation options, for size checks."""
    texts = [*isolation.capabilities, *isolation.devices]
    texts += [limit.name for limit in isolation.process_limits]
    for bind in isolation.host_paths:
        texts += (bind.source, bind.path)
    return texts


def validate_permission(permission: str) -> str:
    """Return an error message if the text is not a valid permission, otherwise ""."""
    if permission in FLAG_PERMISSIONS or len(permission) > PATH_CHARACTERS_MAX:
        return "" if permission in FLAG_PERMISSIONS else "it is too long"
    kind = next((kind for kind in KINDS if permission.startswith(kind)), "")
    name = permission.removeprefix("capability:")
    if (
        not kind
        or permission == USER
        or (kind == "capability:" and name not in (*CAPABILITIES, "*"))
    ):
        names = "capability:NAME, path:/PATH, device:/dev/NAME, user:NAME"
        return f"expected one of {', '.join(FLAG_PERMISSIONS)}, {names}"
    return ""
