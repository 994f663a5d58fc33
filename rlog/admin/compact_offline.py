"""Compact the log of a stopped member: take a snapshot, drop old entries and shrink the file.

LMDB never returns space to the file system; it only reuses free pages. Shrinking needs a copy.
"""

import os
import shutil

from protocol.errors import Broken
from rlog.admin.recovery import membership_of
from rlog.snapshots.dump import InMemoryDump
from rlog.storage.data_dir import LogDirectory
from rlog.storage.integrity.verify import verify_directory
from rlog.storage.lmdb_store import Store
from rlog.storage.readonly import LogSummary
from rlog.storage.rows import Snapshot
from rlog.storage.tables import open_tables


def compact(directory: str, summary: LogSummary, content: bytes) -> int:
    """Store `content`, the state at the commit index, as the snapshot, and drop the covered
    entries.

    Returns: the number of entries dropped.
    Raises: Broken if the directory is in use or has changed since `summary` was read.
    """
    store = Store(directory, summary.identity.name, summary.identity.cluster)
    try:
        if (store.committed, store.last, store.snapshot) != (
            summary.position.committed,
            summary.last,
            summary.snapshot,
        ):
            raise Broken(f"{directory} has changed since it was read; is its master running?")
        index, before = store.committed, store.first
        if index > store.snapshot.index:
            _put_snapshot(store, index, content)
        store.compact(index)
        store.write_all()
        return store.first - before
    finally:
        store.close()


def _put_snapshot(store: Store, index: int, content: bytes) -> None:
    term, whole = store.term_at(index), InMemoryDump(content)
    assert term is not None
    known = membership_of(store).at(index)
    snapshot = Snapshot(
        index=index,
        term=term,
        configuration_index=known.index,
        voters=known.voters,
        size=whole.metadata.size,
        crc=whole.metadata.crc,
        learners=known.learners,
        cluster_id=store.member_state.cluster_id,
    )
    store.put_snapshot(snapshot, whole.metadata, whole)
    store.write_all()


def rewrite(directory: str) -> None:
    """Replace the data file with a copy that has no free pages, once the copy is verified.

    Raises: Broken, OSError. The original file is then unchanged.
    """
    _checkpoint_wal(directory)
    guard = LogDirectory(directory)
    small = os.path.join(directory, "small")
    shutil.rmtree(small, ignore_errors=True)
    try:
        os.mkdir(small, mode=0o700)
        with open_tables(directory) as (tables, txn):
            tables.copy_to(small)
            owner = tables.identity(txn)
        assert owner is not None
        store = Store(small, owner.name, owner.cluster)
        try:
            # The copy restarts LMDB's transaction ids. Two commits update both meta pages.
            for _ in range(2):
                store.check_writable()
        finally:
            store.close()
        verify_directory(small)
        guard.take_over(small)
    finally:
        shutil.rmtree(small, ignore_errors=True)
        guard.release()


def _checkpoint_wal(directory: str) -> None:
    """Checkpoint the WAL, because LMDB's copy does not include it."""
    LogDirectory(directory).release()  # Raises if the directory is in use.
    with open_tables(directory) as (tables, txn):
        owner, wal_records = tables.identity(txn), tables.logged
    if not wal_records:
        return
    assert owner is not None
    store = Store(directory, owner.name, owner.cluster)
    try:
        store.checkpoint()
    finally:
        store.close()
