"""Writes the task history from committed log entries, outside the event loop.

The history is not replicated state: a failure to write it leaves a gap and never stops the master.
"""

import asyncio
import os
import sqlite3
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TypeVar

import structlog
from msgspec import Raw

from master.config import MasterConfig
from master.core.events import Event, LogRestored, WindowBegun, WindowEnded
from master.core.settings import DAY_NS, SECOND_NS
from master.core.state import State
from master.history.extraction import Change, all_records, changes_of
from master.history.records import Period
from master.history.store import FILE_NAME, Batch, HistoryStore, Position
from rlog.apply.observer import EntryObserver

FLUSH_S = 1.0  # A crash loses the unwritten changes, but the restart replays them from the log.
FLUSH_ROWS = 2000  # Encoding a batch holds the GIL, for about 5 ms at this size.
BUFFER_ROWS_MAX = 1_000_000  # Twice the limit on tasks. Beyond it, the disk has stalled.
TRIM_NS = 600 * SECOND_NS  # Old records are deleted in steps of this length.
RETRY_S = 30.0  # The time from a failure to the next attempt, which copies the whole state.

T = TypeVar("T")
log = structlog.get_logger()


class HistoryUnavailable(Exception):
    """The history cannot be read. The message names the cause."""


@dataclass(frozen=True, slots=True)
class _Entry:
    """The changes of an uncommitted entry. A baseline lists the whole state instead."""

    position: Position
    changes: Sequence[Change]
    is_baseline: bool = False


