"""A write-ahead log (WAL) inside the LMDB data file.

An LMDB transaction writes about six scattered pages and syncs twice: first the pages, then the
header that points to them. A WAL record takes one or two pages and a single fsync. A later
transaction moves the records into the tables. Transactions alternate between two WAL areas, so the
records of a transaction survive until its header is certain to be on disk.

The areas are the overflow pages of a row that LMDB never rewrites. Files older than schema 5 lack
that row and use the unused part of the two header pages instead.
"""

import contextlib
import os
import struct
import zlib
from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from protocol.errors import DamagedLog
from rlog.storage.integrity.bit_flip import is_one_bit
from rlog.storage.integrity.lmdb_meta import find_value
from rlog.storage.integrity.lmdb_pages import HEADER_BYTES
from rlog.storage.rows import INDEX

LEGACY_AREA_OFFSET = (
    512  # The offset of an area in a header page. The header itself fits in the first sector.
)
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
WAL_KEY = b"notes"  # The key of the row that reserves the WAL areas.
AREA_BYTES = 16 * PAGE_BYTES  # The size of each area.
# The row's first page begins with an LMDB page header.
WAL_ROW_BYTES = 2 * AREA_BYTES + PAGE_BYTES - HEADER_BYTES
# Transaction id, length, boot id, and a checksum of these and the content.
_HEAD = struct.Struct("<QIII")
TRANSACTION_ID_BYTES = 8  # The size of the transaction id, which comes first.
_HEAD_3 = struct.Struct("<QII")  # The header in schema 3, which had a single record and no boot id.
_END = bytes(_HEAD.size)
WAL_DAMAGED = "the write-ahead log is damaged"
RECORD_BYTES_MAX = 4 * PAGE_BYTES


def read_boot() -> int:
    """Return a number that identifies the current boot of the host."""
    try:
        with open("/proc/sys/kernel/random/boot_id", "rb") as file:
            return zlib.crc32(file.read())
    except OSError:
        # Without a boot id, assume that the host may have rebooted.
        return int.from_bytes(os.urandom(4))


class WalRecord(msgspec.Struct, array_like=True, frozen=True):
    """The rows that one or more jobs write. An empty record changes nothing."""

    entries: list[tuple[bytes, bytes]] = []
    position: bytes = b""

    def __bool__(self) -> bool:
        """Whether the record has anything to write."""
        return bool(self.position)

    @property
    def last(self) -> int | None:
        """The index of the record's last entry."""
        return int(INDEX.unpack(self.entries[-1][0])[0]) if self.entries else None

    def merge(self, later: "WalRecord") -> "WalRecord":
        """Return a record that combines this one with a later one."""
        return WalRecord(self.entries + later.entries, later.position)


class WriteAheadLog:
    """The two WAL areas of a data file. LMDB itself neither reads nor writes them."""

    def __init__(self, path: str, *, is_read_only: bool = False) -> None:
        """Raises: OSError."""
        self._file = os.open(path, os.O_CLOEXEC | (os.O_RDONLY if is_read_only else os.O_RDWR))
        self._boot = read_boot()
        self._area_offsets, self._area_bytes = (
            (LEGACY_AREA_OFFSET, PAGE_BYTES + LEGACY_AREA_OFFSET),
            PAGE_BYTES - LEGACY_AREA_OFFSET,
        )
        self._transaction = 0  # The transaction for which records were last added.
        self._used_bytes = 0  # The size of those records.
        self.is_full = False  # Another record as large as the last one would not fit.

    def locate(self, transaction: int) -> None:
        """Find the areas in the file as of a transaction that the caller holds open."""
        if self._area_bytes == AREA_BYTES:
            return
        with open(self._file, "rb", closefd=False) as content:
            try:
                first = (find_value(content, transaction, WAL_KEY) + 1) * PAGE_BYTES
            except LookupError:
                return  # An older version created the file.
        self._area_offsets, self._area_bytes = (first, first + AREA_BYTES), AREA_BYTES

    def erase(self) -> None:
        """Clear both areas in a fresh LMDB copy, whose transaction ids start again at 1."""
        self.locate(1)
        for begin in self._area_offsets:
            os.pwrite(self._file, bytes(self._area_bytes), begin)

    def add(self, transaction: int, record: WalRecord) -> bool:
        """Append a record for a transaction. The next fsync makes it durable.

        Returns: False, without writing, if the record does not fit.
        Raises: OSError.
        """
        content = msgspec.msgpack.encode(record)
        head = transaction, len(content), self._boot
        row = _HEAD.pack(*head, _crc(head, content)) + content
        used = self._used_bytes if transaction == self._transaction else 0
        free_bytes = self._area_bytes - used
        if len(row) > free_bytes:
            return False
        # The terminator keeps stale records from being read as a continuation.
        ended = (row + _END)[:free_bytes]
        self._write(ended, self._area_offset(transaction) + used)
        self._transaction, self._used_bytes = transaction, used + len(row)
        self.is_full = 2 * len(row) > free_bytes
        return True

    def read_area(self, transaction: int) -> bytes:
        """Read a transaction's area repeatedly until two reads agree, as a writer may be active."""
        taken, begin = b"", self._area_offset(transaction)
        while taken != (area := os.pread(self._file, self._area_bytes, begin)):
            taken = area
        return taken

    def read(self, transaction: int, area: bytes | None = None) -> "WalContents":
        """Parse the records of a transaction, from `area` if given and otherwise from the file."""
        area = self.read_area(transaction) if area is None else area
        record, offset, is_damaged = _read_schema_3(area, transaction)
        while content := _content_at(area, offset, transaction):
            record = record.merge(msgspec.msgpack.decode(content, type=WalRecord))
            offset += _HEAD.size + len(content)
        is_damaged = is_damaged or _is_damaged(area[offset:], transaction, self._boot)
        return WalContents(record, offset, is_damaged)

    def resume(self, transaction: int) -> WalRecord:
        """Return a transaction's merged records, and continue appending after them.

        Records of the following transaction are discarded. They were never acknowledged, because a
        power cut lost the header on which they depend.

        Raises: DamagedLog.
        """
        logged = self.read(transaction)
        if logged.is_damaged:
            raise DamagedLog(WAL_DAMAGED)
        self._transaction, self._used_bytes = transaction, logged.size_bytes
        os.pwrite(self._file, _END, self._area_offset(transaction + 1))
        return logged.record

    def mark_dirty(self) -> None:
        """Mark the headers and both areas dirty, so that the next fsync writes them.

        After a failed fsync, the kernel may treat pages as clean that never reached the disk.
        """
        os.pwrite(self._file, os.pread(self._file, 2 * PAGE_BYTES, 0), 0)
        for begin in self._area_offsets:
            os.pwrite(self._file, os.pread(self._file, self._area_bytes, begin), begin)

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)

    def _write(self, row: bytes, offset: int) -> None:
        """Write a record completely or, if possible, not at all: a partial one counts as damage.

        The transaction id is written last, because a process that is killed during a write can
        leave some of its pages behind.
        """
        number = row[:TRANSACTION_ID_BYTES]
        masked = bytes(255 - byte for byte in number) + row[TRANSACTION_ID_BYTES:]
        try:
            if os.pwrite(self._file, masked, offset) != len(row):
                raise OSError(0, "short write to the write-ahead log")
            os.pwrite(self._file, number, offset)
        except OSError:
            with contextlib.suppress(OSError):
                os.pwrite(self._file, _END, offset)
            raise

    def _area_offset(self, transaction: int) -> int:
        return self._area_offsets[transaction % 2]


