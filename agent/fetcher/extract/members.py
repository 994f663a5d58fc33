"""Lists the members of untrusted tar and zip archives in a common form."""

import contextlib
import io
import os
import stat
import struct
import tarfile
import time
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum
from functools import partial
from typing import IO

from agent.fetcher.extract.tar import BadArchive, open_tar, verify_trailer

MEMBERS_MAX = 100_000  # An archive with more members is a bomb, or belongs on shared storage.
ENTRY_BYTES_MIN = 46  # The smallest entry in a zip file's central directory.
DIRECTORY_BYTES_MAX = 32 << 20  # The whole central directory is read into memory.
ENTRY_MAGIC = b"PK\1\2"
VOLUME_LABEL, DUMPED_DIRECTORY = b"V", b"D"  # Member types of GNU tar.
ZIP_METHODS = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED, zipfile.ZIP_BZIP2)
ZIP_ENCRYPTED, ZIP_UTF8 = 0x1, 0x800
ZIP_DOS_SYSTEMS = (0, 10, 11, 14)  # FAT, NTFS (two numbers are in use) and VFAT.
ZIP_EXTRA_HEADER, ZIP_UNIX_TIME = struct.Struct("<HH"), 0x5455


class Kind(Enum):
    """The type of a member."""

    FILE = 1
    DIRECTORY = 2
    SYMBOLIC_LINK = 3
    HARD_LINK = 4
    FIFO = 5


TAR_KINDS = {
    **dict.fromkeys(tarfile.REGULAR_TYPES, Kind.FILE),
    tarfile.DIRTYPE: Kind.DIRECTORY,
    DUMPED_DIRECTORY: Kind.DIRECTORY,
    tarfile.SYMTYPE: Kind.SYMBOLIC_LINK,
    tarfile.LNKTYPE: Kind.HARD_LINK,
    tarfile.FIFOTYPE: Kind.FIFO,
}


@dataclass(frozen=True, slots=True)
class Member:
    """A member. `extents` has the offsets and lengths of a file's data; the rest is holes."""

    name: str
    kind: Kind
    mode: int
    modified_s: float
    open: Callable[[], IO[bytes]]
    size_bytes: int = 0
    extents: tuple[tuple[int, int], ...] = ()
    target: str = ""

    @property
    def data_bytes(self) -> int:
        """The size without holes."""
        return sum(length for _, length in self.extents)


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


def list_tar_members(path: str | int) -> Iterator[Member]:
    """Yield the members of a tar file. Raises: BadArchive, and the errors of `tarfile`."""
    with open(path, "rb") as packed, open_tar(packed) as archive:
        for entry in archive:
            if entry.type == VOLUME_LABEL:
                continue
            kind = TAR_KINDS.get(entry.type)
            if kind is None:
                raise BadArchive(f"{entry.name!r} is not a file, directory, link or FIFO")
            opened = partial(_open_in_tar, archive, entry)
            size, extents = (entry.size, _extents_of(entry)) if kind is Kind.FILE else (0, ())
            yield Member(
                entry.name, kind, entry.mode, entry.mtime, opened, size, extents, entry.linkname
            )
        verify_trailer(archive)


def _open_in_tar(archive: tarfile.TarFile, entry: tarfile.TarInfo) -> IO[bytes]:
    content = archive.extractfile(entry)
    assert content is not None
    return content


def _extents_of(entry: tarfile.TarInfo) -> tuple[tuple[int, int], ...]:
    sparse: list[tuple[int, int]] | None = getattr(entry, "sparse", None)
    listed = [(0, entry.size)] if sparse is None else sparse
    extents, end = tuple(each for each in listed if each[1]), 0
    for offset, length in extents:
        if offset < end or length < 0 or offset + length > entry.size:
            raise BadArchive(f"{entry.name!r} has an invalid size or sparse map")
        end = offset + length
    return extents


def list_zip_members(path: str | int) -> Iterator[Member]:
    """Yield the members of a zip file. Raises: BadArchive, and the errors of `zipfile`."""
    with _Zip(io.FileIO(path)) as packed, zipfile.ZipFile(packed) as archive:
        for entry in archive.infolist():
            name, mode = _name_in_zip(entry), entry.external_attr >> 16
            if entry.flag_bits & ZIP_ENCRYPTED:
                raise BadArchive(f"{name!r} is encrypted")
            if entry.compress_type not in ZIP_METHODS:
                raise BadArchive(f"{name!r} uses a compression other than deflate or bzip2")
            opened: Callable[[], IO[bytes]] = partial(archive.open, entry)
            modified_s, permissions = _time_in_zip(entry), mode & 0o777
            if name.endswith("/") or stat.S_ISDIR(mode):
                # Some tools give directories the mode of a file.
                permissions = permissions if permissions & 0o100 else 0o755
                yield Member(name, Kind.DIRECTORY, permissions, modified_s, opened)
            elif stat.S_ISLNK(mode):
                with opened() as content:
                    target = os.fsdecode(content.read(4096))
                yield Member(name, Kind.SYMBOLIC_LINK, mode, modified_s, opened, target=target)
            else:  # As with unzip, any other type becomes a file. `zip -` stores a FIFO.
                size = entry.file_size
                extents = ((0, size),)
                yield Member(
                    name, Kind.FILE, permissions or 0o644, modified_s, opened, size, extents
                )


def _name_in_zip(entry: zipfile.ZipInfo) -> str:
    name = entry.filename
    if not entry.flag_bits & ZIP_UTF8:  # Unix and macOS tools write UTF-8 without the flag.
        with contextlib.suppress(UnicodeError):
            name = name.encode("cp437").decode()
    if entry.create_system in ZIP_DOS_SYSTEMS and "/" not in name:
        return name.replace("\\", "/")
    return name


def _time_in_zip(entry: zipfile.ZipInfo) -> float:
    """Return the Unix timestamp of the extra field, or else the DOS time, which has no zone."""
    extra = entry.extra
    while len(extra) >= ZIP_EXTRA_HEADER.size:
        kind, size = ZIP_EXTRA_HEADER.unpack_from(extra)
        field, extra = extra[4 : 4 + size], extra[4 + size :]
        if kind == ZIP_UNIX_TIME and len(field) >= 5 and field[0] & 1:
            return int.from_bytes(field[1:5], "little")
    return time.mktime((*entry.date_time, 0, 0, -1))
