"""The Raft log store on LMDB. Small writes go to the write-ahead log (WAL) first."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from typing import Any

import lmdb

from protocol.errors import Broken, CorruptLog, DamagedLog, StorageLost
from rlog.messages import Entry
from rlog.storage.data_dir import LogDirectory
from rlog.storage.log_buffer import TAIL_MAX, LogBuffer, WriteJob, size_of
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
    pack_member_state,
    pack_position,
    pack_snapshot,
    pack_words,
    pack_written,
    unpack_entry,
    unpack_position,
)
from rlog.storage.tables import DAMAGES, Tables
from rlog.storage.wal import RECORD_BYTES_MAX, WAL_KEY, WAL_ROW_BYTES, WalRecord, WriteAheadLog

# The initial map size, which grows on demand. It is small because each simulated member has a map.
MAP_BYTES = 64 << 20
FIRST_MAP_BYTES = 1 << 20  # The map size of a new file, which holds only its identity.
MAP_SPARE_BYTES = 4 << 20
SWEEP_MAX = 64  # Obsolete snapshot chunks deleted per job. The limit keeps each fsync short.


class Store(LogBuffer):
    """The durable term, vote, commit index, entries and snapshot of one member."""

    _next: int  # The id of the next LMDB transaction.
    # The base index as of the last transaction. -1 makes the first transaction drop stale entries.
    _written_base = -1
    _room_bytes = 0  # A lower bound on the free space in the map.
    # The live snapshots at the last sweep that found no obsolete chunks.
    _swept: frozenset[int] | None = None

    def __init__(
        self,
        directory: str,
        name: str,
        cluster: str = "",
        *,
        map_bytes: int = MAP_BYTES,
        tail_max: int = TAIL_MAX,
    ) -> None:
        """Open or create the store.

        Raises: Broken if it is in use or belongs to another member; CorruptLog; StorageLost.
        """
        self._directory = LogDirectory(directory)
        try:
            self._begin(name, cluster)
            self._open(map_bytes)
            try:
                self._check_identity(name, cluster)
                super().__init__(*self._load(), tail_max)
                with self._tables.begin() as txn:
                    self.member_state = self._written_member_state = self._tables.member_state(txn)
            except Exception:
                self._wal.close()
                self._env.close()
                raise
        except lmdb.Error as error:
            self._directory.release()
            raise CorruptLog(f"{directory}: {error}") from error
        except Exception:
            self._directory.release()
            raise

    def init_voters(self, voters: tuple[str, ...]) -> tuple[str, ...]:
        """Store the initial voters on the first call, and return the stored list on every call.

        If the list could change, members restarted with different lists could elect leaders with
        quorums that do not overlap.
        """
        with self._tables.begin() as txn:
            lines = self._tables.initial_voters(txn)
        if lines or not voters:
            return lines
        with self._change() as txn:
            txn.put(b"voters", pack_words(voters), db=self._tables.meta)
        self._env.sync(True)
        return voters

    def write(self, job: WriteJob) -> None:
        """Write a job durably. This method blocks and may run in a thread.

        Most jobs are small and only append entries. They go to the WAL, which takes one fsync.
        Every other job takes an LMDB transaction, which also checkpoints the WAL. A transaction
        needs a second fsync for its header unless its job is in the WAL too, so the checkpoint is
        made with the last job that fits there.

        Raises: StorageLost.
        """
        member_state = (
            b""
            if job.member_state == self._written_member_state
            else pack_member_state(job.member_state)
        )
        record = WalRecord(list(map(pack_entry, job.entries)), pack_position(job.position))
        is_plain = self._is_plain(job)
        try:
            is_small = is_plain and not member_state and job.size <= RECORD_BYTES_MAX
            is_logged = is_small and self._wal.add(self._next, record)
            is_last = self._wal.is_full or job.position.base_index != self._written_base
            if is_logged and not is_last:
                self._tables.logged = self._tables.logged.merge(record)
                self._env.sync(True)
            else:
                with self._change() as txn:
                    if not is_plain:
                        self._write_structural_changes(txn, job)
                    if member_state:
                        txn.put(b"standing", member_state, db=self._tables.meta)
                    self._put(txn, record)
                if (
                    not is_logged
                ):  # With the job in the WAL, the header can wait for the next fsync.
                    self._env.sync(True)
        except (lmdb.Error, OSError) as error:
            raise self._translate_error(error) from error
        self._written_member_state = job.member_state

    def write_all(self) -> None:
        """Write all pending changes and checkpoint the WAL. Raises: StorageLost, DiskFull."""
        while self.is_dirty:
            self._write_next()
        self.checkpoint()

    def check_writable(self) -> None:
        """Verify that the disk has space by writing a job and checkpointing the WAL.

        Raises: StorageLost, DiskFull.
        """
        self._write_next()
        self.checkpoint()

    def checkpoint(self) -> None:
        """Move the WAL records into the LMDB tables. Raises: StorageLost, DiskFull."""
        try:
            if self._tables.logged:
                with self._change():
                    pass
            self._env.sync(True)
        except (lmdb.Error, OSError) as error:
            raise self._translate_error(error) from error

    @property
    def used_bytes(self) -> int:
        """The used size of the data file, including pages that are free for reuse."""
        return self._tables.used_bytes

    @property
    def free_bytes(self) -> int:
        """The free space on the disk, or 0 if it cannot be determined."""
        try:
            return self._directory.free_bytes
        except OSError:
            return 0

    def close(self) -> None:
        """Close the files. Changes that were not written are lost."""
        self._wal.close()
        self._env.close()
        self._directory.release()

    # Helpers

    def _write_next(self) -> None:
        job = self.take()
        self.write(job)
        self.done(job)

    def _begin(self, name: str, cluster: str) -> None:
        """Create the data file atomically, because power may fail during the first start."""
        if self._directory.has_data:
            return
        first = os.path.join(self._directory.path, "first")
        shutil.rmtree(first, ignore_errors=True)
        try:
            os.mkdir(first, 0o700)  # LMDB would create a directory that only root can enter.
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
            raise self._translate_error(error) from error

    def _open(self, map_bytes: int) -> None:
        self._tables = Tables(self._directory.path, map_bytes)
        self._env: Any = self._tables.env
        self._wal = WriteAheadLog(self._tables.path)

    def _resume(self) -> None:
        """Make the LMDB headers durable, and resume the WAL after its last record."""
        try:
            self._next = self._env.info()["last_txnid"] + 1
            self._wal.locate(self._next - 1)
            self._wal.mark_dirty()
            self._env.sync(True)
            self._tables.logged = self._wal.resume(self._next)
            self._make_room(WAL_ROW_BYTES)  # A schema upgrade or checkpoint needs the space.
        except (lmdb.Error, OSError) as error:
            raise self._translate_error(error) from error

    @contextlib.contextmanager
    def _change(self) -> Iterator[Any]:
        """Open a write transaction that also checkpoints the WAL. Raises: lmdb.Error."""
        logged = self._tables.logged
        with self._env.begin(write=True) as txn:
            if logged:
                self._put(txn, logged)
            yield txn
            txn.put(b"written", pack_written(txn.id()), db=self._tables.meta)
            following = txn.id() + 1
        self._next, self._tables.logged = following, WalRecord()

    def _translate_error(self, error: lmdb.Error | OSError) -> Broken:
        """Convert the error of a failed write to DamagedLog, DiskFull or StorageLost."""
        if isinstance(error, DAMAGES):
            return DamagedLog(str(error))
        return self._directory.translate_error(error, _code_of(error))

    def _check_identity(self, name: str, cluster: str) -> None:
        """Check the store's owner and upgrade its schema. Raises: Broken, StorageLost."""
        identity = Identity(f"schema {SCHEMA}", name, cluster)
        with self._tables.begin() as txn:
            self._tables.check_keys(txn)
            found, voters = self._tables.identity(txn), self._tables.initial_voters(txn)
        is_ours = found is None or (found.name, found.cluster) == (name, cluster)
        if (
            found is not None
            and found.schema != identity.schema
            and not (found.is_older and is_ours)
        ):
            raise Broken(
                f"{self._directory.path} has {found.schema}, but this version writes "
                f"{identity.schema}; run a newer version"
            )
        if found is not None and not is_ours:
            raise Broken(
                f"{self._directory.path} belongs to {found.name} of cluster {found.cluster!r} "
                f"({found.schema}), not to {name} of cluster {cluster!r}"
            )
        self._resume()
        if found != identity:  # None if an older version was killed before writing the identity.
            try:
                with self._change() as txn:
                    _put_identity(txn, self._tables, identity, voters)
                self._env.sync(True)
            except lmdb.Error as error:
                raise self._translate_error(error) from error
            self._wal.locate(self._next - 1)

    def _load(self) -> tuple[Position, Snapshot, int]:
        with self._tables.begin() as txn:
            position = self._tables.position(txn)
            last = self._tables.last(txn)
            snapshot = self._tables.snapshot(txn)
            self.checksums = self._tables.checksums(txn, snapshot)
        return position, snapshot, position.base_index if last is None else last

    def _read(self, first: int, end: int, bytes_max: int | None = None) -> list[Entry]:
        found: list[Entry] = []
        size, logged = 0, self._tables.logged
        with self._tables.begin() as txn:
            rows = self._tables.rows(txn, first, logged)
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
        """Grow the map if necessary. No transaction may be open in this process."""
        room = 3 * size + MAP_SPARE_BYTES  # A transaction copies pages before it frees any.
        self._room_bytes -= room
        if self._room_bytes >= 0:
            return
        used, map_bytes = self._tables.used_and_map_bytes
        if used + room > map_bytes:
            map_bytes = max(2 * map_bytes, used + 2 * room)
            try:
                self._env.set_mapsize(map_bytes)
            except (lmdb.Error, MemoryError) as error:
                raise StorageLost(self._directory.describe_failure(error)) from error
        self._room_bytes = map_bytes - used - room

    def _is_plain(self, job: WriteJob) -> bool:
        """Whether a job neither truncates the log nor touches a snapshot."""
        is_storing = job.snapshot is not None or job.chunks or job.live != self._swept
        return job.cut_from is None and not is_storing

    def _write_structural_changes(self, txn: Any, job: WriteJob) -> None:
        """Delete truncated entries, store snapshot chunks and switch the current snapshot."""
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
        """Delete the entries up to and including `base_index`."""
        cursor, last = txn.cursor(self._tables.entries), INDEX.pack(base_index)
        is_found = cursor.first()
        while is_found and cursor.key() <= last:
            is_found = cursor.delete()

    def _put(self, txn: Any, record: WalRecord) -> None:
        """Apply a WAL record to the tables, including its compaction."""
        meta, base_index = self._tables.meta, unpack_position(record.position).base_index
        if base_index != self._written_base:
            self._drop(txn, base_index)
            self._written_base = base_index
        if record.entries:
            txn.cursor(self._tables.entries).putmulti(record.entries, append=True)
        txn.put(b"position", record.position, db=meta)

    def _sweep(self, txn: Any, live: frozenset[int]) -> None:
        """Delete up to SWEEP_MAX chunks of obsolete snapshots."""
        cursor = txn.cursor(self._tables.snapshots)
        is_found, deleted = cursor.first(), 0
        while is_found and deleted < SWEEP_MAX:
            index = index_of_chunk(cursor.key())
            if index in live:
                is_found = cursor.set_range(chunk_key(index + 1, 0))
            else:
                # The cursor moves to the next row, if any.
                is_found = cursor.delete() and cursor.key() != b""
                deleted += 1
        self._swept = None if deleted else live


def _put_identity(txn: Any, tables: Tables, identity: Identity, voters: tuple[str, ...]) -> None:
    words = (identity.schema, identity.name, identity.cluster)
    txn.put(b"identity", pack_words(words), db=tables.meta)
    if voters:
        txn.put(b"voters", pack_words(voters), db=tables.meta)
    if txn.get(WAL_KEY, db=tables.meta) is None:
        txn.put(WAL_KEY, bytes(WAL_ROW_BYTES), db=tables.meta)


def _code_of(error: lmdb.Error | OSError) -> int | None:
    """Return the errno of an error, if it has one."""
    return error.errno if isinstance(error, OSError) else getattr(error, "code", None)
