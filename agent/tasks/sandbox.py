"""Sandbox: the working directory of a launch, removed long after it ended."""

import os
import pwd
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from agent.containerizer.runtime_dir import read_spec
from agent.containerizer.supervisor.log_trim import OUTPUTS
from agent.disk.enforcer import DiskKeeper
from agent.disk.usage import measure
from agent.disk.walk import remove_tree
from agent.fetcher.extract.archive import Owner
from agent.paths import Paths, Sandbox
from protocol.errors import QuorateError
from protocol.model.task_permissions import USER, may_be

KEPT_MIN = 200  # ended sandboxes that stay whatever their age
KEPT_MAX = 5000  # ended sandboxes that stay whatever their youth: a disk has only so many inodes
MAKE_TRIES = 3
NOBODY = (65534, 65534)


class NoSuchUser(QuorateError):
    """The task's user cannot be had here; the text says why."""


@dataclass(frozen=True, slots=True)
class Account:
    """Whom a task runs as: `user` empty and no owner mean the agent's own.

    A stranger has the number of somebody whom it may not be on this machine.
    """

    user: str = ""
    owner: Owner = None
    is_stranger: bool = False

    @property
    def reader(self) -> Owner:
        """Who must be allowed to read what the agent reads for the task; None: the agent may.

        Who is root in a container is nobody to the machine.
        """
        is_root = os.geteuid() == 0 and (self.owner is None or self.owner[0] == 0)
        return NOBODY if is_root or self.is_stranger else self.owner


def account_of(task_user: str, framework_user: str, default_user: str) -> Account:
    """Whom a task runs as: who it names, else its framework's, else the agent's default.

    An agent that is not root runs everything as itself and refuses a task that names another.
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
        raise NoSuchUser(f"there is no user {user!r} on this machine") from None
    return Account(user, (found.pw_uid, found.pw_gid))


def stranger_of(
    task_user: str, framework_user: str, default_user: str, allowed: Collection[str]
) -> Account:
    """Who a task in an image is to this machine: nobody, if only the image knows its user, or it
    may not be who has that name here."""
    try:
        account = account_of(task_user, framework_user, default_user)
    except NoSuchUser:
        return Account(owner=NOBODY)
    return replace(account, is_stranger=not may_be(task_user or framework_user, allowed))


def list_permissions(allow: Collection[str], default_user: str) -> tuple[str, ...]:
    """Return what tasks may ask of this agent: what its operator allows, and to be who they are
    when they name nobody. Only root can make them somebody else."""
    if os.geteuid() != 0:
        return tuple(permission for permission in allow if not permission.startswith(USER))
    usual = default_user or _name_of(os.geteuid())
    return tuple(dict.fromkeys((*allow, USER + usual)))


def make_sandbox(sandbox: Sandbox, owner: Owner, disk: DiskKeeper, disk_bytes: int) -> None:
    """Make an empty directory that belongs to the task's user, and can hold so much; 0: anything.

    What an earlier attempt of the same launch left is removed: it never ran.
    Raises: OSError.
    """
    remove_tree(sandbox.path)
    for attempt in range(MAKE_TRIES):
        try:
            os.makedirs(sandbox.path.parent, mode=0o755, exist_ok=True)
            disk.make_directory(str(sandbox.path))
            break
        except FileNotFoundError:  # the parent was empty and has just been removed
            if attempt == MAKE_TRIES - 1:
                raise
    disk.limit_sandbox(str(sandbox.path), sandbox.launch, disk_bytes)
    if owner is not None:
        os.chown(sandbox.path, *owner)


def guard_sandboxes(paths: Paths, live: Iterable[int], *, has_mounts: bool) -> int:
    """Let nobody else go where tasks write: root inside of a container may leave a program there
    that makes root of whoever starts it.

    Tasks without mounts of their own, which may be from before, have no other way. Returns the mode
    of directories that hold any. Raises: OSError.
    """
    is_closed = has_mounts and all(_has_mounts(str(paths.container(each))) for each in live)
    mode = 0o700 if is_closed else 0o711
    for directory in (paths.sandboxes, paths.groups):
        os.makedirs(directory, exist_ok=True)
        os.chmod(directory, mode)
    return mode


def _has_mounts(directory: str) -> bool:
    try:
        order = read_spec(directory)
    except (OSError, ValueError):  # it does not run yet
        return True
    return order.has_namespaces or bool(order.runtime)


def mark_ended(sandbox: Sandbox, stamp_ns: int) -> None:
    """Let the time until removal begin."""
    try:
        os.utime(sandbox.path, ns=(stamp_ns, stamp_ns), follow_symlinks=False)
    except FileNotFoundError:
        return


def choose_expired(
    ended: Collection[tuple[int, Sandbox]], now_ns: int, age_ns: int
) -> list[Sandbox]:
    """The sandboxes to remove, oldest first: beyond the newest ones and old, or far too many.

    Shapes: `ended` holds pairs of the end's time in nanoseconds and the sandbox.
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
    """Remove what has expired of the launches that are not live; return what was removed."""
    expired = choose_expired(_ended(paths, live), now_ns, age_ns)
    for sandbox in expired:
        _remove(sandbox)
    return expired


def free_sandboxes(
    paths: Paths, live: Collection[int], ended_until_ns: int, is_short: Callable[[], bool]
) -> list[Sandbox]:
    """Remove sandboxes of what ended by then, oldest first, as long as the disk is short."""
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
    """Leave sandboxes of what ended by then only their outputs, the biggest first, as long as the
    disk is short."""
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
    """Remove all but outputs; False when there was nothing else."""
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
    with suppress(OSError):  # other sandboxes are in it
        sandbox.path.parent.rmdir()


def _name_of(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)