class HistoryRecorder(EntryObserver):
    """Records each committed entry once, across restarts, rollbacks and installed snapshots."""

    def __init__(self, config: MasterConfig, clock_ns: Callable[[], int]) -> None:
        self._path = os.path.join(config.data_dir, FILE_NAME)
        self._retention_ns = int(config.history_days * DAY_NS)
        self._bytes_max = config.history_bytes_max
        self._clock_ns = clock_ns
        self._store: HistoryStore | None = None
        self._position: Position | None = None  # None: the next entry starts a new period.
        self._uncommitted: deque[_Entry] = deque()
        self._batches: deque[Batch] = deque()
        self._has_baseline = False  # `_uncommitted` has one.
        self._windows: dict[str, Sequence[str]] = {}  # The agents of each begun window.
        self._retry_s = float("-inf")
        self._log_offset_ns: int | None = None  # The log's time minus the event loop's.
        self._lock = asyncio.Lock()
        self._is_due = asyncio.Event()
        self._writer: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None

    def restored(self, state: State, index: int) -> None:
        if self._writer is None:
            self._start()
        self._uncommitted.clear()
        self._has_baseline = False
        self._windows = {name: each.agents for name, each in state.windows.items()}
        if index and (self._position is None or state.now_ns > self._position.stamp_ns):
            self._position = None
            self._add_baseline(state, index)
            self.committed(index)

    def applied(self, state: State, index: int, events: Sequence[Event]) -> None:
        try:
            self._add_entry(state, index, events)
        except Exception as error:
            self._fail(error)

    def committed(self, index: int) -> None:
        before = self._position
        while self._uncommitted and self._uncommitted[0].position.index <= index:
            entry = self._uncommitted.popleft()
            position = self._position = entry.position
            if entry.is_baseline:
                self._has_baseline = False
                self._batches.append(Batch(position, baseline_ns=position.stamp_ns))
            elif not self._batches or len(self._batches[-1].rows) >= FLUSH_ROWS:
                self._batches.append(Batch(position))
            self._batches[-1].add(position, entry.changes)
        if self._position is not None and self._position is not before:
            self._log_offset_ns = self._position.stamp_ns - _loop_ns()
        if len(self._batches) * FLUSH_ROWS > BUFFER_ROWS_MAX:
            self._fail(OSError("the disk does not keep up with the log"))
        elif len(self._batches) > 1:
            self._is_due.set()
        elif self._batches and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(FLUSH_S, self._is_due.set)

    def compacting(self) -> None:
        self._is_due.set()

    async def stop(self) -> None:
        """Write the remaining changes and close the file."""
        async with self._lock:
            if self._writer is not None:
                self._writer.cancel()
            await self._flush()
            self._close()

    async def covered(self, now_ns: int | None) -> list[Period]:
        """Return the recorded periods. A leader passes the time, as it knows of every entry.

        Raises: HistoryUnavailable.
        """
        periods = await self._read(HistoryStore.periods)
        if periods and now_ns is not None and self._position is not None:
            periods[-1] = Period(periods[-1].since_ns, max(periods[-1].until_ns, now_ns))
        return [each for each in periods if each.since_ns < each.until_ns]

    async def read(self, period: Period, after: int) -> tuple[list[Raw], int]:
        """Return a page of spans, as `HistoryStore.read` does. Raises: HistoryUnavailable."""
        return await self._read(lambda store: store.read(period, after))

    def _start(self) -> None:
        """Open the file. The log has locked the data directory by now."""
        self._writer = asyncio.get_running_loop().create_task(self._write_forever())
        try:
            self._position = self._open().position()
        except (sqlite3.Error, OSError) as error:
            self._discard_if_damaged(error)
            log.warning("the task history cannot be opened", path=self._path, reason=str(error))

    def _add_entry(self, state: State, index: int, events: Sequence[Event]) -> None:
        drained: list[str] = []
        is_other_log = False
        for event in events:
            if isinstance(event, WindowBegun) and event.name in state.windows:
                self._windows[event.name] = state.windows[event.name].agents
                drained += self._windows[event.name]
            elif isinstance(event, WindowEnded):
                drained += self._windows.pop(event.name, ())
            elif isinstance(event, LogRestored):
                is_other_log = True
        last = self._position
        if last is not None and index <= last.index:
            if state.now_ns <= last.stamp_ns:
                return  # The entry is being replayed.
            is_other_log = True
        if is_other_log:
            self._position = None
        if self._position is None and not self._has_baseline:
            self._add_baseline(state, index)
        else:
            changes = changes_of(state, events, drained)
            self._uncommitted.append(_Entry(Position(index, state.now_ns), changes))

    def _add_baseline(self, state: State, index: int) -> None:
        if asyncio.get_running_loop().time() >= self._retry_s:
            self._has_baseline = True
            records = list(all_records(state))
            self._uncommitted.append(_Entry(Position(index, state.now_ns), records, True))

    async def _write_forever(self) -> None:
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._is_due.wait(), TRIM_NS / SECOND_NS)
            async with self._lock:
                await self._flush()

    async def _flush(self) -> None:
        """Write the batches and apply the retention limits. The caller holds the lock."""
        self._is_due.clear()
        if self._timer is not None:
            self._timer.cancel()
        batches, self._batches, self._timer = self._batches, deque(), None
        oldest_ns = self._now_ns() - self._retention_ns
        oldest_ns -= oldest_ns % TRIM_NS  # Readers need a start that does not move constantly.

        def write(store: HistoryStore) -> None:
            for batch in batches:
                store.write(batch)
            store.trim(oldest_ns, self._bytes_max)

        try:
            await self._in_thread(write)
        except Exception as error:
            self._fail(error)

    def _now_ns(self) -> int:
        """Return the earlier of the log's time and the wall clock.

        One wrong clock then cannot make the whole history expire.
        """
        if self._log_offset_ns is None:
            return 0
        return min(self._clock_ns(), _loop_ns() + self._log_offset_ns)

    async def _read(self, work: Callable[[HistoryStore], T]) -> T:
        async with self._lock:
            if self._batches:
                await self._flush()
            try:
                return await self._in_thread(work)
            except (sqlite3.Error, OSError) as error:
                if self._store is None:
                    self._fail(error)
                raise HistoryUnavailable(f"{self._path}: {error}") from None

    async def _in_thread(self, work: Callable[[HistoryStore], T]) -> T:
        def run() -> T:
            try:
                return work(self._open())
            except sqlite3.Error as error:
                self._discard_if_damaged(error)
                raise

        return await asyncio.get_running_loop().run_in_executor(None, run)

    def _open(self) -> HistoryStore:
        self._store = self._store or HistoryStore(self._path)
        return self._store

    def _close(self) -> None:
        store, self._store = self._store, None
        if store is not None:
            store.close()

    def _discard_if_damaged(self, error: Exception) -> None:
        """Rename a corrupt file, so that the next attempt starts an empty history."""
        code = getattr(error, "sqlite_errorcode", 0) & 0xFF
        if code in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
            self._close()
            for suffix in ("", "-wal", "-shm"):
                with suppress(OSError):
                    os.replace(self._path + suffix, f"{self._path}.damaged{suffix}")

    def _fail(self, error: Exception) -> None:
        """Drop the unwritten changes. Recording resumes later with a new period."""
        log.warning(
            "the task history cannot be written and will have a gap",
            path=self._path,
            reason=str(error),
            exc_info=None if isinstance(error, sqlite3.Error | OSError) else error,
        )
        self._position, self._has_baseline = None, False
        self._uncommitted.clear()
        self._batches.clear()
        self._retry_s = asyncio.get_running_loop().time() + RETRY_S


def _loop_ns() -> int:
    return int(asyncio.get_running_loop().time() * SECOND_NS)
