"""Opens untrusted tar files, compressed or not, with bounded memory usage."""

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
XZ_MEMORY_MAX = 128 << 20  # The strongest preset needs 65 MiB, but a header may request 4 GiB.

UNREADABLE = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    ZstdError,
    EOFError,
    NotImplementedError,
    ValueError,  # Invalid numbers and names in headers.
    OverflowError,
    RecursionError,
)


class BadArchive(QuorateError):
    """An archive is invalid or violates a limit. The message gives the member and the reason."""


class _Header(tarfile.TarInfo):
    """A tar header that limits the extensions that `tarfile` reads into memory.

    A few compressed kilobytes can encode a name or a sparse map of several gigabytes.
    """

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        header = super().frombuf(buf, encoding, errors)
        if header.type in TAR_EXTENSIONS and header.size > EXTENSION_BYTES_MAX:
            raise BadArchive(
                f"a header has {header.size} bytes; the limit is {EXTENSION_BYTES_MAX}"
            )
        if header.type == tarfile.GNUTYPE_SPARSE:
            raise BadArchive(f"{header.name!r} is a sparse file; pack it without --sparse")
        return header

    def _proc_gnusparse_10(self, *args: object) -> None:
        raise BadArchive(f"{self.name!r} is a sparse file; pack it without --sparse")


class _Tar(tarfile.TarFile):
    """A TarFile that opens only plain, gzip and bzip2 data. `_Xz` decompresses xz beforehand."""

    OPEN_METH = MappingProxyType({"tar": "taropen", "gz": "gzopen", "bz2": "bz2open"})


class _Xz(io.RawIOBase):
    """Decompresses an xz file with a limit on the dictionary's memory."""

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
                self._unpacker = _new_unpacker()  # A file may have several streams.
                chunk = chunk or self._packed.read(CHUNK_BYTES).lstrip(b"\0")
                if not chunk:
                    return 0
            elif self._unpacker.needs_input:
                chunk = self._packed.read(CHUNK_BYTES)
                if not chunk:
                    raise EOFError("the file is truncated")
            content = self._unpacker.decompress(chunk, len(buffer))
        buffer[: len(content)] = content
        return len(content)


@contextlib.contextmanager
def refuse_unreadable() -> Iterator[None]:
    """Convert the errors of parsing an invalid archive to BadArchive."""
    try:
        yield
    except UNREADABLE as error:
        text = " ".join(str(error).split()) or type(error).__name__
        raise BadArchive(f"the archive cannot be read: {text}") from error


def open_tar(packed: io.BufferedReader) -> tarfile.TarFile:
    """Open a tar file with bounded memory usage. Call this within `refuse_unreadable`."""
    begin = packed.peek(len(XZ_MAGIC))
    if not begin:
        raise tarfile.ReadError("the file is empty")
    if begin.startswith(XZ_MAGIC):
        content: Any = io.BufferedReader(_Xz(packed), CHUNK_BYTES)
    elif begin.startswith(ZSTD_MAGIC):
        content = ZstdFile(packed)  # zstd limits its window to 128 MiB by default.
    else:
        try:
            return _Tar.open(fileobj=packed, mode="r:*", tarinfo=_Header)
        except tarfile.ReadError:  # Its message has one line per attempted format.
            raise tarfile.ReadError("not a plain or compressed tar file") from None
    return _Tar.open(fileobj=content, mode="r|", tarinfo=_Header)


def _new_unpacker() -> lzma.LZMADecompressor:
    return lzma.LZMADecompressor(lzma.FORMAT_XZ, memlimit=XZ_MEMORY_MAX)
