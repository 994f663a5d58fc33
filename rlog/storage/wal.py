"""Two margins of the data file, where small jobs stand until one transaction takes them up.

A transaction writes half a dozen pages all over the file and syncs twice: these, then the header
that leads to them. A note behind the ones before it is a page or two and one sync. Transactions
have the margins in turn, so the notes for one are there as long as its header may not be.

The margins are the pages of a row that is never written again. Before schema 5 they were what the
headers leave of their own pages, and so they are in a file without that row.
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

BEGIN = 512  # the header proper lies in the first sector of its page
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
NOTES = b"notes"  # the key of that row
ROOM_BYTES = 16 * PAGE_BYTES  # of each margin
NOTES_BYTES = 2 * ROOM_BYTES + PAGE_BYTES - HEADER_BYTES  # the first page has LMDB's own header
_HEAD = struct.Struct("<QIII")  # transaction, length, boot, checksum of them and of the note
NUMBER_BYTES = 8  # of the transaction, which comes first
_HEAD_3 = struct.Struct("<QII")  # the same in schema 3, which had one note and no boot
_END = bytes(_HEAD.size)
DAMAGE = "what was noted last is damaged"
NOTE_BYTES_MAX = 4 * PAGE_BYTES


def read_boot() -> int:
    """Return a number that this machine has until its power fails, or it is started anew."""
    try:
        with open("/proc/sys/kernel/random/boot_id", "rb") as file:
            return zlib.crc32(file.read())
    except OSError:
        return int.from_bytes(os.urandom(4))  # as if it failed at any moment


class Note(msgspec.Struct, array_like=True, frozen=True):
    """The rows that a job writes, or some do; an empty one stands for what was there before."""

    entries: list[tuple[bytes, bytes]] = []
    position: bytes = b""

    def __bool__(self) -> bool:
        """Whether there is anything to write."""
        return bool(self.position)

    @property
    def last(self) -> int | None:
        """Index of its last entry."""
        return int(INDEX.unpack(self.entries[-1][0])[0]) if self.entries else None

    def then(self, later: "Note") -> "Note":
        """Return this one and a later one as one."""
        return Note(self.entries + later.entries, later.position)


class Margins:
    """Those of one data file, which LMDB itself neither reads nor writes."""

    def __init__(self, path: str, *, is_read_only: bool = False) -> None:
        """Raises: OSError."""
        self._file = os.open(path, os.O_CLOEXEC | (os.O_RDONLY if is_read_only else os.O_RDWR))
        self._boot = read_boot()
        self._begins, self._room = (BEGIN, PAGE_BYTES + BEGIN), PAGE_BYTES - BEGIN
        self._transaction = 0  # whose notes were added last
        self._used_bytes = 0  # by them
        self.is_full = False  # for another note like the last

    def locate(self, transaction: int) -> None:
        """Find the margins in the file as of a transaction, which the caller holds open."""
        if self._room == ROOM_BYTES:
            return
        with open(self._file, "rb", closefd=False) as content:
            try:
                first = (find_value(content, transaction, NOTES) + 1) * PAGE_BYTES
            except LookupError:
                return  # an older version made the file
        self._begins, self._room = (first, first + ROOM_BYTES), ROOM_BYTES

    def erase(self) -> None:
        """Leave nothing that was noted, in a copy that LMDB just made: it begins to count anew."""
        self.locate(1)
        for begin in self._begins:
            os.pwrite(self._file, bytes(self._room), begin)

    def add(self, transaction: int, note: Note) -> bool:
        """Write a note behind those for the same transaction; the next sync makes it last.

        False: there is no room, and nothing was written. Raises: OSError.
        """
        content = msgspec.msgpack.encode(note)
        head = transaction, len(content), self._boot
        row = _HEAD.pack(*head, _crc(head, content)) + content
        used = self._used_bytes if transaction == self._transaction else 0
        room = self._room - used
        if len(row) > room:
            return False
        ended = (row + _END)[:room]  # or what is left of older notes might go on from here
        self._write(ended, self._place(transaction) + used)
        self._transaction, self._used_bytes = transaction, used + len(row)
        self.is_full = 2 * len(row) > room
        return True

    def take(self, transaction: int) -> bytes:
        """Return what stands in a transaction's margin at one moment, whoever writes there."""
        taken, begin = b"", self._place(transaction)
        while taken != (margin := os.pread(self._file, self._room, begin)):
            taken = margin
        return taken

    def read(self, transaction: int, margin: bytes | None = None) -> "Noted":
        """Return what is noted for a transaction, or was when its margin was taken."""
        margin = self.take(transaction) if margin is None else margin
        note, place, is_damaged = _read_older(margin, transaction)
        while content := _content_at(margin, place, transaction):
            note = note.then(msgspec.msgpack.decode(content, type=Note))
            place += _HEAD.size + len(content)
        is_damaged = is_damaged or _is_damaged(margin[place:], transaction, self._boot)
        return Noted(note, place, is_damaged)

    def resume(self, transaction: int) -> Note:
        """Return the same as one note, and go on behind it. Raises: DamagedLog.

        What is noted for a later one was never promised: a power cut took what it rests on.
        """
        noted = self.read(transaction)
        if noted.is_damaged:
            raise DamagedLog(DAMAGE)
        self._transaction, self._used_bytes = transaction, noted.size_bytes
        os.pwrite(self._file, _END, self._place(transaction + 1))
        return noted.note

    def renew(self) -> None:
        """Have headers and notes written by the next sync, whatever became of them in the last one.

        After a sync that failed the system may take for written what only memory holds.
        """
        os.pwrite(self._file, os.pread(self._file, 2 * PAGE_BYTES, 0), 0)
        for begin in self._begins:
            os.pwrite(self._file, os.pread(self._file, self._room, begin), begin)

    def close(self) -> None:
        """Let go of the file."""
        os.close(self._file)

    def _write(self, row: bytes, place: int) -> None:
        """Write all of it, or as far as the disk lets us nothing: half a note counts as damage.

        So it has its number last, for whoever is killed amid a write leaves some pages of it.
        """
        number = row[:NUMBER_BYTES]
        numberless = bytes(255 - byte for byte in number) + row[NUMBER_BYTES:]
        try:
            if os.pwrite(self._file, numberless, place) != len(row):
                raise OSError(0, "a note came out short")
            os.pwrite(self._file, number, place)
        except OSError:
            with contextlib.suppress(OSError):
                os.pwrite(self._file, _END, place)
            raise

    def _place(self, transaction: int) -> int:
        return self._begins[transaction % 2]


