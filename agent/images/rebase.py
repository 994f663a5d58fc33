"""Completes a layer whose meaning depends on the layers below it.

A layer is extracted without its lower layers, so that images can share it. Two kinds of entries
are then incomplete. A directory that the archive does not list must keep the owner and mode that
it has below, or may be a symlink there. A hard link may refer to a file of a lower layer. If such
an entry differs from its extracted form, the image gets a corrected copy of the layer, whose files
are hard links.
"""

import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from agent.images.layers import (
    IMPLICIT_MARK,
    INCOMPLETE_MARK,
    LINK_MARK,
    OPAQUE_MARK,
    OWNERS_MARK,
    has_mark,
)
from agent.images.merged import MergedLayers, Parts

Check = Callable[[], None]


@dataclass(frozen=True, slots=True)
class _Entry:
    """An entry of the corrected layer. `source` is the file to link, or a directory to imitate."""

    parts: Parts
    source: str
    is_corrected: bool
    is_directory: bool = False
    is_implicit: bool = False
    is_opaque: bool = False


def needs_rebase(layer: str, lower: MergedLayers, check: Check) -> bool:
    """Return whether a layer must be corrected for use above `lower`.

    Raises: ValueError, OSError, and any exception of `check`.
    """
    return has_mark(layer, INCOMPLETE_MARK) and any(
        entry.is_corrected for entry in _list_entries(layer, lower, check)
    )


def rebase(layer: str, lower: MergedLayers, directory: str, check: Check) -> None:
    """Create the corrected layer in an empty directory.

    Raises: ValueError, OSError, and any exception of `check`.
    """
    _copy_attributes(layer, directory)
    if has_mark(layer, OWNERS_MARK):
        os.setxattr(directory, OWNERS_MARK, os.getxattr(layer, OWNERS_MARK))
    for entry in _list_entries(layer, lower, check):
        path = os.path.join(directory, *entry.parts)
        _make_parents(directory, entry.parts, lower)
        if not entry.is_directory:
            with suppress(FileNotFoundError):
                os.unlink(path)
            os.link(entry.source, path, follow_symlinks=False)
            continue
        if _make_directory(path, entry.parts) or not entry.is_implicit:
            _copy_attributes(entry.source, path)
        if entry.is_opaque:
            os.setxattr(path, OPAQUE_MARK, b"y")


def _list_entries(layer: str, lower: MergedLayers, check: Check) -> Iterator[_Entry]:
    """Yield the entries of the corrected layer, with each directory before its content."""
    # A directory, its corrected path, and whether it merges with a lower directory.
    left: list[tuple[str, Parts, bool]] = [(layer, (), not has_mark(layer, OPAQUE_MARK))]
    while left:
        directory, above, merges = left.pop()
        check()
        for name in os.listdir(directory):
            path, parts = os.path.join(directory, name), (*above, name)
            found = os.lstat(path)
            if stat.S_ISDIR(found.st_mode):
                entry = _correct_directory(path, parts, lower if merges else MergedLayers(()))
                is_merged = merges and bool(lower.find_directory(entry.parts))
                left.append((path, entry.parts, is_merged and not entry.is_opaque))
                yield entry
            elif not found.st_size and has_mark(path, LINK_MARK):
                yield _Entry(parts, _find_link_target(path, parts, lower), is_corrected=True)
            else:
                yield _Entry(parts, path, is_corrected=False)


def _correct_directory(path: str, parts: Parts, lower: MergedLayers) -> _Entry:
    is_implicit, is_opaque = has_mark(path, IMPLICIT_MARK), has_mark(path, OPAQUE_MARK)
    resolved = lower.resolve("/".join(parts)) if is_implicit else parts
    below = lower.find_directory(resolved) if is_implicit else ""
    if not below:
        return _Entry(parts, path, False, True, is_implicit, is_opaque)
    is_corrected = resolved != parts or _attributes_of(below) != _attributes_of(path)
    return _Entry(resolved, below, is_corrected, True, is_implicit, is_opaque)


def _find_link_target(placeholder: str, parts: Parts, lower: MergedLayers) -> str:
    target = os.fsdecode(os.getxattr(placeholder, LINK_MARK, follow_symlinks=False))
    above, _, name = target.rpartition("/")
    found = "" if name in ("", ".", "..") else lower.find((*lower.resolve(above), name))
    if not found or stat.S_ISDIR(os.lstat(found).st_mode):
        link = "/".join(parts)
        raise ValueError(f"{link!r} is a hard link to {target!r}, which is no file of the image")
    return found


def _make_parents(directory: str, parts: Parts, lower: MergedLayers) -> None:
    """Check that all parents are real directories, and create missing ones as they are below."""
    for depth in range(1, len(parts)):
        path = os.path.join(directory, *parts[:depth])
        if _make_directory(path, parts[:depth]) and (below := lower.find_directory(parts[:depth])):
            _copy_attributes(below, path)


def _make_directory(path: str, parts: Parts) -> bool:
    """Create a directory unless it exists, and return whether it is new."""
    try:
        mode = os.lstat(path).st_mode
    except FileNotFoundError:
        os.mkdir(path, 0o755)
        return True
    if not stat.S_ISDIR(mode):
        raise ValueError(f"a layer has {'/'.join(parts)!r} both as a file and as a directory")
    return False


def _attributes_of(path: str) -> tuple[int, int, int]:
    found = os.lstat(path)
    return found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)


def _copy_attributes(source: str, directory: str) -> None:
    uid, gid, mode = _attributes_of(source)
    os.chown(directory, uid, gid)
    os.chmod(directory, mode)
