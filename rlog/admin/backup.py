"""Write and read backup files: a header, the snapshot, the entries after it, and a trailer.

The file is a magic line followed by blocks. Each block is its length and its CRC-32 (4
little-endian bytes each), then one byte for its kind, then MessagePack or raw snapshot bytes. The
trailer counts the preceding data, so that a truncated file is detected.
"""

import os
import struct
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import IO, TypeAlias

import msgspec

from protocol.errors import Malformed
from protocol.support.private_files import open_private
from rlog.messages import Entry
from rlog.storage.rows import Snapshot

MAGIC = b"quorate log backup 1\n"
ENTRIES_MAX = 1000  # Per block.
ENTRIES_BYTES_MIN = 1 << 20  # A block also ends when its commands reach this size.
BLOCK_BYTES_MAX = 1 << 30  # Older versions limited a block by entry count only, so it can be large.
_FRAME = struct.Struct("<II")
_HEADER, _CHUNK, _ENTRIES, _TRAILER = b"HCES"


class Header(msgspec.Struct, frozen=True):
    """Describes the backup: the cluster, the commit index that it reaches, and its wall time."""

    cluster: str
    source: str  # The member whose log was copied.
    term: int
    committed: int
    stamp_ns: int
    snapshot: Snapshot


class Trailer(msgspec.Struct, frozen=True):
    """The last block, with the totals that the file must contain."""

    content_bytes: int
    entries: int


Block: TypeAlias = Header | bytes | list[Entry] | Trailer


class BackupWriter:
    """Write a backup to `PATH.part`, and rename it to `PATH` when it is complete and on disk."""

    def __init__(self, path: str, header: Header) -> None:
        """Raises: OSError; FileExistsError if `path` already exists."""
        if os.path.exists(path):
            raise FileExistsError(17, "the file already exists", path)
        self._path = path
        # Another user may have a leftover file open, or it may be a link, so it is not reused.
        with suppress(FileNotFoundError):
            os.unlink(f"{path}.part")
        self._file = open(f"{path}.part", "xb", opener=open_private)  # noqa: SIM115 - see `close`
        self._content_bytes = self._entries = 0
        self._rows: list[tuple[int, int, bytes]] = []  # The entries of the next block.
        self._rows_bytes = 0
        self._file.write(MAGIC)
        self._put(_HEADER, msgspec.msgpack.encode(header))

    @property
    def size(self) -> int:
        """The number of bytes written so far."""
        return self._file.tell()

    def add_chunk(self, chunk: bytes) -> None:
        """Write the next chunk of the snapshot."""
        self._content_bytes += len(chunk)
        self._put(_CHUNK, chunk)

    def add_entries(self, entries: Sequence[Entry]) -> None:
        """Write the next entries."""
        for entry in entries:
            self._rows.append((entry.index, entry.term, entry.command))
            self._rows_bytes += len(entry.command)
            if len(self._rows) >= ENTRIES_MAX or self._rows_bytes >= ENTRIES_BYTES_MIN:
                self._end_block()

    def close(self) -> None:
        """Write the trailer, fsync the file and give it its final name. Raises: OSError."""
        self._end_block()
        self._put(_TRAILER, msgspec.msgpack.encode(Trailer(self._content_bytes, self._entries)))
        self._file.flush()
        os.fsync(self._file.fileno())
        self._file.close()
        os.rename(f"{self._path}.part", self._path)
        handle = os.open(os.path.dirname(os.path.abspath(self._path)), os.O_RDONLY)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)

    def abandon(self) -> None:
        """Delete an unfinished backup."""
        with suppress(OSError):  # On a full disk, the buffered data cannot be written.
            self._file.close()
        os.unlink(f"{self._path}.part")

    def _end_block(self) -> None:
        if self._rows:
            self._put(_ENTRIES, msgspec.msgpack.encode(self._rows))
        self._entries += len(self._rows)
        self._rows, self._rows_bytes = [], 0

    def _put(self, kind: int, content: bytes) -> None:
        block = bytes((kind,)) + content
        self._file.write(_FRAME.pack(len(block), zlib.crc32(block)))
        self._file.write(block)


def read_backup(file: IO[bytes]) -> Iterator[Block]:
    """Yield the header, the snapshot's chunks, the entries and the trailer, in this order.

    Raises: Malformed if the file is not a backup, is damaged or is truncated.
    """
    if file.read(len(MAGIC)) != MAGIC:
        raise Malformed("it is not a log backup, or has an unsupported version")
    content_bytes = entries = 0
    for number, (kind, content) in enumerate(_blocks(file)):
        if (kind == _HEADER) != (number == 0):
            raise Malformed("its blocks are out of order")
        block = _decode(kind, content)
        if isinstance(block, Trailer):
            if block != Trailer(content_bytes, entries) or file.read(1):
                raise Malformed("its trailer does not match its contents")
            yield block
            return
        content_bytes += len(block) if isinstance(block, bytes) else 0
        entries += len(block) if isinstance(block, list) else 0
        yield block
    raise Malformed("it is truncated: its trailer is missing")


def check_backup(blocks: Iterable[Block]) -> Header:
    """Verify a whole backup and return its header.

    Raises: Malformed if the snapshot or the entries do not match the header.
    """
    header: Header | None = None
    size = crc = 0
    expected = 1
    for block in blocks:
        if isinstance(block, Header):
            header, expected = block, block.snapshot.index + 1
        elif isinstance(block, bytes):
            size, crc = size + len(block), zlib.crc32(block, crc)
        elif isinstance(block, list):
            for entry in block:
                if entry.index != expected:
                    raise Malformed(f"entry {expected} is missing")
                expected += 1
    assert header is not None
    if (size, crc) != (header.snapshot.size, header.snapshot.crc):
        raise Malformed(f"the snapshot of entry {header.snapshot.index} fails its checksum")
    if expected != header.committed + 1:
        raise Malformed(f"entries {expected} to {header.committed} are missing")
    return header


def _blocks(file: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    while frame := file.read(_FRAME.size):
        if len(frame) < _FRAME.size:
            raise Malformed("it is truncated")
        size, crc = _FRAME.unpack(frame)
        if not 0 < size <= BLOCK_BYTES_MAX:
            raise Malformed(f"a block has {size} bytes; the limit is {BLOCK_BYTES_MAX}")
        block = file.read(size)
        if len(block) < size:
            raise Malformed("it is truncated")
        if zlib.crc32(block) != crc:
            raise Malformed("a block fails its checksum")
        yield block[0], block[1:]


def _decode(kind: int, content: bytes) -> Block:
    try:
        if kind == _HEADER:
            return msgspec.msgpack.decode(content, type=Header)
        if kind == _ENTRIES:
            rows = msgspec.msgpack.decode(content, type=list[tuple[int, int, bytes]])
            return [Entry(*row) for row in rows]
        if kind == _TRAILER:
            return msgspec.msgpack.decode(content, type=Trailer)
    except msgspec.MsgspecError as error:
        raise Malformed(f"a block cannot be read: {error}") from error
    if kind != _CHUNK:
        raise Malformed(f"a block has the unknown kind {kind}")
    return content
