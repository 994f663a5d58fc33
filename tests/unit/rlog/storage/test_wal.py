"""What a power cut leaves of a data file holds all that was said to be on disk."""

import errno
import os
import random
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from unittest import mock

import pytest

from protocol.errors import DamagedLog
from rlog.messages import Entry
from rlog.storage.integrity.verify import verify_directory
from rlog.storage.lmdb_store import Store
from rlog.storage.readonly import open_readonly
from rlog.storage.rows import INDEX
from rlog.storage.wal import (
    LEGACY_AREA_OFFSET,
    PAGE_BYTES,
    RECORD_BYTES_MAX,
    WalRecord,
    WriteAheadLog,
)
from tests.simulation.engine.power import SECTOR_BYTES, Disk
from tests.support.effort import effort
from tests.unit.rlog.storage.harness import fill, open_store, put, write

STEPS = 20
EMPTY = WalRecord([], b"position")
ROW, OTHER = (b"key", b"value"), (b"other", b"value")


@pytest.fixture
def path(tmp_path: Path) -> Path:
    file = tmp_path / "file"
    file.write_bytes(bytes(2 * PAGE_BYTES))
    return file


@pytest.fixture
def margins(path: Path) -> Iterator[WriteAheadLog]:
    margins = WriteAheadLog(str(path))
    yield margins
    margins.close()


def restart(content: bytes, path: Path) -> list[Entry]:
    """Begin with a file as a daemon does, go on from there; return what it held.

    Who only looks sees the same before.
    """
    directory = path / "log"
    directory.mkdir(parents=True)
    (directory / "data.mdb").write_bytes(content)
    verify_directory(str(directory))
    with open_readonly(str(directory)) as archive:
        outline = archive.summary
        seen = list(archive.entries(outline.first, outline.last))
    store = open_store(path)
    held = store.range(store.first, store.last + 1) if store.last >= store.first else []
    assert (seen, outline.position.committed) == (held, store.committed)
    fill(store, store.last + 1, store.last + 2)
    write(store)
    store.close()
    verify_directory(str(directory))
    shutil.rmtree(path)
    return held


def live(store: Store, step: int, rng: random.Random) -> None:
    """Do what makes jobs of every kind; most only add a little."""
    if step % 10 == 7 and store.last > store.committed:
        store.truncate(store.last)
    if step % 10 == 3:
        store.set_committed(store.last)
        put(store, store.last, rng.randbytes(1000))
    if step % 10 == 5:
        store.compact(store.snapshot.index)
    fill(store, store.last + 1, store.last + 3, size=rng.choice((10, 300, 3000)))


@pytest.mark.parametrize("seed", range(effort(1, 8)))
def test_power_cut_takes_nothing_that_was_on_disk(seed: int, tmp_path: Path) -> None:
    rng, store = random.Random(seed), open_store(tmp_path)
    store.set_term(1, "a:1")
    write(store)
    disk, held = Disk(store), list[Entry]()
    for step in range(STEPS):
        live(store, step, rng)
        while store.is_dirty:
            job, before = store.take(), held
            torn = disk.cut(rng, partial(store.write, job))
            store.done(job)
            held = restart(disk.read(), tmp_path / "after")
            assert restart(torn, tmp_path / "amid") in (before, held)
        assert held == store.range(store.first, store.last + 1)


def test_notes_are_read_for_their_own_transaction_alone(margins: WriteAheadLog) -> None:
    assert margins.add(7, WalRecord([ROW], b"first"))
    assert margins.add(7, WalRecord([OTHER], b"second"))
    assert margins.read(7).record == WalRecord([ROW, OTHER], b"second")
    assert not margins.read(5).record
    assert not margins.read(9).record


def test_margin_takes_no_more_than_it_has_room_for(margins: WriteAheadLog) -> None:
    assert not margins.add(7, WalRecord([(b"", bytes(RECORD_BYTES_MAX))], b"first"))
    added = 0
    while margins.add(7, WalRecord([(bytes(8), bytes(300))], b"position")):
        added += 1
    print(added, "notes of 300 bytes")
    assert len(margins.read(7).record.entries) == added > 5
    assert margins.add(8, EMPTY)
    assert len(margins.read(7).record.entries) == added