class WalContents(NamedTuple):
    """The intact records of an area, merged; their size; and whether a damaged record follows."""

    record: WalRecord
    size_bytes: int
    is_damaged: bool


def _read_schema_3(area: bytes, transaction: int) -> WalContents:
    """Return the record that schema 3 would have replayed after a power cut, if there is one."""
    if len(area) >= _HEAD_3.size:
        found, size, crc = _HEAD_3.unpack_from(area)
        content = area[_HEAD_3.size : _HEAD_3.size + size]
        if found == transaction and content and crc == zlib.crc32(content, zlib.crc32(area[:12])):
            _, _, member_state = msgspec.msgpack.decode(content)
            record = msgspec.msgpack.decode(content, type=WalRecord)
            # A WalRecord cannot carry the member state, so such a record is reported as damaged.
            return WalContents(record, _HEAD_3.size + size, bool(member_state))
    return WalContents(WalRecord(), 0, False)


def _content_at(area: bytes | bytearray, offset: int, transaction: int) -> bytes:
    """Return the content of the record at `offset`, or b"" if there is no intact record."""
    if offset + _HEAD.size > len(area):
        return b""
    *head, crc = _HEAD.unpack_from(area, offset)
    found, size, _ = head
    content = bytes(area[offset + _HEAD.size : offset + _HEAD.size + size])
    is_intact = found == transaction and len(content) == size and crc == _crc(head, content)
    return content if is_intact else b""


def _is_damaged(rest: bytes, transaction: int, boot: int) -> bool:
    """Whether `rest` begins with a damaged record, as opposed to one torn by a power cut.

    A record is damaged if an intact record follows it, if the host has not rebooted since it was
    written, or if flipping a single bit would make it intact.
    """
    if _has_later_record(rest, transaction):
        return True
    if len(rest) < _HEAD.size:
        return False
    found, _, written_in, _ = _HEAD.unpack_from(rest)
    if (found ^ transaction).bit_count() > 1 or _content_at(rest, 0, found):
        return False  # The record is left over from an earlier transaction.
    if (found, written_in) == (transaction, boot):
        return True
    return _has_one_flipped_bit(rest, transaction)


def _has_one_flipped_bit(rest: bytes, transaction: int) -> bool:
    found, size, boot, crc = _HEAD.unpack_from(rest)
    is_ours: bool = found == transaction
    for other in (size ^ 1 << bit for bit in range(32)):
        content = rest[_HEAD.size : _HEAD.size + other]
        if len(content) == other and crc == _crc((found, other, boot), content):
            return is_ours
    content = rest[_HEAD.size : _HEAD.size + size]
    if len(content) != size:
        return False
    difference: int = crc ^ _crc((transaction, size, boot), content)
    if not is_ours:
        return difference == 0
    behind = _HEAD.size + size - TRANSACTION_ID_BYTES
    return difference.bit_count() == 1 or is_one_bit(difference, behind)


def _has_later_record(rest: bytes, transaction: int) -> bool:
    """Whether an intact record follows the one at the start of `rest`."""
    number = _HEAD.pack(transaction, 0, 0, 0)[:TRANSACTION_ID_BYTES]
    offset = rest.find(number, 1)
    while offset > 0 and not _content_at(rest, offset, transaction):
        offset = rest.find(number, offset + 1)
    return offset > 0


def _crc(head: Sequence[int], content: bytes) -> int:
    return zlib.crc32(content, zlib.crc32(_HEAD.pack(*head, 0)))
