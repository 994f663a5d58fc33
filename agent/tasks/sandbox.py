"""Sandboxes, the working directories of launches: their users, creation and removal."""

import os
import pwd
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from agent.containerizer.runtime_dir import read_spec
from agent.containerizer.supervisor.log_trim import OUTPUTS
from agent.disk.enforcer import DiskEnforcer
from agent.disk.usage import measure
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths, Sandbox
from protocol.errors import QuorateError
from protocol.model.task_permissions import USER, may_run_as

KEPT_MIN = 200  # This many ended sandboxes are kept regardless of their age.
KEPT_MAX = 5000  # Beyond this many, ended sandboxes are removed at any age to save inodes.
MAKE_TRIES = 3
NOBODY = (65534, 65534)


class NoSuchUser(QuorateError):
    """The task cannot run as the requested user on this host."""


@dataclass(frozen=True, slots=True)
class Account:
    """The Unix account of a task. An empty `user` with no `owner` means the agent's own account.

    `is_untrusted` marks a task in an image that has the UID of a host user that it may not act as.
    """

    user: str = ""
    owner: Owner = None
    is_untrusted: bool = False

    @property
    def name(self) -> str:
        """The login name, also of the agent's own account."""
        return self.user or _name_of(os.geteuid())

    @property
    def reader(self) -> Owner:
        """The user that must have access to local files fetched for the task; None for the agent.

        A task that runs as root reads host files as the unprivileged user 65534.
        """
        is_root = os.geteuid() == 0 and (self.owner is None or self.owner[0] == 0)
        return NOBODY if is_root or self.is_untrusted else self.owner


def account_of(task_user: str, framework_user: str, default_user: str) -> Account:
    """Return the task's account: its own user, else its framework's, else the agent's default.

    A non-root agent runs all tasks as itself, and rejects a task that requests another user.

    Raises: NoSuchUser.
    """
    if os.geteuid() != 0:
        own = _name_of(os.geteuid())
        if task_user not in ("", own):
            raise NoSuchUser(f"the agent runs as {own} and cannot run a task as {task_user!r}")
        return Account()
    user = task_user or framework_user or default_user
    if not user:
        return Account()
    try:
        found = pwd.getpwnam(user)
    except (KeyError, ValueError):
        raise NoSuchUser(f"user {user!r} does not exist on this host") from None
    return Account(user, (found.pw_uid, found.pw_gid))


def image_account_of(
    task_user: str, framework_user: str, default_user: str, allowed: Collection[str]
) -> Account:
    """Return the host account of a task that runs in an image.

    The account is unprivileged if the user exists only in the image, or if the task may not act as
    the host user of that name.
    """
    try:
        account = account_of(task_user, framework_user, default_user)
    except NoSuchUser:
        return Account(owner=NOBODY)
    return replace(account, is_untrusted=not may_run_as(task_user or framework_user, allowed))


def list_permissions(allow: Collection[str], default_user: str) -> tuple[str, ...]:
    """Return the permissions that tasks may request: `allow`, and running as the default user.

    A non-root agent cannot switch users, so it grants no user permissions.
    """
    if os.geteuid() != 0:
        return tuple(permission for permission in allow if not permission.startswith(USER))
    usual = default_user or _name_of(os.geteuid())
    return tuple(dict.fromkeys((*allow, USER + usual)))


def make_sandbox(sandbox: Sandbox, owner: Owner, disk: DiskEnforcer, disk_bytes: int) -> None:
    """Create an empty sandbox that the task's user owns, limited to `disk_bytes` unless it is 0.

    Files from an earlier attempt of the same launch are removed, because that attempt never ran.

    Raises: OSError.
    """
    remove_tree(sandbox.path)
    for attempt in range(MAKE_TRIES):
        try:
            os.makedirs(sandbox.path.parent, mode=0o755, exist_ok=True)
            disk.make_directory(str(sandbox.path))
            break
        except FileNotFoundError:  # Garbage collection just removed the empty parent.
            if attempt == MAKE_TRIES - 1:
                raise
    disk.limit_sandbox(str(sandbox.path), sandbox.launch, disk_bytes)
    if owner is not None:
        os.chown(sandbox.path, *owner)


def make_changes_dir(directory: Path, launch: int, disk: DiskEnforcer, disk_bytes: int) -> None:
    """Create the empty directory for /tmp and /var/tmp, which shares the sandbox's disk limit.

    Raises: OSError.
    """
    remove_tree(directory)
    disk.make_directory(str(directory))
    disk.limit_sandbox(str(directory), launch, disk_bytes)


