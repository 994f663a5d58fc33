"""Checks the schemes of URIs, and opens local files with the permissions of the task's user."""

import grp
import os
import pwd
import stat
import urllib.parse
from typing import IO

from agent.fetcher.extract.archive import Owner

# Never passed to fsspec, which would bypass the access checks.
OURS = ("", "file", "http", "https")


def local_path(value: str) -> str:
    """Return the path of `file:///path` or `/path`, or "" for any other URI."""
    split = urllib.parse.urlsplit(value)
    if split.scheme == "file" and split.netloc in ("", "localhost"):
        return urllib.parse.unquote(split.path)
    return value if not split.scheme and value.startswith("/") else ""


def check_scheme(value: str, schemes: tuple[str, ...]) -> None:
    """Raise ValueError unless the URI has an fsspec scheme that the operator allows."""
    scheme = value.partition("://")[0]
    is_chain = "::" in value  # An fsspec URL chain could reach any other scheme.
    if scheme in OURS or scheme not in schemes or is_chain:
        known = ", ".join(("http://", "https://", "file:///", *(f"{each}://" for each in schemes)))
        raise ValueError(f"only {known} and absolute paths can be fetched (see fetch_schemes)")


def open_file(path: str, reader: Owner, hidden: str = "") -> IO[bytes]:
    """Open a local file that `reader` may read and that is not below the directory `hidden`.

    Raises: ValueError, OSError.
    """
    # O_PATH, because opening a device can have side effects.
    source = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        found = os.fstat(source)
        if not stat.S_ISREG(found.st_mode):
            raise ValueError("not a regular file")
        real_path = os.readlink(
            f"/proc/self/fd/{source}"
        )  # The real path, with all symlinks resolved.
        if hidden and real_path.startswith(f"{hidden}/"):
            raise PermissionError("the file is inside the agent's work directory")
        if reader is not None:
            _check_permits(real_path, found, reader[0])
        return open(f"/proc/self/fd/{source}", "rb")
    finally:
        os.close(source)


def check_directory(path: str, hidden: str) -> None:
    """Raise ValueError unless `path` is a directory that does not overlap `hidden`."""
    if not os.path.isdir(path):
        raise ValueError("no such directory")
    if hidden and os.path.commonpath((path, hidden)) in (path, hidden):
        raise ValueError(f"the directory overlaps the agent's work directory {hidden}")


def _check_permits(path: str, found: os.stat_result, uid: int) -> None:
    """Raise PermissionError unless the user `uid` could read the file without the agent's help."""
    groups = groups_of(uid)
    if not _permits(found, uid, groups, 0o4):
        raise PermissionError(f"the task's user may not read {path} (root tasks read as UID 65534)")
    parent = os.path.dirname(path)
    while True:
        if not _permits(os.stat(parent), uid, groups, 0o1):
            raise PermissionError(f"the task's user may not enter {parent}")
        if parent == "/":
            return
        parent = os.path.dirname(parent)


def groups_of(uid: int) -> frozenset[int]:
    """Return a user's GIDs, or none if the user has no account on this host."""
    try:
        account = pwd.getpwuid(uid)
    except KeyError:
        return frozenset()
    members = (group.gr_gid for group in grp.getgrall() if account.pw_name in group.gr_mem)
    return frozenset((account.pw_gid, *members))


def _permits(found: os.stat_result, uid: int, groups: frozenset[int], bit: int) -> bool:
    if found.st_uid == uid:
        return bool(found.st_mode & bit << 6)
    if found.st_gid in groups:
        return bool(found.st_mode & bit << 3)
    return bool(found.st_mode & bit)
