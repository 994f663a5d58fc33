"""Sources: what a URI names, opened for reading; the web has a module of its own."""

import grp
import os
import pwd
import stat
import urllib.parse
from typing import IO

from agent.fetcher.extract.archive import Owner

OURS = ("", "file", "http", "https")  # no library opens these: they would miss our rules


def local_path(value: str) -> str:
    """The path of `file:///path` or `/path`; empty when it is neither."""
    split = urllib.parse.urlsplit(value)
    if split.scheme == "file" and split.netloc in ("", "localhost"):
        return urllib.parse.unquote(split.path)
    return value if not split.scheme and value.startswith("/") else ""


def check_scheme(value: str, schemes: tuple[str, ...]) -> None:
    """Raises: ValueError unless it is for a library, and the operator allows its scheme."""
    scheme = value.partition("://")[0]
    is_chain = "::" in value  # fsspec would open one thing within another, of any scheme
    if scheme in OURS or scheme not in schemes or is_chain:
        known = ", ".join(("http://", "https://", "file:///", *(f"{each}://" for each in schemes)))
        raise ValueError(f"only {known} and absolute paths are fetched here (see fetch_schemes)")


def open_file(path: str, reader: Owner, hidden: str = "") -> IO[bytes]:
    """A local file that `reader` may read and that is not below the directory `hidden`.

    Raises: ValueError, OSError.
    """
    source = os.open(path, os.O_PATH | os.O_CLOEXEC)  # some devices act as soon as they are opened
    try:
        found = os.fstat(source)
        if not stat.S_ISREG(found.st_mode):
            raise ValueError("not a regular file")
        place = os.readlink(f"/proc/self/fd/{source}")  # whatever links lead there by now
        if hidden and place.startswith(f"{hidden}/"):
            raise PermissionError("it is the agent's own")
        if reader is not None:
            _check_permits(place, found, reader[0])
        return open(f"/proc/self/fd/{source}", "rb")
    finally:
        os.close(source)


def check_directory(path: str, hidden: str) -> None:
    """Raises: ValueError unless a directory is there that neither holds `hidden` nor is in it."""
    if not os.path.isdir(path):
        raise ValueError("there is no such directory")
    if hidden and os.path.commonpath((path, hidden)) in (path, hidden):
        raise ValueError(f"it shows {hidden}, which is the agent's own")


def _check_permits(path: str, found: os.stat_result, uid: int) -> None:
    """Refuse what the agent may read and the task's user may not: the agent is no way around."""
    groups = groups_of(uid)
    if not _permits(found, uid, groups, 0o4):
        raise PermissionError(f"the task's user may not read {path} (root inside is nobody here)")
    parent = os.path.dirname(path)
    while True:
        if not _permits(os.stat(parent), uid, groups, 0o1):
            raise PermissionError(f"the task's user may not enter {parent}")
        if parent == "/":
            return
        parent = os.path.dirname(parent)


def groups_of(uid: int) -> frozenset[int]:
    """The groups of a user, none when the user has no account here."""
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