def restrict_sandboxes(paths: Paths, live: Iterable[int], *, has_mounts: bool) -> int:
    """Restrict access to the sandbox directories, and return the mode that was set.

    A container's root user could leave a setuid program there. Tasks without a mount namespace,
    including any adopted from an earlier run, need to traverse these directories, so the mode is
    then 0711 instead of 0700.

    Raises: OSError.
    """
    is_closed = has_mounts and all(_has_mounts(str(paths.container(each))) for each in live)
    mode = 0o700 if is_closed else 0o711
    for directory in (paths.sandboxes, paths.groups):
        os.makedirs(directory, exist_ok=True)
        os.chmod(directory, mode)
    return mode


def _has_mounts(directory: str) -> bool:
    try:
        spec = read_spec(directory)
    except (OSError, ValueError):  # The container has not started yet.
        return True
    return spec.has_namespaces or bool(spec.runtime)


def mark_ended(sandbox: Sandbox, stamp_ns: int) -> None:
    """Set the sandbox's mtime, from which garbage collection measures its age."""
    try:
        os.utime(sandbox.path, ns=(stamp_ns, stamp_ns), follow_symlinks=False)
    except FileNotFoundError:
        return


def choose_expired(
    ended: Collection[tuple[int, Sandbox]], now_ns: int, age_ns: int
) -> list[Sandbox]:
    """Return the sandboxes to remove by age and count, oldest first.

    `ended` holds pairs of the end time in nanoseconds and the sandbox.
    """
    newest_first = sorted(ended, key=lambda pair: (pair[0], pair[1].launch), reverse=True)
    expired = [
        sandbox
        for rank, (stamp_ns, sandbox) in enumerate(newest_first)
        if rank >= KEPT_MAX or (rank >= KEPT_MIN and now_ns - stamp_ns > age_ns)
    ]
    return expired[::-1]


def collect_sandboxes(
    paths: Paths, live: Collection[int], now_ns: int, age_ns: int
) -> list[Sandbox]:
    """Remove the expired sandboxes of launches that are not live, and return them."""
    expired = choose_expired(_ended(paths, live), now_ns, age_ns)
    for sandbox in expired:
        _remove(sandbox)
    return expired


def free_sandboxes(
    paths: Paths, live: Collection[int], ended_until_ns: int, is_short: Callable[[], bool]
) -> list[Sandbox]:
    """Remove sandboxes that ended by `ended_until_ns`, oldest first, while space is low."""
    removed = []
    for stamp_ns, sandbox in sorted(_ended(paths, live), key=lambda pair: pair[0]):
        if stamp_ns > ended_until_ns or not is_short():
            break
        _remove(sandbox)
        removed.append(sandbox)
    return removed


def empty_sandboxes(
    paths: Paths, live: Collection[int], ended_until_ns: int, is_short: Callable[[], bool]
) -> list[Sandbox]:
    """Strip ended sandboxes to their stdout and stderr, largest first, while space is low."""
    sizes = [
        (measure(str(sandbox.path)).size_bytes, stamp_ns, sandbox)
        for stamp_ns, sandbox in _ended(paths, live)
        if stamp_ns <= ended_until_ns
    ]
    emptied = []
    for _, stamp_ns, sandbox in sorted(sizes, key=lambda each: each[0], reverse=True):
        if not is_short():
            break
        if _empty(sandbox.path):
            mark_ended(sandbox, stamp_ns)
            emptied.append(sandbox)
    return emptied


def _empty(directory: Path) -> bool:
    """Remove everything except stdout and stderr, and return whether anything was removed."""
    has_removed = False
    with suppress(OSError), os.scandir(directory) as found:
        for entry in found:
            if entry.is_dir(follow_symlinks=False):
                remove_tree(entry.path)
            elif entry.name not in OUTPUTS:
                os.unlink(entry.path)
            else:
                continue
            has_removed = True
    return has_removed


def _ended(paths: Paths, live: Collection[int]) -> list[tuple[int, Sandbox]]:
    ended = []
    for sandbox in paths.all_sandboxes():
        if sandbox.launch not in live:
            with suppress(FileNotFoundError):
                ended.append((sandbox.path.lstat().st_mtime_ns, sandbox))
    return ended


def _remove(sandbox: Sandbox) -> None:
    remove_tree(sandbox.path)
    with suppress(OSError):  # The directory still has other sandboxes.
        sandbox.path.parent.rmdir()


def _name_of(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
