"""The LMDB environment of a log store, and reads that combine its tables with the WAL."""

import contextlib
import itertools
import os
from collections.abc import Iterator
from typing import Any

import lmdb

from protocol.errors import Broken, CorruptLog, DamagedLog, StorageLost
from rlog.storage.rows import (
    INDEX,
    SCHEMA,
    SCHEMA_UNSEALED,
    Identity,
    MemberState,
    Position,
    Snapshot,
    chunk_key,
    is_chunk_of,
    unpack_checksums,
    unpack_member_state,
    unpack_position,
    unpack_snapshot,
    unpack_words,
)
from rlog.storage.wal import WAL_DAMAGED, WAL_KEY, WalRecord, WriteAheadLog

# The keys of the `meta` table.
KEYS = {
    b"identity",
    b"voters",
    b"position",
    b"snapshot",
    b"standing",
    b"checksums",
    b"written",
    WAL_KEY,
}
# The LMDB errors that indicate a damaged file. With any other error the file may be intact.
DAMAGES = (lmdb.CorruptedError, lmdb.InvalidError, lmdb.PageNotFoundError, lmdb.PanicError)
AHEAD_BYTES = 64 << 20  # Extra address space (not memory) that a reader maps.
TRIES_MAX = 10  # Attempts to read a transaction and its WAL consistently during writes.
READERS_MAX = 128  # Reader slots of the environment, shared by all processes.
READERS_OWN = 16  # The slots that are reserved for the member itself.


