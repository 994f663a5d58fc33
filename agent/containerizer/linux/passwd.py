"""Accounts: who a user is, on this machine or in a root file system of the container's own."""

import os
import pwd
from collections.abc import Callable, Iterator
from typing import NamedTuple

from agent.containerizer.runtime_dir import StepError

FILE_BYTES_MAX = 1 << 20  # of accounts
ID_MAX = (1 << 32) - 2  # one more means nobody to the kernel


class Account(NamedTuple):
    """Whom to become."""

    uid: int
    gid: int
    groups: tuple[int, ...] = ()
    home: str = "/"


ROOT = Account(0, 0)


def find_account(name: str) -> Account | None:
    """Return whom to become on this machine; None: stay who we are. Raises StepError."""
    if not name:
        return None
    try:
        user = pwd.getpwnam(name)
    except (KeyError, ValueError):
        raise StepError("user", f"there is no user {name} on this machine") from None
    if user.pw_uid == os.geteuid():
        return None
    if os.geteuid() != 0:
        raise StepError("user", f"only an agent run by root can run tasks as {name}")
    return Account(user.pw_uid, user.pw_gid, tuple(os.getgrouplist(user.pw_name, user.pw_gid)))


def read_file(path: str) -> bytes:
    """Return what is in a file, nothing when it cannot be read."""
    try:
        with open(path, "rb") as file:
            return file.read(FILE_BYTES_MAX)
    except OSError:
        return b""


def find_image_account(user_spec: str, read: Callable[[str], bytes] = read_file) -> Account:
    """Return whom `name`, `uid`, `name:group` or `uid:gid` means in the root that we are in.

    The files are read as they are: libraries of a strange root are not to run here. `read` may know
    another root. Raises: StepError.
    """
    name, _, group = user_spec.partition(":") if user_spec else ("0", "", "")
    accounts, groups = read("/etc/passwd"), read("/etc/group")
    for fields in _entries(accounts):
        if name in (fields[0], fields[2]):
            home = fields[5] if len(fields) > 5 else ""
            account = Account(
                int(fields[2]), int(fields[3] or 0), _groups_of(groups, fields[0]), home or "/"
            )
            break
    else:
        if not name.isdecimal():
            raise StepError("user", f"there is no user {name} in its root file system")
        account = Account(int(name), 0)
    if group:
        account = account._replace(gid=_find_group(groups, group), groups=())
    if max(account.uid, account.gid, *account.groups) > ID_MAX:
        raise StepError("user", f"no user or group can have a number as in {user_spec[:40]!r}")
    return account


def _find_group(groups: bytes, name: str) -> int:
    for fields in _entries(groups):
        if name in (fields[0], fields[2]):
            return int(fields[2])
    if not name.isdecimal():
        raise StepError("user", f"there is no group {name} in its root file system")
    return int(name)


def _groups_of(groups: bytes, user: str) -> tuple[int, ...]:
    return tuple(int(f[2]) for f in _entries(groups) if user in f[3].split(","))


def _entries(content: bytes) -> Iterator[list[str]]:
    """Yield the lines of a file of accounts as their fields, leaving out what is none."""
    for line in content.decode(errors="replace").splitlines():
        fields = line.split(":")
        if len(fields) >= 4 and fields[2].isdecimal():
            yield fields
