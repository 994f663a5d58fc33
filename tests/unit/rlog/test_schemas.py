"""Data files that older versions made are read, and brought up to date."""

import os
import struct
import zlib
from pathlib import Path

import lmdb
import msgspec
import pytest

from rlog.messages import Entry
from rlog.storage.integrity.verify import verify_directory
from rlog.storage.rows import Position, pack_entry, pack_position, pack_words, pack_written
from rlog.storage.wal import LEGACY_AREA_OFFSET, PAGE_BYTES, WAL_KEY, WalRecord, WriteAheadLog
from tests.unit.rlog.storage.harness import fill, open_store, write

ROW = (b"key", b"value")


def make_older(directory: str, transactions: int = 2) -> int:
    """Make a data file one of schema 4; return its newest transaction.

    Each header tells of one. What was freed in the last one can be used only after the next.
    """
    with lmdb.open(directory, max_dbs=3) as env:
        meta = env.open_db(b"meta")
        for _ in range(transactions):
            with env.begin(write=True, db=meta) as txn:
                txn.delete(WAL_KEY)  # if it is there still
                txn.put(b"identity", pack_words(("schema 4", "a:1", "red")))
                txn.put(b"written", pack_written(txn.id()))
                transaction: int = txn.id()
    return transaction


@pytest.mark.parametrize("standing", [b"", b"standing"])
def test_note_that_a_power_cut_left_to_an_older_version_is_read(
    standing: bytes, tmp_path: Path
) -> None:
    path = tmp_path / "file"
    content = msgspec.msgpack.encode(([ROW], b"position", standing))
    head = struct.pack("<QI", 8, len(content))
    older = head + struct.pack("<I", zlib.crc32(content, zlib.crc32(head))) + content
    path.write_bytes(
        bytes(LEGACY_AREA_OFFSET) + older.ljust(2 * PAGE_BYTES - LEGACY_AREA_OFFSET, b"\0")
    )
    margins = WriteAheadLog(str(path))
    assert margins.read(8).record == WalRecord([ROW], b"position")
    assert margins.read(8).is_damaged == bool(standing)
    assert not margins.read(10).record
    margins.close()


def test_file_whose_headers_had_the_notes_gets_margins_of_its_own(tmp_path: Path) -> None:
    """Schema 4: what was noted there is taken up, and the next version notes elsewhere."""
    store = open_store(tmp_path)
    fill(store, 1, 4)
    write(store)
    store.checkpoint()
    store.close()
    directory = str(tmp_path / "log")
    transaction = make_older(directory)
    before = WriteAheadLog(os.path.join(directory, "data.mdb"))
    before.locate(transaction)
    position = pack_position(Position(term=1))
    before.add(transaction + 1, WalRecord([pack_entry(Entry(4, 1, bytes(9)))], position))
    before.close()
    verify_directory(directory)
    for first in (5, 7):
        store = open_store(tmp_path)
        assert store.last == first - 1
        assert store.range(4, 5) == [Entry(4, 1, bytes(9))]
        for index in (first, first + 1):  # the first one also sees to what is there
            fill(store, index, index + 1, size=PAGE_BYTES)
            write(store)
        assert store._tables.logged
        store.close()


def test_file_that_fills_its_map_is_brought_up_to_date(tmp_path: Path) -> None:
    """LMDB opens one of more than the map's first size with a map as big as the file."""
    store = open_store(tmp_path, map_bytes=1 << 20)
    for index in range(1, 9):
        fill(store, index, index + 1, size=900_000)
        write(store)
    store.checkpoint()
    store.close()
    make_older(str(tmp_path / "log"), 1)
    store = open_store(tmp_path, map_bytes=1 << 20)
    assert store.last == 8
    store.close()
