"""Trees: what is below directories that tasks fill, however deep; no link in them is followed."""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

HELD_MAX = 64  # levels that stay open; to deeper ones it goes back through what is below them
WAITING_MAX = 10_000
DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC


class Entry(NamedTuple):
    """A name in a directory; the descriptor is for use until the next entry is asked for."""

    directory: int
    name: str
    is_directory: bool


def remove_tree(path: str | Path) -> OSError | None:
    """Remove a directory and all in it; return what was in the way, None when nothing is left."""
    fault = None
    for entry in walk(path, is_ours=os.geteuid() != 0):  # root needs no permission
        remove = os.rmdir if entry.is_directory else os.unlink
        try:
            remove(entry.name, dir_fd=entry.directory)
        except FileNotFoundError:
            continue
        except OSError as error:
            fault = fault or error
    try:
        os.rmdir(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        return fault or error
    return None


def walk(top: str | Path, *, is_ours: bool = False) -> Iterator[Entry]:
    """All that is below a directory, each directory after what is in it.

    One that cannot be entered, or moves elsewhere meanwhile, is named without what is in it.
    `is_ours`: their owner's permissions are given to those that lack some.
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
    """A directory that is being gone through."""

    __slots__ = ("found", "handle", "identity", "waiting")

    def __init__(self, handle: int) -> None:
        self.handle = handle  # negative while only a deeper one is open
        self.identity = _identify(handle)
        self.found: Any = None  # what is still to be looked at, after those that wait
        self.waiting: list[str] = []  # directories in it; the last one is the next, or entered

    def scan(self) -> Iterator[Entry]:
        """All that is no directory, until many of these wait."""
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
        """Hold no descriptor while a much deeper one is gone through."""
        if self.handle >= 0:
            os.close(self.handle)
            self.handle = -1

    def close(self) -> None:
        self.let_go()
        if self.found is not None:
            self.found.close()


def _enter(levels: list[_Level], name: str, *, is_ours: bool) -> bool:
    """Go down into a directory if that is possible."""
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
    """Let the owner of a directory change it. Raises: OSError."""
    place = os.open(name, os.O_PATH | DIRECTORY, dir_fd=above)
    try:
        if ~os.fstat(place).st_mode & stat.S_IRWXU:
            os.chmod(f"/proc/self/fd/{place}", stat.S_IRWXU)
    finally:
        os.close(place)


def _climb(levels: list[_Level]) -> None:
    """Go back to the level above or, if that is elsewhere by now, to the nearest that is open."""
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
