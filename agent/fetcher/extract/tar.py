"""Opens untrusted tar files, compressed or not, with bounded memory usage."""

import contextlib
import gzip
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
ZSTD_SKIPPABLE_MAGIC = b"\x2a\x4d\x18"  # After a first byte of 0x50 to 0x5f. pzstd begins with it.
GZIP_MAGIC = b"\x1f\x8b"
BZIP2_MAGIC = b"BZh"
STREAM_BUFFER_BYTES = 32 << 10  # `tarfile` copies the rest of this buffer at each read.
ENDS = ("end of file header", "empty header")  # Errors of `tarfile` at the regular end.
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

    A few compressed kilobytes can encode a name of several gigabytes. Sparse maps are bounded by
    the memory limit of the worker process.
    """

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        header = super().frombuf(buf, encoding, errors)
        if header.type in TAR_EXTENSIONS and header.size > EXTENSION_BYTES_MAX:
            raise BadArchive(
                f"a header has {header.size} bytes; the limit is {EXTENSION_BYTES_MAX}"
            )
        return header

    @classmethod
    def fromtarfile(cls, archive: tarfile.TarFile) -> Self:
        """Read the next header. `tarfile` would take a damaged one for the end of the archive."""
        try:
            return super().fromtarfile(archive)
        except tarfile.HeaderError as error:
            if archive.offset and str(error) not in ENDS:
                raise BadArchive(f"the archive cannot be read: {error}") from None
            raise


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
                chunk = chunk or self._packed.read(CHUNK_BYTES).lstrip(b"\0")
                if not chunk:
                    return 0
                self._unpacker = _new_unpacker()  # A file may have several streams.
            elif self._unpacker.needs_input:
                chunk = self._packed.read(CHUNK_BYTES)
                if not chunk:
                    raise EOFError("the file is truncated")
            content = self._unpacker.decompress(chunk, len(buffer))
        buffer[: len(content)] = content
        return len(content)


class _Padded:
    """Pads a tar stream to a whole block, and appends an end-of-archive block."""

    def __init__(self, content: IO[bytes]) -> None:
        self._content = content
        self.read_bytes = 0
        self._padding: io.BytesIO | None = None

    def read(self, size: int) -> bytes:
        if self._padding is None:
            if chunk := self._content.read(size):
                self.read_bytes += len(chunk)
                return chunk
            missing = -self.read_bytes % tarfile.BLOCKSIZE
            self._padding = io.BytesIO(bytes(missing + tarfile.BLOCKSIZE))
        return self._padding.read(size)


@contextlib.contextmanager
def refuse_unreadable() -> Iterator[None]:
    """Convert the errors of parsing an invalid archive to BadArchive."""
    try:
        yield
    except UNREADABLE as error:
        text = " ".join(str(error).split()) or type(error).__name__
        raise BadArchive(f"the archive cannot be read: {text}") from error


def open_tar(packed: io.BufferedReader, *, is_layer: bool = False) -> tarfile.TarFile:
    """Open a tar file with bounded memory usage. Call this within `refuse_unreadable`.

    A layer may be empty or lack the final padding, as some image builders write it.
    """
    begin = packed.peek(len(XZ_MAGIC))
    if not begin and not is_layer:
        raise tarfile.ReadError("the file is empty")
    content: Any
    if begin.startswith(XZ_MAGIC):
        content = io.BufferedReader(_Xz(packed), CHUNK_BYTES)
    elif begin.startswith(ZSTD_MAGIC) or (
        begin[1:4] == ZSTD_SKIPPABLE_MAGIC and begin[0] >> 4 == 5
    ):
        content = ZstdFile(packed)  # zstd limits its window to 128 MiB by default.
    elif is_layer and begin.startswith(GZIP_MAGIC):
        content = gzip.GzipFile(fileobj=packed)
    elif is_layer and not begin.startswith(BZIP2_MAGIC):
        content = packed
    else:
        try:
            return _Tar.open(fileobj=packed, mode="r:*", tarinfo=_Header)
        except tarfile.ReadError:  # Its message has one line per attempted format.
            raise tarfile.ReadError("not a plain or compressed tar file") from None
    if is_layer:
        content = _Padded(content)
    return _Tar.open(fileobj=content, mode="r|", tarinfo=_Header, bufsize=STREAM_BUFFER_BYTES)


def verify_trailer(archive: tarfile.TarFile) -> None:
    """Read past the last member, so that the decompressor verifies its checksum.

    Raises: BadArchive, and the errors of the decompressor.
    """
    assert archive.fileobj is not None
    try:
        archive.fileobj.read(CHUNK_BYTES)
    except gzip.BadGzipFile as error:
        if not str(error).startswith("Not a gzipped file"):  # gzip ignores trailing garbage.
            raise BadArchive(f"the archive cannot be read: {error}") from None
    content = getattr(archive.fileobj, "fileobj", None)
    if isinstance(content, _Padded):  # The padding must not stand in for a file's content.
        for last in archive.getmembers()[-1:]:
            if (
                last.isreg()
                and not last.issparse()
                and last.offset_data + last.size > content.read_bytes
            ):
                raise BadArchive(f"the archive cannot be read: {last.name!r} is truncated")


def _new_unpacker() -> lzma.LZMADecompressor:
    return lzma.LZMADecompressor(lzma.FORMAT_XZ, memlimit=XZ_MEMORY_MAX)