class Noted(NamedTuple):
    """What a margin holds: whole notes as one, their room, and whether a damaged one follows."""

    note: Note
    size_bytes: int
    is_damaged: bool


def _read_older(margin: bytes, transaction: int) -> Noted:
    """Return what a version of schema 3 would have repeated after a power cut, if anything."""
    if len(margin) >= _HEAD_3.size:
        found, size, crc = _HEAD_3.unpack_from(margin)
        content = margin[_HEAD_3.size : _HEAD_3.size + size]
        if found == transaction and content and crc == zlib.crc32(content, zlib.crc32(margin[:12])):
            _, _, standing = msgspec.msgpack.decode(content)
            note = msgspec.msgpack.decode(content, type=Note)
            return Noted(note, _HEAD_3.size + size, bool(standing))  # for which there is no place
    return Noted(Note(), 0, False)


def _content_at(margin: bytes | bytearray, place: int, transaction: int) -> bytes:
    """Return the note that begins there; empty: none, or not whole."""
    if place + _HEAD.size > len(margin):
        return b""
    *head, crc = _HEAD.unpack_from(margin, place)
    found, size, _ = head
    content = bytes(margin[place + _HEAD.size : place + _HEAD.size + size])
    is_whole = found == transaction and len(content) == size and crc == _crc(head, content)
    return content if is_whole else b""


def _is_damaged(rest: bytes, transaction: int, boot: int) -> bool:
    """Whether what follows is a note that was damaged, and none that a power cut left half written.

    Another was noted behind it, there was no power cut since, or with one bit turned back it is
    whole.
    """
    if _is_any_behind(rest, transaction):
        return True
    if len(rest) < _HEAD.size:
        return False
    found, _, written_in, _ = _HEAD.unpack_from(rest)
    if (found ^ transaction).bit_count() > 1 or _content_at(rest, 0, found):
        return False  # it is an older one
    if (found, written_in) == (transaction, boot):
        return True
    return _is_whole_but_for_a_bit(rest, transaction)


def _is_whole_but_for_a_bit(rest: bytes, transaction: int) -> bool:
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
    behind = _HEAD.size + size - NUMBER_BYTES
    return difference.bit_count() == 1 or is_one_bit(difference, behind)


def _is_any_behind(rest: bytes, transaction: int) -> bool:
    """Whether there is a whole note somewhere after the one that begins there."""
    number = _HEAD.pack(transaction, 0, 0, 0)[:NUMBER_BYTES]
    place = rest.find(number, 1)
    while place > 0 and not _content_at(rest, place, transaction):
        place = rest.find(number, place + 1)
    return place > 0


def _crc(head: Sequence[int], content: bytes) -> int:
    return zlib.crc32(content, zlib.crc32(_HEAD.pack(*head, 0)))
