"""Tar files of strangers, packed or not: opened so that nothing in them fills the memory."""

import contextlib
import io
import lzma
import sys
import tarfile
import zipfile
import zlib
from collections.abc import Iterator
from types import MappingProxyType
from typing import IO, Any, Self

from protocol.errors import QuorateError

if sys.version_info >= (3, 14):
    from compression.zstd import ZstdError, ZstdFile
else:
    from backports.zstd import ZstdError, ZstdFile

CHUNK_BYTES = 1 << 20
TAR_EXTENSIONS = frozenset(
    {
        tarfile.GNUTYPE_LONGNAME,
        tarfile.GNUTYPE_LONGLINK,
        tarfile.XHDTYPE,
        tarfile.XGLTYPE,
        tarfile.SOLARIS_XHDTYPE,
    }
)
EXTENSION_BYTES_MAX = 1 << 20
XZ_MAGIC = b"\xfd7zXZ\0"
ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
XZ_MEMORY_MAX = 128 << 20  # the strongest preset needs 65 MiB; a header may ask for 4 GiB

UNREADABLE = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    ZstdError,
    EOFError,
    NotImplementedError,
    ValueError,  # numbers and names that are none, for all that is made of them
    OverflowError,
    RecursionError,
)


class BadArchive(QuorateError):
    """The archive breaks a rule; the text says which member and why."""


class _Header(tarfile.TarInfo):
    """A member's header; those that tarfile would read into memory whole must be small.

    A few compressed kilobytes can hold a name, or a map of holes, of gigabytes.
    """

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        header = super().frombuf(buf, encoding, errors)
        if header.type in TAR_EXTENSIONS and header.size > EXTENSION_BYTES_MAX:
            raise BadArchive(f"a header of {header.size} bytes; at most {EXTENSION_BYTES_MAX}")
        if header.type == tarfile.GNUTYPE_SPARSE:
            raise BadArchive(f"{header.name!r} has holes; pack it without --sparse")
        return header

    def _proc_gnusparse_10(self, *args: object) -> None:
        raise BadArchive(f"{self.name!r} has holes; pack it without --sparse")


class _Tar(tarfile.TarFile):
    """Opens what it can open within bounds; xz comes to it unpacked."""

    OPEN_METH = MappingProxyType({"tar": "taropen", "gz": "gzopen", "bz2": "bz2open"})


class _Xz(io.RawIOBase):
    """The content of an xz file, read with a bound on what its dictionary may take."""

    def __init__(self, packed: IO[bytes]) -> None:
        super().__init__()
        self._packed = packed
        self._unpacker = _new_unpacker()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        content = b""
        while not content:
            chunk = b""
            if self._unpacker.eof:
                chunk = self._unpacker.unused_data.lstrip(b"\0")
                self._unpacker = _new_unpacker()  # streams may follow each other
                chunk = chunk or self._packed.read(CHUNK_BYTES).lstrip(b"\0")
                if not chunk:
                    return 0
            elif self._unpacker.needs_input:
                chunk = self._packed.read(CHUNK_BYTES)
                if not chunk:
                    raise EOFError("it is cut short")
            content = self._unpacker.decompress(chunk, len(buffer))
        buffer[: len(content)] = content
        return len(content)


@contextlib.contextmanager
def refuse_unreadable() -> Iterator[None]:
    """Raises: BadArchive for what is no archive, or a damaged one."""
    try:
        yield
    except UNREADABLE as error:
        text = " ".join(str(error).split()) or type(error).__name__
        raise BadArchive(f"it cannot be read: {text}") from error


def open_tar(packed: io.BufferedReader) -> tarfile.TarFile:
    """A tar file, packed or not, whose headers cannot fill the memory; see `refuse_unreadable`."""
    begin = packed.peek(len(XZ_MAGIC))
    if not begin:
        raise tarfile.ReadError("it is empty")
    if begin.startswith(XZ_MAGIC):
        content: Any = io.BufferedReader(_Xz(packed), CHUNK_BYTES)
    elif begin.startswith(ZSTD_MAGIC):
        content = ZstdFile(packed)  # which by itself takes no more than 128 MiB
    else:
        try:
            return _Tar.open(fileobj=packed, mode="r:*", tarinfo=_Header)
        except tarfile.ReadError:  # whose text has a line for each way that was tried
            raise tarfile.ReadError("it is no tar file, packed or not") from None
    return _Tar.open(fileobj=content, mode="r|", tarinfo=_Header)


def _new_unpacker() -> lzma.LZMADecompressor:
    return lzma.LZMADecompressor(lzma.FORMAT_XZ, memlimit=XZ_MEMORY_MAX)
