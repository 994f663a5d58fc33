"""Stores and helpers for the storage tests."""

import zlib
from pathlib import Path

from rlog.messages import Entry
from rlog.snapshots.dump import DumpMetadata, InMemoryDump
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import WriteJob
from rlog.storage.rows import Snapshot


def open_store(path: Path, **options: int) -> Store:
    return Store(str(path / "log"), "a:1", "red", **options)


def fill(store: Store, first: int, end: int, term: int = 1, size: int = 10) -> None:
    for index in range(first, end):
        store.add(Entry(index, term, bytes(size)))


def write(store: Store) -> list[WriteJob]:
    jobs = []
    while store.is_dirty:
        jobs.append(store.take())
        store.write(jobs[-1])
        store.done(jobs[-1])
    return jobs


def snapshot_of(index: int, content: bytes, term: int = 1) -> Snapshot:
    return Snapshot(index, term, 0, ("a:1", "b:1"), len(content), zlib.crc32(content))


def put(store: Store, index: int, content: bytes) -> None:
    """Have a snapshot of our own written."""
    dumping = InMemoryDump(content)
    store.put_snapshot(snapshot_of(index, content), dumping.metadata, dumping)


def spool(store: Store, index: int, content: bytes) -> DumpMetadata:
    """Put a leader's snapshot on disk."""
    dumping, taken = InMemoryDump(content), 0
    while chunks := dumping.take(4):
        for number, chunk in enumerate(chunks, taken):
            store.spool(index, number, chunk)
        taken += len(chunks)
        write(store)
    return dumping.metadata


def install(store: Store, index: int, content: bytes, term: int = 1) -> None:
    """Have a leader's snapshot on disk, and begin at it."""
    outline = spool(store, index, content)
    store.install(snapshot_of(index, content, term), outline.checksums)


def reopen(store: Store, path: Path, **options: int) -> Store:
    store.close()
    return open_store(path, **options)
