"""Extracts untrusted tar and zip archives without escaping the target or filling the disk."""

import contextlib
import os
import stat
from collections.abc import Callable
from typing import IO

from agent.fetcher.disk_budget import Bounds
from agent.fetcher.extract.members import (
    MEMBERS_MAX,
    Kind,
    Member,
    list_tar_members,
    list_zip_members,
)
from agent.fetcher.extract.tar import CHUNK_BYTES, BadArchive, refuse_unreadable
from agent.paths import open_parent, split_inside
from protocol.model.uris import TAR_ENDINGS

RATIO_MAX = 200  # Maximum compression ratio. Programs and text stay below 20.
RATIO_FREE_BYTES = 64 << 20  # The ratio limit applies only above this extracted size.
MODE_MASK = 0o755  # As tar does for an ordinary user with umask 022. Never setuid or setgid.
SYMLINKS_MAX = 40  # The kernel's limit for one lookup.
BLOCK_BYTES = 4096

Owner = tuple[int, int] | None
Parts = tuple[str, ...]


def is_zip(name: str) -> bool:
    """Return whether a file name denotes a zip archive."""
    return name.lower().endswith(".zip")


def is_archive(name: str) -> bool:
    """Return whether a file name denotes a supported archive."""
    return name.lower().endswith(TAR_ENDINGS) or is_zip(name)


def unpack(
    path: str | int, directory: str, bounds: Bounds, owner: Owner = None, *, is_zipped: bool = False
) -> None:
    """Extract a tar or zip file, given as a path or a descriptor. Files belong to `owner`.

    Members keep their modes and modification times, and a leading "/" is removed from names. "..",
    device nodes, content beyond `bounds` and compression bombs are rejected. Symlinks may have any
    target, like those that a task creates, but no member is written through one that leads out.

    Raises: BadArchive, OSError, and any exception of `bounds.check`.
    """
    members = list_zip_members if is_zipped else list_tar_members
    root = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    ratio_bytes_max = max(RATIO_FREE_BYTES, RATIO_MAX * os.stat(path).st_size)
    unpacked = stored = 0
    directories: dict[Parts, Member] = {}
    try:
        with refuse_unreadable():
            for count, member in enumerate(members(path)):
                if count >= MEMBERS_MAX:
                    raise BadArchive(f"the archive has more than {MEMBERS_MAX} members")
                # Each further extent of a sparse file occupies at least one block.
                stored_bytes = member.data_bytes + BLOCK_BYTES * len(member.extents[1:])
                unpacked += member.size_bytes
                stored += stored_bytes
                if unpacked > bounds.bytes_max:
                    raise BadArchive(f"the archive unpacks to more than {bounds.bytes_max} bytes")
                if stored > ratio_bytes_max:
                    raise BadArchive(f"the archive unpacks to more than {RATIO_MAX} times its size")
                bounds.check()
                _take_room(member, stored_bytes, bounds)
                if member.kind is Kind.DIRECTORY and member.name.strip("/") in ("", "."):
                    continue
                parts = _extract_member(root, member, owner, bounds.check)
                if member.kind is Kind.DIRECTORY:
                    directories[parts] = member
            # Directories come last: they may be read-only, and new entries change their time.
            for parts in sorted(directories, reverse=True):
                _finish_directory(root, parts, directories[parts])
    finally:
        os.close(root)


def _take_room(member: Member, stored_bytes: int, bounds: Bounds) -> None:
    if member.kind is Kind.FILE:
        try:
            bounds.budget.take(stored_bytes)
        except ValueError as error:
            raise BadArchive(f"{member.name!r}: {error}") from None


def _extract_member(root: int, member: Member, owner: Owner, check: Callable[[], None]) -> Parts:
    """Create one member below `root`, and return its path."""
    try:
        parts = _locate(root, member.name)
    except ValueError as error:
        raise BadArchive(str(error)) from error
    try:
        parent, name = open_parent(root, parts, is_making=True), parts[-1]
        try:
            if member.kind is Kind.HARD_LINK:
                _link(root, parent, parts, member)
                return parts
            if member.kind is Kind.DIRECTORY:
                _make_directory(parent, name)
            else:
                _clear(parent, name)
            if member.kind is Kind.FILE:
                _write_file(parent, name, member, check)
            elif member.kind is Kind.SYMBOLIC_LINK:
                os.symlink(member.target, name, dir_fd=parent)
            elif member.kind is Kind.FIFO:
                os.mkfifo(name, member.mode & MODE_MASK, dir_fd=parent)
            if owner is not None:
                os.chown(name, *owner, dir_fd=parent, follow_symlinks=False)
            _set_time(parent, name, member)
        finally:
            os.close(parent)
    except OSError as error:
        raise OSError(error.errno, f"{member.name!r}: {error.strerror or error}") from error
    return parts