class Tables:
    """The LMDB environment of one member.

    A read-only instance may be used while another process writes. Each of its transactions sees a
    consistent state.
    """

    def __init__(self, path: str, map_bytes: int = 0, *, is_read_only: bool = False) -> None:
        """Raises: lmdb.Error."""
        # The writer syncs the LMDB headers itself; see `rlog.storage.wal`.
        how: dict[str, Any] = {"map_size": map_bytes, "metasync": False}
        if is_read_only:  # The file may grow before the first transaction begins.
            ahead = 2 * os.path.getsize(os.path.join(path, "data.mdb")) + AHEAD_BYTES
            how = {"map_size": ahead, "readonly": True}
        self.env: Any = lmdb.open(
            path, max_dbs=3, max_readers=READERS_MAX, mode=0o600, create=not is_read_only, **how
        )
        self.meta: Any = self.env.open_db(b"meta", create=not is_read_only)
        self.entries: Any = self.env.open_db(b"entries", create=not is_read_only)
        self.snapshots: Any = self.env.open_db(b"snapshots", create=not is_read_only)
        self._page_bytes: int = self.env.stat()["psize"]
        self.logged = WalRecord()  # The WAL records since the last transaction, merged.

    def begin(self, db: Any = None, *, buffers: bool = False) -> Any:
        """Begin a read transaction, reclaiming the slots of dead readers. Raises: lmdb.Error."""
        try:
            return self.env.begin(db=db, buffers=buffers)
        except lmdb.ReadersFullError:
            self.env.reader_check()
        except lmdb.MapResizedError:  # The writing process has grown the map.
            self.env.set_mapsize(0)
        return self.env.begin(db=db, buffers=buffers)

    @property
    def is_crowded(self) -> bool:
        """Whether external readers have begun to use the slots reserved for the member."""
        readers: str = self.env.readers()
        return readers.count("\n") > READERS_MAX - READERS_OWN

    @property
    def used_bytes(self) -> int:
        """The used size of the data file, including pages that are free for reuse."""
        return self.used_and_map_bytes[0]

    @property
    def used_and_map_bytes(self) -> tuple[int, int]:
        """The used size of the data file and the size of the map."""
        about = self.env.info()
        return (about["last_pgno"] + 1) * self._page_bytes, about["map_size"]

    @property
    def modified_ns(self) -> int:
        """The wall-clock time of the last write."""
        return os.stat(self.path).st_mtime_ns

    @property
    def path(self) -> str:
        """The path of the data file."""
        return os.path.join(self.env.path(), "data.mdb")

    def begin_with_wal(self) -> tuple[Any, bool]:
        """Begin a read transaction and load its WAL. Return it and whether the WAL is intact.

        The WAL is not intact if an acknowledged record is damaged, or if a live process is writing
        a record at this moment. A writer that is two transactions ahead may have overwritten the
        WAL area, in which case the read is retried.

        Raises: Broken if the writer is ahead on every attempt.
        """
        with contextlib.closing(WriteAheadLog(self.path, is_read_only=True)) as wal:
            for _ in range(TRIES_MAX):
                txn = self.begin()
                wal.locate(txn.id())
                area = wal.read_area(txn.id() + 1)
                if self.env.info()["last_txnid"] <= txn.id() + 1:
                    break
                txn.abort()
            else:
                raise Broken(f"{self.path} changes faster than it can be read; try again")
            found = wal.read(txn.id() + 1, area)
        self.logged = found.record
        return txn, not found.is_damaged

    def copy_to(self, path: str) -> None:
        """Copy the environment to a directory without its free pages. Raises: StorageLost."""
        try:
            self.env.copy(path, compact=True)
            with contextlib.closing(WriteAheadLog(os.path.join(path, "data.mdb"))) as wal:
                wal.erase()
        except (lmdb.Error, OSError) as error:
            raise StorageLost(f"{path}: {error}") from error

    def check_keys(self, txn: Any) -> None:
        """Check the `meta` keys, since a damaged key would hide its row. Raises: CorruptLog."""
        for key in txn.cursor(self.meta).iternext(values=False):
            if key not in KEYS:
                raise DamagedLog(f"a row has the unknown key {key!r}")
        identity = self.identity(txn)
        is_current = identity is not None and identity.schema == f"schema {SCHEMA}"
        if is_current and txn.get(WAL_KEY, db=self.meta) is None:
            raise DamagedLog("the write-ahead log row is missing")

    def identity(self, txn: Any) -> Identity | None:
        """Return the store's owner, or None if it has none yet. Raises: CorruptLog."""
        row = txn.get(b"identity", db=self.meta)
        if row is None:
            return None
        if row.startswith(f"schema {SCHEMA_UNSEALED}\n".encode()):
            words = tuple(row.decode(errors="replace").split("\n"))
        else:
            words = unpack_words(row, "the name of its owner")
        if len(words) != 3:
            raise DamagedLog("the name of its owner cannot be read")
        return Identity(*words)

    def initial_voters(self, txn: Any) -> tuple[str, ...]:
        """Return the initial voters, or an empty tuple if none were stored.

        Raises: CorruptLog.
        """
        row = txn.get(b"voters", db=self.meta)
        if row is None:
            return ()
        identity = self.identity(txn)
        if identity is not None and identity.is_unsealed:
            return tuple(row.decode(errors="replace").split(","))
        return unpack_words(row, "the list of initial voters")

    def position(self, txn: Any) -> Position:
        """Return the position, preferring the one in the WAL. Raises: CorruptLog."""
        row = self.logged.position or txn.get(b"position", db=self.meta)
        return Position() if row is None else unpack_position(row)

    def member_state(self, txn: Any) -> MemberState:
        """Return the cluster id and recovery state. Raises: CorruptLog."""
        row = txn.get(b"standing", db=self.meta)
        return MemberState() if row is None else unpack_member_state(row)

    def snapshot(self, txn: Any) -> Snapshot:
        """Return the header of the current snapshot. Raises: CorruptLog."""
        row = txn.get(b"snapshot", db=self.meta)
        return Snapshot() if row is None else unpack_snapshot(row)

    def checksums(self, txn: Any, snapshot: Snapshot) -> tuple[int, ...]:
        """Return the snapshot's chunk checksums, if any were stored. Raises: CorruptLog."""
        row = txn.get(b"checksums", db=self.meta)
        return () if row is None else unpack_checksums(row, snapshot)

    def last(self, txn: Any) -> int | None:
        """Return the index of the last entry, or None if there are no entries."""
        if self.logged.entries:
            return self.logged.last
        cursor = txn.cursor(self.entries)
        is_any = cursor.last() and cursor.key() > self._dropped(txn, self.logged)
        return INDEX.unpack(cursor.key())[0] if is_any else None

    def rows(
        self, txn: Any, first: int, logged: WalRecord | None = None
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yield the unverified entry rows from index `first` on, including those in the WAL.

        `logged` is the WAL as it was before the transaction began. If a checkpoint happened in
        between, its rows are yielded a second time at the end.
        """
        logged, begin = self.logged if logged is None else logged, INDEX.pack(first)
        cursor = txn.cursor(self.entries)
        if cursor.set_range(begin):
            rows, dropped = cursor.iternext(), self._dropped(txn, logged)
            yield from (row for row in rows if not _is_up_to(dropped, row[0])) if dropped else rows
        yield from (row for row in logged.entries if row[0] >= begin)

    def _dropped(self, txn: Any, logged: WalRecord) -> bytes:
        """Return the key of the last row that the WAL has compacted away, or b"" if none."""
        if not logged:
            return b""
        last, cursor = (
            INDEX.pack(unpack_position(logged.position).base_index),
            txn.cursor(self.entries),
        )
        is_any = cursor.set_range(INDEX.pack(1)) and cursor.key() <= last
        return last if is_any else b""

    def chunks(self, txn: Any, snapshot: Snapshot) -> Iterator[bytes]:
        """Yield the chunks of a snapshot without verifying them."""
        cursor = txn.cursor(self.snapshots)
        if cursor.set_range(chunk_key(snapshot.index, 0)):
            found = itertools.takewhile(lambda row: is_chunk_of(row[0], snapshot), cursor)
            yield from (value for _, value in found)


def _is_up_to(last: bytes, key: bytes) -> bool:
    return len(key) == INDEX.size and INDEX.pack(0) < key <= last


def require_log(path: str) -> None:
    """Raises: Broken if the directory has no data file."""
    if not os.path.isfile(os.path.join(path, "data.mdb")):
        raise Broken(f"{path} holds no log: there is no data.mdb in it")


@contextlib.contextmanager
def open_tables(path: str, *, is_damaged: bool = False) -> Iterator[tuple[Tables, Any]]:
    """Open a directory's tables and a read transaction, even while another process writes.

    With `is_damaged`, a damaged WAL is tolerated.

    Raises: Broken, CorruptLog.
    """
    require_log(path)
    try:
        tables = Tables(path, is_read_only=True)
        try:
            txn, is_intact = tables.begin_with_wal()
            with txn:
                tables.env.reader_check()
                if tables.is_crowded:
                    raise Broken(f"{path}: too many processes are reading it; stop one of them")
                if not is_intact and not is_damaged:
                    raise DamagedLog(f"{path}: {WAL_DAMAGED}")
                yield tables, txn
        finally:
            tables.env.close()
    except DAMAGES as error:
        raise DamagedLog(f"{path}: {error}") from error
    except lmdb.Error as error:
        raise CorruptLog(f"{path}: {error}") from error
