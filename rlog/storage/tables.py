"""The tables of an LMDB environment in which a member keeps its journal, and how they are read."""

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
    Position,
    Snapshot,
    Standing,
    chunk_key,
    is_chunk_of,
    unpack_checksums,
    unpack_position,
    unpack_snapshot,
    unpack_standing,
    unpack_words,
)
from rlog.storage.wal import DAMAGE, NOTES, Margins, Note

# Of the rows beside entries.
KEYS = {
    b"identity",
    b"voters",
    b"position",
    b"snapshot",
    b"standing",
    b"checksums",
    b"written",
    NOTES,
}
# What LMDB finds wrong with a file; with its other errors the file may be whole.
DAMAGES = (lmdb.CorruptedError, lmdb.InvalidError, lmdb.PageNotFoundError, lmdb.PanicError)
AHEAD_BYTES = 64 << 20  # of addresses, not of memory
TRIES_MAX = 10  # to see a moment with its notes, while another process writes
READERS_MAX = 128  # of the environment, in all processes that look at it
READERS_OWN = 16  # of them for the member itself


class Tables:
    """The environment of one member and how its rows are read.

    A read-only one looks on while another process writes; it sees one moment per transaction.
    """

    def __init__(self, path: str, map_bytes: int = 0, *, is_read_only: bool = False) -> None:
        """Raises: lmdb.Error."""
        # Headers are synced by whoever writes; see `Margins`.
        how: dict[str, Any] = {"map_size": map_bytes, "metasync": False}
        if is_read_only:  # the file may grow before we have looked at it
            ahead = 2 * os.path.getsize(os.path.join(path, "data.mdb")) + AHEAD_BYTES
            how = {"map_size": ahead, "readonly": True}
        self.env: Any = lmdb.open(
            path, max_dbs=3, max_readers=READERS_MAX, mode=0o600, create=not is_read_only, **how
        )
        self.meta: Any = self.env.open_db(b"meta", create=not is_read_only)
        self.entries: Any = self.env.open_db(b"entries", create=not is_read_only)
        self.snapshots: Any = self.env.open_db(b"snapshots", create=not is_read_only)
        self._page_bytes: int = self.env.stat()["psize"]
        self.noted = Note()  # comes after what the headers lead to

    def begin(self, db: Any = None, *, buffers: bool = False) -> Any:
        """Look at one moment; who was killed while it did so makes room. Raises: lmdb.Error."""
        try:
            return self.env.begin(db=db, buffers=buffers)
        except lmdb.ReadersFullError:
            self.env.reader_check()
        except lmdb.MapResizedError:  # by the process that writes, since we opened the file
            self.env.set_mapsize(0)
        return self.env.begin(db=db, buffers=buffers)

    @property
    def is_crowded(self) -> bool:
        """Whether nobody but the member itself should look at it, for it may find no room."""
        readers: str = self.env.readers()
        return readers.count("\n") > READERS_MAX - READERS_OWN

    @property
    def used_bytes(self) -> int:
        """How much of the file is in use, or was before and is free for reuse."""
        return self.used_and_map_bytes[0]

    @property
    def used_and_map_bytes(self) -> tuple[int, int]:
        """The same, and how much the map has room for."""
        about = self.env.info()
        return (about["last_pgno"] + 1) * self._page_bytes, about["map_size"]

    @property
    def modified_ns(self) -> int:
        """Wall time of the newest write."""
        return os.stat(self.path).st_mtime_ns

    @property
    def path(self) -> str:
        """The data file."""
        return os.path.join(self.env.path(), "data.mdb")

    def look(self) -> tuple[Any, bool]:
        """Begin to look at a moment with what was noted after it, and whether that is all.

        Else the rest is damaged. It is on disk, and was promised; or a process that lives is
        writing it just now. One that is two transactions ahead may have written over the notes.
        Raises: Broken when it always is.
        """
        with contextlib.closing(Margins(self.path, is_read_only=True)) as margins:
            for _ in range(TRIES_MAX):
                txn = self.begin()
                margins.locate(txn.id())
                margin = margins.take(txn.id() + 1)
                if self.env.info()["last_txnid"] <= txn.id() + 1:
                    break
                txn.abort()
            else:
                raise Broken(f"{self.path} changes faster than it can be read; try again")
            found = margins.read(txn.id() + 1, margin)
        self.noted = found.note
        return txn, not found.is_damaged

    def copy_to(self, path: str) -> None:
        """Write all that is in use to a directory, without what is free. Raises: StorageLost."""
        try:
            self.env.copy(path, compact=True)
            with contextlib.closing(Margins(os.path.join(path, "data.mdb"))) as margins:
                margins.erase()
        except (lmdb.Error, OSError) as error:
            raise StorageLost(f"{path}: {error}") from error

    def check_keys(self, txn: Any) -> None:
        """See that no row hides under a key that was damaged. Raises: CorruptLog."""
        for key in txn.cursor(self.meta).iternext(values=False):
            if key not in KEYS:
                raise DamagedLog(f"a row has the unknown key {key!r}")
        identity = self.identity(txn)
        is_current = identity is not None and identity.schema == f"schema {SCHEMA}"
        if is_current and txn.get(NOTES, db=self.meta) is None:
            raise DamagedLog("the place for notes is missing")

    def identity(self, txn: Any) -> Identity | None:
        """Return whose it is; None: nobody's yet. Raises: CorruptLog."""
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

    def founded(self, txn: Any) -> tuple[str, ...]:
        """Return who voted before the log said otherwise; none: it never started.

        Raises: CorruptLog.
        """
        row = txn.get(b"voters", db=self.meta)
        if row is None:
            return ()
        identity = self.identity(txn)
        if identity is not None and identity.is_unsealed:
            return tuple(row.decode(errors="replace").split(","))
        return unpack_words(row, "the list of its founders")

    def position(self, txn: Any) -> Position:
        """Raises: CorruptLog."""
        row = self.noted.position or txn.get(b"position", db=self.meta)
        return Position() if row is None else unpack_position(row)

    def standing(self, txn: Any) -> Standing:
        """Raises: CorruptLog."""
        row = txn.get(b"standing", db=self.meta)
        return Standing() if row is None else unpack_standing(row)

    def snapshot(self, txn: Any) -> Snapshot:
        """Raises: CorruptLog."""
        row = txn.get(b"snapshot", db=self.meta)
        return Snapshot() if row is None else unpack_snapshot(row)

    def checksums(self, txn: Any, snapshot: Snapshot) -> tuple[int, ...]:
        """Return those of the snapshot's chunks; none when it has none. Raises: CorruptLog."""
        row = txn.get(b"checksums", db=self.meta)
        return () if row is None else unpack_checksums(row, snapshot)

    def last(self, txn: Any) -> int | None:
        """Return the index of the last entry, None when there is none."""
        if self.noted.entries:
            return self.noted.last
        cursor = txn.cursor(self.entries)
        is_any = cursor.last() and cursor.key() > self._dropped(txn, self.noted)
        return INDEX.unpack(cursor.key())[0] if is_any else None

    def rows(
        self, txn: Any, first: int, noted: Note | None = None
    ) -> Iterator[tuple[bytes, bytes]]:
        """Yield the rows of entries from an index on, as they are.

        `noted`: before the transaction began; if that took it up, some come a second time at last.
        """
        noted, begin = self.noted if noted is None else noted, INDEX.pack(first)
        cursor = txn.cursor(self.entries)
        if cursor.set_range(begin):
            rows, dropped = cursor.iternext(), self._dropped(txn, noted)
            yield from (row for row in rows if not _is_up_to(dropped, row[0])) if dropped else rows
        yield from (row for row in noted.entries if row[0] >= begin)

    def _dropped(self, txn: Any, noted: Note) -> bytes:
        """Return the key up to which rows are gone with what was noted; empty: there are none."""
        if not noted:
            return b""
        last, cursor = (
            INDEX.pack(unpack_position(noted.position).base_index),
            txn.cursor(self.entries),
        )
        is_any = cursor.set_range(INDEX.pack(1)) and cursor.key() <= last
        return last if is_any else b""

    def chunks(self, txn: Any, snapshot: Snapshot) -> Iterator[bytes]:
        """Yield the content of a snapshot piece by piece, whole or not."""
        cursor = txn.cursor(self.snapshots)
        if cursor.set_range(chunk_key(snapshot.index, 0)):
            found = itertools.takewhile(lambda row: is_chunk_of(row[0], snapshot), cursor)
            yield from (value for _, value in found)


