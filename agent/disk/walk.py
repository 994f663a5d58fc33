"""Walks and removes directory trees of any depth without following symlinks."""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

HELD_MAX = 64  # Levels whose descriptors stay open. Deeper levels are reopened through "..".
WAITING_MAX = 10_000
DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


class Entry(NamedTuple):
    """A directory entry. The `directory` descriptor is valid until the next entry is requested."""

    directory: int
    name: str
    is_directory: bool


def remove_tree(path: str | Path) -> OSError | None:
    """Remove a directory tree. Return the first error, or None if the tree is gone."""
    first_error = None
    for entry in walk(path, is_ours=os.geteuid() != 0):  # Root ignores permissions.
        remove = os.rmdir if entry.is_directory else os.unlink
        try:
            remove(entry.name, dir_fd=entry.directory)
        except FileNotFoundError:
            continue
        except OSError as error:
            first_error = first_error or error
    try:
        os.rmdir(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        return first_error or error
    return None


def walk(top: str | Path, *, is_ours: bool = False) -> Iterator[Entry]:
    """Yield all entries below `top`, each directory after its contents.

    A directory that cannot be opened or is moved during the walk is yielded without its contents.
    If `is_ours` is set, missing owner permissions are added to directories first.
    """
    levels: list[_Level] = []
    try:
        if _enter(levels, str(top), is_ours=is_ours):
            yield from levels[-1].scan()
        while levels:
            level = levels[-1]
            if not level.waiting and level.found is not None:
                yield from level.scan()
                continue
            if not level.waiting:
                _climb(levels)
            elif _enter(levels, level.waiting[-1], is_ours=is_ours):
                yield from levels[-1].scan()
                continue
            if levels:
                yield Entry(levels[-1].handle, levels[-1].waiting.pop(), is_directory=True)
    finally:
        for level in levels:
            level.close()


class _Level:
    """One directory on the walk's stack."""

    __slots__ = ("found", "handle", "identity", "waiting")

    def __init__(self, handle: int) -> None:
        self.handle = handle  # -1 while closed to save descriptors.
        self.identity = _identify(handle)
        self.found: Any = None  # The unfinished scandir iterator, resumed after `waiting`.
        self.waiting: list[str] = []  # Subdirectories to visit. The last is the current one.

    def scan(self) -> Iterator[Entry]:
        """Yield non-directories and queue subdirectories, until the queue is full."""
        with suppress(OSError):
            self.found = self.found or os.scandir(self.handle)
            for each in self.found:
                if not each.is_dir(follow_symlinks=False):
                    yield Entry(self.handle, each.name, is_directory=False)
                    continue
                self.waiting.append(each.name)
                if len(self.waiting) >= WAITING_MAX:
                    return
        if self.found is not None:
            self.found.close()
            self.found = None

    def let_go(self) -> None:
        """Close the descriptor while a deeper level is walked."""
        if self.handle >= 0:
            os.close(self.handle)
            self.handle = -1

    def close(self) -> None:
        self.let_go()
        if self.found is not None:
            self.found.close()


def _enter(levels: list[_Level], name: str, *, is_ours: bool) -> bool:
    """Push a directory onto the stack, and return whether it could be opened."""
    above = levels[-1] if levels else None
    try:
        if is_ours:
            _open_up(name, above.handle if above else None)
        handle = os.open(name, DIRECTORY, dir_fd=above.handle if above else None)
    except OSError:
        return False
    if above and len(levels) > HELD_MAX:
        above.let_go()
    levels.append(_Level(handle))
    return True


def _open_up(name: str, above: int | None) -> None:
    """Give the owner full permissions on a directory.

    Raises: OSError.
    """
    handle = os.open(name, os.O_PATH | DIRECTORY, dir_fd=above)
    try:
        if ~os.fstat(handle).st_mode & stat.S_IRWXU:
            os.chmod(f"/proc/self/fd/{handle}", stat.S_IRWXU)
    finally:
        os.close(handle)


def _climb(levels: list[_Level]) -> None:
    """Return to the parent, or to the nearest open ancestor if the directory was moved."""
    left = levels.pop()
    if levels and levels[-1].handle < 0:
        with suppress(OSError):
            above = os.open("..", DIRECTORY, dir_fd=left.handle)
            if _identify(above) == levels[-1].identity:
                levels[-1].handle = above
            else:
                os.close(above)
        while levels[-1].handle < 0:
            levels.pop().close()
    left.close()


def _identify(handle: int) -> tuple[int, int]:
    found = os.fstat(handle)
    return found.st_dev, found.st_ino
