"""Extracts untrusted tar and zip archives without escaping the target or filling the disk."""

import contextlib
import io
import os
import stat
import tarfile
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum
from typing import IO

from agent.fetcher.disk_budget import Bounds
from agent.fetcher.extract.tar import CHUNK_BYTES, BadArchive, open_tar, refuse_unreadable
from agent.paths import open_parent, split_inside

MEMBERS_MAX = 100_000  # An archive with more members is a bomb, or belongs on shared storage.
RATIO_MAX = 200  # Maximum compression ratio. Programs and text stay below 20.
RATIO_FREE_BYTES = 64 << 20  # The ratio limit applies only above this extracted size.
TAR_ENDINGS = (".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz", ".tar.zst")
ENTRY_BYTES_MIN = 46  # The smallest entry in a zip file's central directory.
DIRECTORY_BYTES_MAX = 32 << 20  # The whole central directory is read into memory.
ENTRY_MAGIC = b"PK\1\2"

Owner = tuple[int, int] | None


class _Zip(io.BufferedReader):
    """A zip file reader that limits the central directory, which `zipfile` reads in one call."""

    def read(self, size: int | None = -1, /) -> bytes:
        if size is None or size <= MEMBERS_MAX * ENTRY_BYTES_MIN:
            return super().read(size)  # Member data, or a directory too small to exceed the limit.
        if size > DIRECTORY_BYTES_MAX:
            raise BadArchive(
                f"the zip directory has {size} bytes; the limit is {DIRECTORY_BYTES_MAX}"
            )
        directory = super().read(size)
        if directory.count(ENTRY_MAGIC) > MEMBERS_MAX:
            raise BadArchive(f"the archive has more than {MEMBERS_MAX} members")
        return directory


class _Kind(Enum):
    FILE = 1
    DIRECTORY = 2
    SYMBOLIC_LINK = 3
    HARD_LINK = 4