def _is_up_to(last: bytes, key: bytes) -> bool:
    return len(key) == INDEX.size and INDEX.pack(0) < key <= last


def require_log(path: str) -> None:
    """Raises: Broken when nobody ever kept a log in this directory."""
    if not os.path.isfile(os.path.join(path, "data.mdb")):
        raise Broken(f"{path} holds no log: there is no data.mdb in it")


@contextlib.contextmanager
def look_into(path: str, *, is_damaged: bool = False) -> Iterator[tuple[Tables, Any]]:
    """Give the tables of a directory and one moment of them, whoever else uses it.

    `is_damaged`: give what there is. Raises: Broken, CorruptLog.
    """
    require_log(path)
    try:
        tables = Tables(path, is_read_only=True)
        try:
            txn, is_whole = tables.look()
            with txn:
                tables.env.reader_check()
                if tables.is_crowded:
                    raise Broken(f"{path}: too many look at it already; end one that does")
                if not is_whole and not is_damaged:
                    raise DamagedLog(f"{path}: {DAMAGE}")
                yield tables, txn
        finally:
            tables.env.close()
    except DAMAGES as error:
        raise DamagedLog(f"{path}: {error}") from error
    except lmdb.Error as error:
        raise CorruptLog(f"{path}: {error}") from error