def _locate(root: int, name: str) -> Parts:
    """Return a member's path after following the symlinks among its parent directories.

    Raises: ValueError if the name or a symlink leads out of `root`.
    """
    *above, last = split_inside(name.lstrip("/") or name)
    done: list[str] = []
    left, followed = above[::-1], 0
    while left:
        part = left.pop()
        if part == ".." and done:
            done.pop()
        elif part == "..":
            raise ValueError(f"{name!r} is below a link that leads out of the sandbox")
        elif part not in ("", "."):
            try:
                target = os.readlink("/".join((*done, part)), dir_fd=root)
            except OSError:  # It is missing or not a symlink.
                done.append(part)
                continue
            followed += 1
            if target.startswith("/") or followed > SYMLINKS_MAX:
                raise ValueError(f"{name!r} is below an absolute or circular link")
            left += target.split("/")[::-1]
    return split_inside("/".join((*done, last)))


def _finish_directory(root: int, parts: Parts, member: Member) -> None:
    parent = open_parent(root, parts)
    try:
        os.chmod(parts[-1], member.mode & MODE_MASK, dir_fd=parent)
        _set_time(parent, parts[-1], member)
    finally:
        os.close(parent)


def _set_time(parent: int, name: str, member: Member) -> None:
    times = (member.modified_s, member.modified_s)
    os.utime(name, times, dir_fd=parent, follow_symlinks=False)


def _clear(parent: int, name: str) -> None:
    """Remove an earlier member of the same name, so that nothing is written through it."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(name, dir_fd=parent)


def _make_directory(parent: int, name: str) -> None:
    try:
        os.mkdir(name, 0o755, dir_fd=parent)
    except FileExistsError:
        if not stat.S_ISDIR(os.stat(name, dir_fd=parent, follow_symlinks=False).st_mode):
            _clear(parent, name)
            os.mkdir(name, 0o755, dir_fd=parent)


def _write_file(parent: int, name: str, member: Member, check: Callable[[], None]) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    with open(os.open(name, flags, 0o600, dir_fd=parent), "wb") as out, member.open() as content:
        for offset, length in member.extents:
            if offset != out.tell():
                _skip_hole(content, offset - out.tell())
                out.seek(offset)
            left = length
            while left and (chunk := content.read(min(CHUNK_BYTES, left))):
                check()
                out.write(chunk)
                left -= len(chunk)
            if left:
                raise BadArchive(f"{member.name!r} is truncated")
        out.truncate(member.size_bytes)
        os.fchmod(out.fileno(), member.mode & MODE_MASK)


def _skip_hole(content: IO[bytes], size_bytes: int) -> None:
    """Read past a hole. The members of a compressed stream are not seekable."""
    while size_bytes and (chunk := content.read(min(CHUNK_BYTES, size_bytes))):
        size_bytes -= len(chunk)


def _link(root: int, parent: int, parts: Parts, member: Member) -> None:
    """Create a hard link to an earlier member, which may itself be a symlink."""
    try:
        target = _locate(root, member.target)
        source = open_parent(root, target)
    except (ValueError, OSError) as error:
        raise BadArchive(f"{member.name!r} links to {member.target!r}: {error}") from error
    try:
        if stat.S_ISDIR(os.stat(target[-1], dir_fd=source, follow_symlinks=False).st_mode):
            raise BadArchive(f"{member.name!r} links to a directory")
        if target != parts:
            _clear(parent, parts[-1])
            os.link(
                target[-1], parts[-1], src_dir_fd=source, dst_dir_fd=parent, follow_symlinks=False
            )
    except FileNotFoundError:
        raise BadArchive(f"{member.name!r} links to the missing {member.target!r}") from None
    finally:
        os.close(source)