@dataclass(frozen=True, slots=True)
class _Member:
    name: str
    kind: _Kind
    mode: int
    size_bytes: int
    target: str
    open: Callable[[], IO[bytes]]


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

    Absolute names, "..", device nodes, content beyond `bounds` and compression bombs are rejected.
    Symlinks may have any target, like those that a task creates, because only the task follows them
    and does so inside its own root.

    Raises: BadArchive, OSError, and any exception of `bounds.check`.
    """
    members = _zip_members if is_zipped else _tar_members
    root = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    ratio_bytes_max = max(RATIO_FREE_BYTES, RATIO_MAX * os.stat(path).st_size)
    unpacked = 0
    try:
        with refuse_unreadable():
            for count, member in enumerate(members(path)):
                if count >= MEMBERS_MAX:
                    raise BadArchive(f"the archive has more than {MEMBERS_MAX} members")
                unpacked += member.size_bytes
                if unpacked > bounds.bytes_max:
                    raise BadArchive(f"the archive unpacks to more than {bounds.bytes_max} bytes")
                if unpacked > ratio_bytes_max:
                    raise BadArchive(f"the archive unpacks to more than {RATIO_MAX} times its size")
                bounds.check()
                _take_room(member, bounds)
                _extract_member(root, member, owner, bounds.check)
    finally:
        os.close(root)


def _take_room(member: _Member, bounds: Bounds) -> None:
    if member.kind is _Kind.FILE:
        try:
            bounds.budget.take(member.size_bytes)
        except ValueError as error:
            raise BadArchive(f"{member.name!r}: {error}") from None


def _tar_members(path: str | int) -> Iterator[_Member]:
    kinds = {
        tarfile.REGTYPE: _Kind.FILE,
        tarfile.AREGTYPE: _Kind.FILE,
        tarfile.DIRTYPE: _Kind.DIRECTORY,
        tarfile.SYMTYPE: _Kind.SYMBOLIC_LINK,
        tarfile.LNKTYPE: _Kind.HARD_LINK,
    }
    with open(path, "rb") as packed, open_tar(packed) as archive:
        for entry in archive:
            kind = kinds.get(entry.type)
            if kind is None:
                raise BadArchive(f"{entry.name!r} is not a file, directory or link")

            def opened(entry: tarfile.TarInfo = entry) -> IO[bytes]:
                content = archive.extractfile(entry)
                assert content is not None
                return content

            size = entry.size if kind is _Kind.FILE else 0
            yield _Member(entry.name, kind, entry.mode, size, entry.linkname, opened)


def _zip_members(path: str | int) -> Iterator[_Member]:
    with _Zip(io.FileIO(path)) as packed, zipfile.ZipFile(packed) as archive:
        for entry in archive.infolist():
            mode = entry.external_attr >> 16
            if entry.flag_bits & 1:
                raise BadArchive(f"{entry.filename!r} is encrypted")
            if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                # `zipfile` decompresses the other methods without a memory limit.
                raise BadArchive(f"{entry.filename!r} uses a compression other than deflate")

            def opened(entry: zipfile.ZipInfo = entry) -> IO[bytes]:
                return archive.open(entry)

            if entry.is_dir():
                yield _Member(entry.filename, _Kind.DIRECTORY, mode or 0o755, 0, "", opened)
            elif stat.S_ISLNK(mode):
                with opened() as content:
                    target = os.fsdecode(content.read(4096))
                yield _Member(entry.filename, _Kind.SYMBOLIC_LINK, mode, 0, target, opened)
            elif mode and stat.S_IFMT(mode) not in (0, stat.S_IFREG):
                raise BadArchive(f"{entry.filename!r} is not a file, directory or link")
            else:
                size = entry.file_size
                yield _Member(entry.filename, _Kind.FILE, mode or 0o644, size, "", opened)


def _extract_member(root: int, member: _Member, owner: Owner, check: Callable[[], None]) -> None:
    """Create one member below `root` without following symlinks."""
    if member.kind is _Kind.DIRECTORY and member.name.strip("/") in ("", "."):
        return
    try:
        parts = split_inside(member.name)
    except ValueError as error:
        raise BadArchive(str(error)) from error
    try:
        parent = open_parent(root, parts, is_making=True)
        try:
            if member.kind is _Kind.FILE:
                _write_file(parent, parts[-1], member, owner, check)
            elif member.kind is _Kind.DIRECTORY:
                _make_directory(parent, parts[-1])
                _chown(parent, parts[-1], owner)
            elif member.kind is _Kind.SYMBOLIC_LINK:
                _clear(parent, parts[-1])
                os.symlink(member.target, parts[-1], dir_fd=parent)
                _chown(parent, parts[-1], owner)
            else:
                _link(root, parent, parts, member)
        finally:
            os.close(parent)
    except OSError as error:
        raise OSError(error.errno, f"{member.name!r}: {error.strerror}") from error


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


def _write_file(
    parent: int, name: str, member: _Member, owner: Owner, check: Callable[[], None]
) -> None:
    _clear(parent, name)
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC
    with open(os.open(name, flags, 0o600, dir_fd=parent), "wb") as out, member.open() as content:
        left = member.size_bytes
        while left and (chunk := content.read(min(CHUNK_BYTES, left))):
            check()
            out.write(chunk)
            left -= len(chunk)
        if left:
            raise BadArchive(f"{member.name!r} is truncated")
        if owner is not None:
            os.fchown(out.fileno(), *owner)
        os.fchmod(out.fileno(), member.mode & 0o755 | 0o600)  # Never setuid or setgid.


def _link(root: int, parent: int, parts: tuple[str, ...], member: _Member) -> None:
    """Create a hard link to an earlier member, which may itself be a symlink."""
    try:
        target = split_inside(member.target)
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
    finally:
        os.close(source)


def _chown(parent: int, name: str, owner: Owner) -> None:
    if owner is not None:
        os.chown(name, *owner, dir_fd=parent, follow_symlinks=False)
