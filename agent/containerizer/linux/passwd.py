"""Look up user accounts on the host or in a container's image."""

import os
import pwd
from collections.abc import Callable, Iterator
from typing import NamedTuple

from agent.containerizer.runtime_dir import StepError

FILE_BYTES_MAX = 1 << 20  # The most that is read of /etc/passwd or /etc/group.
ID_MAX = (1 << 32) - 2  # The kernel reserves the next value, (uid_t) -1.


class Account(NamedTuple):
    """The ids of a user. For a user that an image lists, also its home directory and name."""

    uid: int
    gid: int
    groups: tuple[int, ...] = ()
    home: str = "/"
    name: str = ""


ROOT = Account(0, 0)


def find_account(name: str) -> Account | None:
    """Look up a host user. Return None for the agent's own user. Raises: StepError."""
    if not name:
        return None
    try:
        user = pwd.getpwnam(name)
    except (KeyError, ValueError):
        raise StepError("user", f"user {name} does not exist on this host") from None
    if user.pw_uid == os.geteuid():
        return None
    if os.geteuid() != 0:
        raise StepError("user", f"the agent must run as root to run tasks as {name}")
    return Account(user.pw_uid, user.pw_gid, tuple(os.getgrouplist(user.pw_name, user.pw_gid)))


def read_file(path: str) -> bytes:
    """Return a file's content, or nothing if it cannot be read."""
    try:
        with open(path, "rb") as file:
            return file.read(FILE_BYTES_MAX)
    except OSError:
        return b""


def find_image_account(user_spec: str, read: Callable[[str], bytes] = read_file) -> Account:
    """Resolve `name`, `uid`, `name:group` or `uid:gid` in the current root.

    The files are parsed directly, because NSS would load the image's libraries. Pass `read` to use
    the files of another root.

    Raises: StepError.
    """
    name, _, group = user_spec.partition(":") if user_spec else ("0", "", "")
    accounts, groups = read("/etc/passwd"), read("/etc/group")
    for fields in _entries(accounts):
        if name in (fields[0], fields[2]):
            home = fields[5] if len(fields) > 5 else ""
            uid, gid = int(fields[2]), int(fields[3] or 0)
            account = Account(uid, gid, _groups_of(groups, fields[0]), home or "/", fields[0])
            break
    else:
        if not name.isdecimal():
            raise StepError("user", f"user {name} does not exist in the image")
        account = Account(int(name), 0)
    if group:
        account = account._replace(gid=_find_group(groups, group), groups=())
    if max(account.uid, account.gid, *account.groups) > ID_MAX:
        raise StepError("user", f"user or group id out of range in {user_spec[:40]!r}")
    return account


def _find_group(groups: bytes, name: str) -> int:
    for fields in _entries(groups):
        if name in (fields[0], fields[2]):
            return int(fields[2])
    if not name.isdecimal():
        raise StepError("user", f"group {name} does not exist in the image")
    return int(name)


def _groups_of(groups: bytes, user: str) -> tuple[int, ...]:
    return tuple(int(f[2]) for f in _entries(groups) if user in f[3].split(","))


def _entries(content: bytes) -> Iterator[list[str]]:
    """Yield the fields of each valid line of a passwd or group file."""
    for line in content.decode(errors="replace").splitlines():
        fields = line.split(":")
        if len(fields) >= 4 and fields[2].isdecimal():
            yield fields