@pytest.mark.parametrize("written", [30, None], ids=["a part", "an error"])
def test_note_that_could_not_be_written_is_no_damage(
    margins: WriteAheadLog, path: Path, written: int | None
) -> None:
    """The process ends then; the next finds what was noted before, and nothing broken."""
    margins.add(4, WalRecord([ROW], b"position"))
    pwrite = os.pwrite

    def fail(file: int, row: bytes, place: int) -> int:
        mended.stop()
        pwrite(file, row[: written or 40], place)
        if written is None:
            raise OSError(errno.EIO, "input/output error")
        return written

    mended = mock.patch("os.pwrite", fail)
    mended.start()
    with pytest.raises(OSError):
        margins.add(4, WalRecord([OTHER], b"position"))
    following = WriteAheadLog(str(path))
    assert following.resume(4) == WalRecord([ROW], b"position")
    following.close()


def test_notes_of_a_later_transaction_replace_those_of_the_one_before_the_last(
    margins: WriteAheadLog,
) -> None:
    for transaction in (7, 8, 9):
        for _ in range(3):
            margins.add(transaction, WalRecord([ROW], b"%d" % transaction))
    margins.add(10, EMPTY)
    assert margins.read(9).record == WalRecord([ROW] * 3, b"9")
    assert margins.read(10).record == EMPTY
    assert not margins.read(7).record


def test_who_goes_on_forgets_what_was_noted_for_a_transaction_too_late(
    margins: WriteAheadLog,
) -> None:
    margins.add(7, EMPTY)
    margins.add(8, EMPTY)
    assert margins.resume(7) == EMPTY
    assert margins.add(7, WalRecord([ROW], b"second"))
    assert margins.read(7).record == WalRecord([ROW], b"second")
    assert not margins.read(8).record


def test_note_of_which_a_bit_flipped_is_told_from_one_cut_short(
    margins: WriteAheadLog, path: Path
) -> None:
    margins.add(8, EMPTY)
    first = len(path.read_bytes().rstrip(b"\0")) + 1  # the note ends with one
    margins.add(8, WalRecord([ROW], b"second"))
    margins._boot += 1  # the power was cut
    content = path.read_bytes()
    for place in range(first, len(content.rstrip(b"\0"))):
        path.write_bytes(content[:place] + bytes([content[place] ^ 4]) + content[place + 1 :])
        assert margins.read(8).is_damaged
        path.write_bytes(content[:place] + bytes(len(content) - place))
        assert margins.read(8).record == EMPTY


def test_small_jobs_are_noted_until_there_is_no_room(tmp_path: Path) -> None:
    store, transactions = open_store(tmp_path), set[int]()
    for index in range(1, 101):
        fill(store, index, index + 1, size=300)
        write(store)
        transactions.add(store._env.info()["last_txnid"])
    print(len(transactions), "transactions for 100 jobs")
    assert len(transactions) < 20
    store.close()
    store = open_store(tmp_path)
    assert [entry.index for entry in store.range(1, 101)] == list(range(1, 101))
    store.close()


def test_note_that_was_damaged_since_the_last_start_of_the_machine_is_found(
    margins: WriteAheadLog, path: Path
) -> None:
    margins.add(8, EMPTY)
    content = path.read_bytes()
    path.write_bytes(content.replace(b"position", b"quotient"))
    assert margins.read(8).is_damaged
    with pytest.raises(DamagedLog):
        margins.resume(8)
    margins._boot += 1
    assert not margins.read(8).is_damaged


