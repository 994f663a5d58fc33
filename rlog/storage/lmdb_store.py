"""One member's journal in LMDB: position, entries, latest snapshot; small jobs are noted first."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from typing import Any

import lmdb

from protocol.errors import Broken, CorruptLog, DamagedLog, StorageLost
from rlog.messages import Entry
from rlog.storage.data_dir import LogDirectory
from rlog.storage.log_buffer import TAIL_MAX, Job, Journal, size_of
from rlog.storage.rows import (
    INDEX,
    SCHEMA,
    Identity,
    Position,
    Snapshot,
    chunk_key,
    index_of_chunk,
    pack_checksums,
    pack_entry,
    pack_position,
    pack_snapshot,
    pack_standing,
    pack_words,
    pack_written,
    unpack_entry,
    unpack_position,
)
from rlog.storage.tables import DAMAGES, Tables
from rlog.storage.wal import NOTE_BYTES_MAX, NOTES, NOTES_BYTES, Margins, Note

MAP_BYTES = 64 << 20  # at first; grows by itself; small, because each simulated member maps one
FIRST_MAP_BYTES = 1 << 20  # while nothing but whose it is stands in it
MAP_SPARE_BYTES = 4 << 20
SWEEP_MAX = 64  # chunks of former snapshots deleted per job, so that no fsync waits long for it


class Store(Journal):
    """Term, vote, commit index, entries and snapshot of one member."""

    _next: int  # transaction
    _written_base = -1  # as our newest transaction left it; the first one sees to what is there
    _room_bytes = 0  # of the map at least, had every job since the last look taken all it may
    _swept: frozenset[int] | None = None  # the snapshots beside which no chunk is left

    def __init__(
        self,
        directory: str,
        name: str,
        cluster: str = "",
        *,
        map_bytes: int = MAP_BYTES,
        tail_max: int = TAIL_MAX,
    ) -> None:
        """Open or create. Raises: Broken (in use, another member's), CorruptLog, StorageLost."""
        self._directory = LogDirectory(directory)
        try:
            self._begin(name, cluster)
            self._open(map_bytes)
            try:
                self._check_identity(name, cluster)
                super().__init__(*self._load(), tail_max)
                with self._tables.begin() as txn:
                    self.standing = self._written_standing = self._tables.standing(txn)
            except Exception:
                self._margins.close()
                self._env.close()
                raise
        except lmdb.Error as error:
            self._directory.release()
            raise CorruptLog(f"{directory}: {error}") from error
        except Exception:
            self._directory.release()
            raise

    def found(self, voters: tuple[str, ...]) -> tuple[str, ...]:
        """Remember who votes before the log says otherwise; return what was said the first time.

        Members restarted one by one with other lists would elect by majorities that do not meet.
        """
        with self._tables.begin() as txn:
            said = self._tables.founded(txn)
        if said or not voters:
            return said
        with self._change() as txn:
            txn.put(b"voters", pack_words(voters), db=self._tables.meta)
        self._env.sync(True)
        return voters

    def write(self, job: Job) -> None:
        """Commit a job; touches nothing but the disk. Raises: StorageLost.

        Most are small and only add entries: they are noted, which takes one sync. A transaction
        takes up what was noted, and what there is no room for, or what entries are to be deleted.
        It takes one sync as well if its job could be noted: so it comes with the last that can.
        """
        standing = b"" if job.standing == self._written_standing else pack_standing(job.standing)
        note = Note(list(map(pack_entry, job.entries)), pack_position(job.position))
        is_plain = self._is_plain(job)
        try:
            is_small = is_plain and not standing and job.size <= NOTE_BYTES_MAX
            is_noted = is_small and self._margins.add(self._next, note)
            is_last = self._margins.is_full or job.position.base_index != self._written_base
            if is_noted and not is_last:
                self._tables.noted = self._tables.noted.then(note)
                self._env.sync(True)
            else:
                with self._change() as txn:
                    if not is_plain:
                        self._rearrange(txn, job)
                    if standing:
                        txn.put(b"standing", standing, db=self._tables.meta)
                    self._put(txn, note)
                if not is_noted:  # or the header may wait for the next sync
                    self._env.sync(True)
        except (lmdb.Error, OSError) as error:
            raise self._explain(error) from error
        self._written_standing = job.standing

    def write_all(self) -> None:
        """Write until nothing is left to be written. Raises: StorageLost, DiskFull."""
        while self.is_dirty:
            self._write_next()
        self.settle()

    def prove_room(self) -> None:
        """Write something where that takes room, with all that earlier processes left unfinished.

        Raises: StorageLost, DiskFull.
        """
        self._write_next()
        self.settle()

    def settle(self) -> None:
        """Put what was noted where it belongs. Raises: StorageLost, DiskFull."""
        try:
            if self._tables.noted:
                with self._change():
                    pass
            self._env.sync(True)
        except (lmdb.Error, OSError) as error:
            raise self._explain(error) from error

    @property
    def used_bytes(self) -> int:
        """How much of its file is in use, or was before and is free for reuse."""
        return self._tables.used_bytes

    @property
    def free_bytes(self) -> int:
        """How much more its disk takes; 0 when it does not say."""
        try:
            return self._directory.free_bytes
        except OSError:
            return 0

    def close(self) -> None:
        """Let go of the files; what was not written is lost."""
        self._margins.close()
        self._env.close()
        self._directory.release()

    # Leaves

    def _write_next(self) -> None:
        job = self.take()
        self.write(job)
        self.done(job)

    def _begin(self, name: str, cluster: str) -> None:
        """Have a data file, whole from its first moment: power may fail during a first start."""
        if self._directory.has_data:
            return
        first = os.path.join(self._directory.path, "first")
        shutil.rmtree(first, ignore_errors=True)
        try:
            os.mkdir(first, 0o700)  # LMDB would make one that only root can enter
            tables = Tables(first, FIRST_MAP_BYTES)
            try:
                with tables.env.begin(write=True) as txn:
                    _put_identity(txn, tables, Identity(f"schema {SCHEMA}", name, cluster), ())
                    txn.put(b"written", pack_written(txn.id()), db=tables.meta)
                tables.env.sync(True)
            finally:
                tables.env.close()
            self._directory.take_over(first)
        except (lmdb.Error, OSError) as error:
            raise self._explain(error) from error

    def _open(self, map_bytes: int) -> None:
        self._tables = Tables(self._directory.path, map_bytes)
        self._env: Any = self._tables.env
        self._margins = Margins(self._tables.path)

    def _resume(self) -> None:
        """Have on disk what the headers say, and go on after what was noted since."""
        try:
            self._next = self._env.info()["last_txnid"] + 1
            self._margins.locate(self._next - 1)
            self._margins.renew()
            self._env.sync(True)
            self._tables.noted = self._margins.resume(self._next)
            self._make_room(NOTES_BYTES)  # or an upgrade, or what was noted, finds none
        except (lmdb.Error, OSError) as error:
            raise self._explain(error) from error

    @contextlib.contextmanager
    def _change(self) -> Iterator[Any]:
        """Give a transaction that takes up what was noted. Raises: lmdb.Error."""
        noted = self._tables.noted
        with self._env.begin(write=True) as txn:
            if noted:
                self._put(txn, noted)
            yield txn
            txn.put(b"written", pack_written(txn.id()), db=self._tables.meta)
            following = txn.id() + 1
        self._next, self._tables.noted = following, Note()

    def _explain(self, error: lmdb.Error | OSError) -> Broken:
        """Return what a failed write means."""
        if isinstance(error, DAMAGES):
            return DamagedLog(str(error))
        return self._directory.lose(error, _code_of(error))

    def _check_identity(self, name: str, cluster: str) -> None:
        """See whose it is, and bring it up to date. Raises: Broken, StorageLost."""
        identity = Identity(f"schema {SCHEMA}", name, cluster)
        with self._tables.begin() as txn:
            self._tables.check_keys(txn)
            found, voters = self._tables.identity(txn), self._tables.founded(txn)
        is_ours = found is None or (found.name, found.cluster) == (name, cluster)
        if (
            found is not None
            and found.schema != identity.schema
            and not (found.is_older and is_ours)
        ):
            raise Broken(
                f"{self._directory.path} is of {found.schema}; this version writes "
                f"{identity.schema}: start a newer one"
            )
        if found is not None and not is_ours:
            raise Broken(
                f"{self._directory.path} belongs to {found.name} of cluster {found.cluster!r} "
                f"({found.schema}), not to {name} of cluster {cluster!r}"
            )
        self._resume()
        if found != identity:  # None: an older version was killed before it wrote one
            try:
                with self._change() as txn:
                    _put_identity(txn, self._tables, identity, voters)
                self._env.sync(True)
            except lmdb.Error as error:
                raise self._explain(error) from error
            self._margins.locate(self._next - 1)

    def _load(self) -> tuple[Position, Snapshot, int]:
        with self._tables.begin() as txn:
            position = self._tables.position(txn)
            last = self._tables.last(txn)
            snapshot = self._tables.snapshot(txn)
            self.checksums = self._tables.checksums(txn, snapshot)
        return position, snapshot, position.base_index if last is None else last

    def _read(self, first: int, end: int, bytes_max: int | None = None) -> list[Entry]:
        found: list[Entry] = []
        size, noted = 0, self._tables.noted
        with self._tables.begin() as txn:
            rows = self._tables.rows(txn, first, noted)
            for index in range(first, end):
                key, row = next(rows, (None, None))
                entry = unpack_entry(index, row if key == INDEX.pack(index) else None)
                size += size_of(entry)
                if bytes_max is not None and size > bytes_max and found:
                    break
                found.append(entry)
        return found

    def _read_content(self) -> bytes:
        with self._tables.begin() as txn:
            return b"".join(self._tables.chunks(txn, self.snapshot))

    def _read_chunk(self, index: int, number: int) -> bytes | None:
        with self._tables.begin(self._tables.snapshots) as txn:
            found: bytes | None = txn.get(chunk_key(index, number))
        return found

    def _make_room(self, size: int) -> None:
        """Grow the map while no transaction is open anywhere in this process."""
        room = 3 * size + MAP_SPARE_BYTES  # a transaction copies pages before it frees any
        self._room_bytes -= room
        if self._room_bytes >= 0:
            return
        used, map_bytes = self._tables.used_and_map_bytes
        if used + room > map_bytes:
            map_bytes = max(2 * map_bytes, used + 2 * room)
            try:
                self._env.set_mapsize(map_bytes)
            except (lmdb.Error, MemoryError) as error:
                raise StorageLost(self._directory.describe_loss(error)) from error
        self._room_bytes = map_bytes - used - room

    def _is_plain(self, job: Job) -> bool:
        """Whether a job only adds entries, and says where the log begins and stands."""
        is_storing = job.snapshot is not None or job.chunks or job.live != self._swept
        return job.cut_from is None and not is_storing

    def _rearrange(self, txn: Any, job: Job) -> None:
        """Delete entries that were taken back, and see to snapshots."""
        if job.cut_from == 0:
            txn.drop(self._tables.entries, delete=False)
        cursor = txn.cursor(self._tables.entries)
        if job.cut_from and cursor.set_range(INDEX.pack(job.cut_from)):
            while cursor.delete():
                pass
        txn.cursor(self._tables.snapshots).putmulti(job.chunks)
        if job.snapshot is not None:
            row = pack_checksums(job.snapshot.index, job.checksums)
            txn.put(b"checksums", row, db=self._tables.meta)
            txn.put(b"snapshot", pack_snapshot(job.snapshot), db=self._tables.meta)
        self._sweep(txn, job.live)

    def _drop(self, txn: Any, base_index: int) -> None:
        """Delete the entries up to the base."""
        cursor, last = txn.cursor(self._tables.entries), INDEX.pack(base_index)
        is_found = cursor.first()
        while is_found and cursor.key() <= last:
            is_found = cursor.delete()

    def _put(self, txn: Any, note: Note) -> None:
        """Write what a note says, and delete what it drops."""
        meta, base_index = self._tables.meta, unpack_position(note.position).base_index
        if base_index != self._written_base:
            self._drop(txn, base_index)
            self._written_base = base_index
        if note.entries:
            txn.cursor(self._tables.entries).putmulti(note.entries, append=True)
        txn.put(b"position", note.position, db=meta)

    def _sweep(self, txn: Any, live: frozenset[int]) -> None:
        """Delete some of the chunks that no snapshot needs any more."""
        cursor = txn.cursor(self._tables.snapshots)
        is_found, deleted = cursor.first(), 0
        while is_found and deleted < SWEEP_MAX:
            index = index_of_chunk(cursor.key())
            if index in live:
                is_found = cursor.set_range(chunk_key(index + 1, 0))
            else:
                is_found = cursor.delete() and cursor.key() != b""  # of the next one, if any
                deleted += 1
        self._swept = None if deleted else live


def _put_identity(txn: Any, tables: Tables, identity: Identity, voters: tuple[str, ...]) -> None:
    words = (identity.schema, identity.name, identity.cluster)
    txn.put(b"identity", pack_words(words), db=tables.meta)
    if voters:
        txn.put(b"voters", pack_words(voters), db=tables.meta)
    if txn.get(NOTES, db=tables.meta) is None:
        txn.put(NOTES, bytes(NOTES_BYTES), db=tables.meta)


def _code_of(error: lmdb.Error | OSError) -> int | None:
    """Return the number by which the system calls an error, if it is one of the system."""
    return error.errno if isinstance(error, OSError) else getattr(error, "code", None)
