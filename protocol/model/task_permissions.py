"""Permissions: what tasks may ask of their isolation, in words that agents' operators allow.

| permission | lets a task |
|---|---|
| `capability:NET_ADMIN` | have that capability of the machine's root |
| `unfiltered` | make any system call |
| `writable-root` | change the machine's files |
| `pinned` | have cpus that no other pinned task runs on |
| `path:/data`, `path:/data:ro` | see what is there or below, run in it; change it, unless `ro` |
| `device:/dev/fuse` | use that device |
| `user:web` | run as that user of the machine; the agent's default needs none |

`*` at the end stands for anything: `capability:*`, `path:/*`, `device:/dev/nvidia*`.
"""

import posixpath
from collections.abc import Collection, Iterable

from protocol.messages.values import Container, Isolation
from protocol.model.capabilities import CAPABILITIES

PROCESS_LIMITS = (
    *("AS", "CORE", "CPU", "DATA", "FSIZE", "MEMLOCK", "MSGQUEUE", "NICE", "NOFILE", "NPROC"),
    *("RTPRIO", "RTTIME", "SIGPENDING", "STACK"),
)
ALLOWS = "allows:"  # begins each permission in what an agent registers of its isolation
ITEMS_MAX = 64  # of each kind
PATH_CHARACTERS_MAX = 240  # with its kind it is one word of an agent's registration
IO_WEIGHT_MAX = 1000
WORDS = ("unfiltered", "writable-root", "pinned")
USER = "user:"
KINDS = ("capability:", "path:/", "device:/dev/", USER)


def fault_of_isolation(isolation: Isolation) -> str:
    """Return why nobody can have such an isolation; empty when somebody may."""
    if isolation == Isolation():
        return ""
    for name in isolation.capabilities:
        if name not in CAPABILITIES:
            return f"{name[:40]!r} is no capability; they are called NET_ADMIN, SYS_PTRACE, …"
    for limit in isolation.process_limits:
        if limit.name not in PROCESS_LIMITS:
            return f"{limit.name[:40]!r} is no limit of processes: {', '.join(PROCESS_LIMITS)}"
        if limit.soft > limit.hard:
            return f"the soft limit {limit.name} is above the hard one"
    paths = [*isolation.devices]
    for bind in isolation.host_paths:
        paths += (bind.source, bind.path or bind.source)
    for path in paths:
        if fault := _fault_of_path(path):
            return f"{path[:80]!r}: {fault}"
    if other := [path for path in isolation.devices if not path.startswith("/dev/")]:
        return f"device {other[0]!r} is not below /dev"
    sizes = map(len, (isolation.capabilities, isolation.process_limits, isolation.host_paths))
    if max(*sizes, len(isolation.devices)) > ITEMS_MAX:
        return f"it asks for more than {ITEMS_MAX} things of one kind"
    if not 0 <= isolation.io_weight <= IO_WEIGHT_MAX:
        return f"the weight of its io is {isolation.io_weight}, not 1 to {IO_WEIGHT_MAX}"
    return ""


def _fault_of_path(path: str) -> str:
    if not path.startswith("/") or posixpath.normpath(path) != path or path.startswith("//"):
        return "it is no plain path from the root"
    if path == "/" or not path.isprintable():
        return "it cannot be shown to a task"
    return "it is too long" if len(path) > PATH_CHARACTERS_MAX else ""


def directory_of(image: str) -> str:
    """Return the directory of the agent's machine that `dir:/PATH` means; empty: another image."""
    kind, _, path = image.partition("@")[0].partition(":")
    return posixpath.normpath(path) if kind == "dir" and path.startswith("/") else ""


def find_forbidden(container: Container, allowed: Collection[str], user: str = "") -> str:
    """Return the first permission that a task needs and that is not allowed; empty: none.

    `user`: whom it names; in an image it means one of the image's, who is nobody on the machine.
    """
    if not container.image.name and not may_be(user, allowed):
        return USER + user
    isolation = container.isolation
    needed = [f"capability:{name}" for name in isolation.capabilities]
    flags = (isolation.is_unfiltered, isolation.is_root_writable, isolation.is_pinned)
    needed += [word for word, is_asked in zip(WORDS, flags, strict=True) if is_asked]
    needed += [f"device:{path}" for path in isolation.devices]
    for path in isolation.host_paths:
        needed.append(f"path:{path.source}" + (":ro" if path.is_read_only else ""))
    if root := directory_of(container.image.name):
        needed.append(f"path:{root}:ro")
    return next((word for word in needed if not _is_allowed(word, allowed)), "")


def may_be(user: str, allowed: Collection[str]) -> bool:
    """Whether a task may be a user of the machine.

    Agents that are root allow at least one. Others, and old ones, allow none and look themselves.
    """
    users = [permission for permission in allowed if permission.startswith(USER)]
    return not user or not users or _is_allowed(USER + user, users)


def _is_allowed(word: str, allowed: Collection[str]) -> bool:
    return any(_covers(permission, word) for permission in allowed)


def _covers(permission: str, word: str) -> bool:
    is_path = word.startswith("path:")
    if is_path and permission.endswith(":ro"):
        if not word.endswith(":ro"):
            return False
        permission = permission.removesuffix(":ro")
    if is_path:
        word = word.removesuffix(":ro")
    if permission.endswith("*"):
        return word.startswith(permission[:-1])
    return word == permission or (is_path and word.startswith(f"{permission}/"))


def permissions_of(enforced: Iterable[str]) -> tuple[str, ...]:
    """Return what an agent allows, as it tells with what it enforces."""
    told = (each.removeprefix(ALLOWS) for each in enforced if each.startswith(ALLOWS))
    return tuple(told)


def texts_of(isolation: Isolation) -> list[str]:
    """Return all texts of an isolation, for who must know how large it is."""
    texts = [*isolation.capabilities, *isolation.devices]
    texts += [limit.name for limit in isolation.process_limits]
    for bind in isolation.host_paths:
        texts += (bind.source, bind.path)
    return texts


def fault_of_permission(permission: str) -> str:
    """Return why an operator cannot mean this; empty when it is a permission."""
    if permission in WORDS or len(permission) > PATH_CHARACTERS_MAX:
        return "" if permission in WORDS else "it is too long"
    kind = next((kind for kind in KINDS if permission.startswith(kind)), "")
    name = permission.removeprefix("capability:")
    if (
        not kind
        or permission == USER
        or (kind == "capability:" and name not in (*CAPABILITIES, "*"))
    ):
        names = "capability:NAME, path:/PATH, device:/dev/NAME, user:NAME"
        return f"it is none of {', '.join(WORDS)}, {names}"
    return ""