def test_what_is_noted_is_written_anew_with_the_headers(margins: WriteAheadLog) -> None:
    """All of it: where blocks are smaller than pages, each goes to the disk by itself."""
    written, write_file = set[int](), os.pwrite

    def note_place(file: int, content: bytes, place: int) -> int:
        written.update(range(place, place + len(content)))
        return write_file(file, content, place)

    with mock.patch.object(os, "pwrite", note_place):
        margins.mark_dirty()
    assert written == set(range(2 * PAGE_BYTES))


def test_who_looks_while_notes_are_taken_up_and_written_over_misses_none(tmp_path: Path) -> None:
    store = open_store(tmp_path)
    write(store)
    fill(store, 1, 4)
    write(store)
    tables, take = store._tables, WriteAheadLog.read_area

    def take_late(self: WriteAheadLog, transaction: int) -> bytes:
        if store.last == 3:
            for _ in range(2):
                store.checkpoint()
            fill(store, 4, 5)
            write(store)
        return take(self, transaction)

    with mock.patch.object(WriteAheadLog, "read_area", take_late):
        txn, is_whole = tables.begin_with_wal()
    with txn:
        assert is_whole
        assert [INDEX.unpack(key)[0] for key, _ in tables.rows(txn, 1)] == [1, 2, 3, 4]
    store.close()


def test_process_killed_amid_a_note_leaves_no_damage(tmp_path: Path) -> None:
    """The system stops a write between two pages, and the machine has not been started since."""
    store, pwrite = open_store(tmp_path), os.pwrite
    store.set_term(1, "")
    for index, size in ((1, 10), (2, 10), (3, 12_000)):
        fill(store, index, index + 1, size=size)
        if index < 3:
            write(store)

    def die(file: int, row: bytes, place: int) -> int:
        pwrite(file, row[:PAGE_BYTES], place)
        raise KeyboardInterrupt

    with mock.patch.object(os, "pwrite", die), pytest.raises(KeyboardInterrupt):
        write(store)
    store.close()
    verify_directory(str(tmp_path / "log"))
    store = open_store(tmp_path)
    assert store.last == 2
    store.close()


@pytest.mark.parametrize("damaged", [0, 1])
def test_note_lost_before_others_is_found_though_the_power_was_cut(
    damaged: int, margins: WriteAheadLog, path: Path
) -> None:
    for _ in range(3):
        margins.add(8, WalRecord([(b"key", bytes(600))], b"position"))
    margins._boot += 1
    size = margins.read(8).size_bytes // 3
    content, place = path.read_bytes(), LEGACY_AREA_OFFSET + damaged * size
    path.write_bytes(content[:place] + bytes(SECTOR_BYTES) + content[place + SECTOR_BYTES :])
    assert margins.read(8).is_damaged


@pytest.mark.parametrize("size", [10, 300, 3000, 10_000])
def test_small_jobs_wait_for_one_sync_each(size: int, tmp_path: Path) -> None:
    store, jobs = open_store(tmp_path), 60
    fill(store, 1, 2)
    write(store)
    disk = Disk(store)
    before = disk.info()["last_txnid"]
    with mock.patch.object(disk, "sync", wraps=disk.sync) as sync:
        for index in range(2, 2 + jobs):
            fill(store, index, index + 1, size=size)
            write(store)
    transactions = disk.info()["last_txnid"] - before  # each syncs its pages
    store.close()
    assert sync.call_count + transactions == jobs


def test_damage_that_notes_have_replaced_keeps_nobody_from_starting(tmp_path: Path) -> None:
    store = open_store(tmp_path)
    store.set_term(1, "a:1")
    fill(store, 1, 3)
    write(store)
    with store._change() as txn:
        txn.put(b"position", b"damaged", db=store._tables.meta)
    fill(store, 3, 5)
    write(store)
    store.close()
    verify_directory(str(tmp_path / "log"))
    store = open_store(tmp_path)
    assert [entry.index for entry in store.range(1, 5)] == [1, 2, 3, 4]
    fill(store, 5, 6)
    write(store)
    store.checkpoint()
    store.close()
    with open_readonly(str(tmp_path / "log")) as archive:
        assert (archive.summary.last, list(archive.check())) == (5, [])
