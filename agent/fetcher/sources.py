"""Checks the schemes of URIs, and opens local files with the permissions of the task's user."""

import grp
import os
import pwd
import stat
import urllib.parse
from typing import IO

from agent.fetcher.extract.archive import Owner
from agent.fetcher.masked_paths import MaskedPaths

# Never passed to fsspec, which would bypass the access checks.
OURS = ("", "file", "local", "http", "https")


def local_path(value: str, schemes: tuple[str, ...] = ()) -> str:
    """Return the path of `file:///path` or `/path`, or "" for any other URI.

    If the operator allows fsspec's scheme `local`, its URIs are paths too, with the same checks.
    """
    if "local" in schemes and value.startswith("local:///"):
        return value.removeprefix("local://")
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


def open_file(path: str, reader: Owner, masked: MaskedPaths) -> IO[bytes]:
    """Open a local file that `reader` may read and that is not masked in tasks.

    Raises: ValueError, OSError.
    """
    masked.check_file(os.path.realpath(path))  # The error must not reveal whether the file exists.
    # O_PATH, because opening a device can have side effects.
    source = os.open(path, os.O_PATH | os.O_CLOEXEC)
    try:
        found = os.fstat(source)
        if not stat.S_ISREG(found.st_mode):
            raise ValueError("not a regular file")
        # Check the opened file too, because a symbolic link can change at any time.
        real_path = os.readlink(f"/proc/self/fd/{source}")
        masked.check_file(real_path)
        if not _is_at(real_path, found):
            raise PermissionError("the file was deleted, or is private to another process")
        if reader is not None:
            _check_permits(real_path, found, reader[0])
        return open(f"/proc/self/fd/{source}", "rb")
    finally:
        os.close(source)


def check_directory(path: str, masked: MaskedPaths) -> None:
    """Raise ValueError unless `path` is a directory that overlaps no masked path."""
    masked.check_directory(path)
    if not os.path.isdir(path):
        raise ValueError("no such directory")


def _is_at(path: str, found: os.stat_result) -> bool:
    """Return whether the agent finds the same file at `path`.

    A link such as /proc/PID/root leads into a container, where the path means another file.
    """
    try:
        return os.path.samestat(os.lstat(path), found)
    except OSError:
        return False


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
