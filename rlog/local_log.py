"""A single-member log, in which an entry is committed once it is on the local disk."""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

import structlog

from protocol.errors import Broken, NotLeader, Overloaded, StorageLost, TooLarge
from rlog.log import Committed, LogReader
from rlog.messages import Entry
from rlog.metrics_hooks import LogHooks, NullLogHooks
from rlog.raft.membership import PAYLOAD, Configuration, kind_of, payload_command
from rlog.snapshots.dump import InlineDumper
from rlog.snapshots.gc_freeze import gc_paused
from rlog.snapshots.snapshotter import Snapshotter
from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import WriteJob
from rlog.storage.writer import LogWriter

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class LocalLogConfig:
    """The directory and limits of a local log."""

    directory: str
    name: str = "local"
    window_max: int = 64  # Appends in flight: enough to hide the latency of an fsync.
    payload_bytes_max: int = 8 << 20
    snapshot_entries: int = 20_000  # The number of entries between two snapshots.
    snapshot_bytes: int = 16 << 20  # The bytes of entries between two snapshots.


class LocalLog:
    """A `Log` without peers. Appends that arrive during a write share the next fsync.

    Each start begins a new term.
    """

    def __init__(
        self, config: LocalLogConfig, hooks: LogHooks | None = None, writer: LogWriter | None = None
    ) -> None:
        self._config = config
        self._hooks = hooks or NullLogHooks()
        self._store: Store | None = None
        self._snapshotter: Snapshotter | None = None
        self._reader: LogReader | None = None
        self._writer = writer or LogWriter()
        self._is_leader = False
        self._is_flush_due = False
        self._applied = 0
        self._bytes_since_snapshot = 0

    @property
    def name(self) -> str:
        """This member's name."""
        return self._config.name

    @property
    def term(self) -> int:
        """The current term, which counts the starts of this log."""
        return 0 if self._store is None else self._store.term

    @property
    def is_leader(self) -> bool:
        """Whether the log is open."""
        return self._is_leader

    @property
    def leader(self) -> str:
        """This member's name while the log is open, otherwise an empty string."""
        return self.name if self._is_leader else ""

    @property
    def committed(self) -> int:
        """The highest index on disk."""
        return self._applied

    @property
    def applied(self) -> int:
        """The highest index that the reader has received."""
        return self._applied

    @property
    def window_free(self) -> int:
        """The number of appends that fit in the window."""
        if self._store is None or not self._is_leader:
            return 0
        return max(0, self._config.window_max - (self._store.last - self._applied))

    def append(self, payload: bytes) -> int:
        """Append a payload and return its index. It is committed after the next fsync."""
        store = self._store
        if store is None or not self._is_leader:
            raise NotLeader
        if self.window_free == 0:
            raise Overloaded(f"{self._config.window_max} appends are in flight")
        if len(payload) > self._config.payload_bytes_max:
            raise TooLarge(f"a payload of {len(payload)} bytes exceeds the limit for one entry")
        store.add(Entry(store.last + 1, store.term, payload_command(payload)))
        self._schedule_flush()
        return store.last

    def read_barrier(self, callback: Callable[[bool], None]) -> None:
        """Confirm the read in the next event-loop iteration, since no other leader can exist."""
        asyncio.get_running_loop().call_soon(callback, self._is_leader)

    def replay(self) -> tuple[bytes | None, int, Iterable[Committed]]:
        """Return the latest snapshot, its index, and the entries after it."""
        assert self._store is not None
        first = self._store.snapshot.index + 1
        entries = (entry for batch in self._batches(first, self._applied) for entry in batch)
        return self._store.load_snapshot(), self._store.snapshot.index, entries

    async def start(self, reader: LogReader) -> None:
        """Open the store, replay it to the reader, and begin a new term.

        Raises: Broken if the store cannot be opened or read.
        """
        store = self._store = Store(self._config.directory, self._config.name)
        self._reader = reader
        clock_s = asyncio.get_running_loop().time
        self._snapshotter = Snapshotter(store, InlineDumper(), self._schedule_flush, clock_s)
        with gc_paused(store.snapshot.size):
            reader.restore(store.load_snapshot(), store.snapshot.index)
        for batch in self._batches(store.snapshot.index + 1, store.last):
            reader.committed(batch)
        self._applied = store.last
        store.set_committed(store.last)
        store.set_term(store.term + 1, self.name)
        self._flush()
        await self._writer.wait_idle()
        if store.durable_version < store.version:
            raise StorageLost(f"{self._config.directory} cannot be written")
        self._is_leader = True
        reader.lead(store.term)

    async def stop(self) -> None:
        """Write the pending entries and close the store."""
        if self._store is None:
            return
        was_leading, self._is_leader = self._is_leader, False
        if was_leading:
            self._flush()
        await self._writer.wait_idle()
        if was_leading and self._reader is not None:
            self._reader.follow("")
        self._writer.close()
        self._store.close()
        self._store = None

    def _batches(self, first: int, last: int) -> Iterator[list[Committed]]:
        assert self._store is not None
        while first <= last:
            entries = self._store.range(first, last + 1)
            first += len(entries)
            yield [
                Committed(entry.index, entry.term, entry.command[1:])
                for entry in entries
                if kind_of(entry.command) == PAYLOAD
            ]

    def _schedule_flush(self) -> None:
        if not self._is_flush_due:
            self._is_flush_due = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        """Write the pending entries. If a write is running, its completion flushes again."""
        self._is_flush_due = False
        store = self._store
        if store is None or self._writer.is_busy or not store.is_dirty:
            return
        try:
            job = store.take()
            if self._writer.write_inline(store, job):
                self._flushed(job, None)
            else:
                self._writer.begin(store, job, self._flushed)
        except Broken as error:
            self._break(error)

    def _flushed(self, job: WriteJob, error: BaseException | None) -> None:
        store, reader = self._store, self._reader
        assert store is not None and reader is not None
        if error is not None:
            self._break(error if isinstance(error, Broken) else StorageLost(repr(error)))
            return
        self._hooks.fsynced(self._writer.took_s, len(job.entries))
        snapshot = store.done(job)
        if snapshot is not None:
            store.compact(snapshot.index)
            self._hooks.snapshot_taken(snapshot.index, snapshot.size)
            log.info("snapshot is on disk", index=snapshot.index, size_bytes=snapshot.size)
        try:
            for batch in self._batches(self._applied + 1, store.durable):
                self._applied += len(batch)
                store.set_committed(self._applied)
                self._bytes_since_snapshot += sum(len(entry.payload) for entry in batch)
                reader.committed(batch)
            self._take_snapshot()
        except Exception:
            self._is_leader = False
            raise
        if store.is_dirty:
            self._schedule_flush()

    def _take_snapshot(self) -> None:
        store, reader, snapshotter = self._store, self._reader, self._snapshotter
        assert store is not None and reader is not None and snapshotter is not None
        is_due = (
            self._applied - store.snapshot.index >= self._config.snapshot_entries
            or self._bytes_since_snapshot >= self._config.snapshot_bytes
        )
        if is_due and snapshotter.can_begin:
            capture = reader.snapshot()
            if capture is not None and snapshotter.begin(
                capture, self._applied, self._bytes_since_snapshot
            ):
                self._bytes_since_snapshot = 0
        snapshotter.advance(self._applied, _no_configuration)

    def _break(self, error: Broken) -> None:
        assert self._reader is not None
        self._is_leader = False
        self._reader.broken(error)


def _no_configuration(index: int) -> Configuration:
    """Return the empty configuration that the snapshots of a local log record."""
    return Configuration(0, ())
