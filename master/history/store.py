"""The SQLite file that holds one master's task history. Callers must not overlap their calls."""

import os
import sqlite3
from collections.abc import Iterable
from dataclasses import dataclass, field

from msgspec import Raw

from master.history.extraction import Change, Ended
from master.history.records import Period, encode

FILE_NAME = "history.sqlite"
PAGE_BYTES = 256 << 10  # One more record must still fit in a frame of 1 MiB.
SCAN_ROWS_MAX = 100_000  # Rows examined for one page, so that the writer is not kept waiting.
TRIM_PART = 20  # A file that is too large loses one twentieth of its ended records at a time.

SCHEMA = """
PRAGMA auto_vacuum = INCREMENTAL;
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
PRAGMA wal_autocheckpoint = 250;
PRAGMA journal_size_limit = 1048576;
CREATE TABLE IF NOT EXISTS spans (
    id INTEGER PRIMARY KEY AUTOINCREMENT, key TEXT NOT NULL, begin_ns INTEGER NOT NULL,
    end_ns INTEGER, record TEXT NOT NULL, task_end TEXT
);
CREATE INDEX IF NOT EXISTS open_spans ON spans (key) WHERE end_ns IS NULL;
CREATE INDEX IF NOT EXISTS ended_spans ON spans (end_ns) WHERE end_ns IS NOT NULL;
-- The periods without gaps. The last one ends with the last recorded entry.
CREATE TABLE IF NOT EXISTS periods (
    id INTEGER PRIMARY KEY, since_ns INTEGER NOT NULL, until_ns INTEGER NOT NULL,
    last_index INTEGER NOT NULL
);
"""
# Each statement handles a whole batch, because `executemany` takes the GIL for every row.
INSERT = """
INSERT INTO spans (key, begin_ns, end_ns, record, task_end)
SELECT json_extract(value, '$[0]'), json_extract(value, '$[1]'), json_extract(value, '$[2]'),
    json_extract(value, '$[3]'), json_extract(value, '$[4]') FROM json_each(?)
"""
CLOSE = """
UPDATE spans SET end_ns = json_extract(ends.value, '$[0]'),
    task_end = json_extract(ends.value, '$[1]')
FROM json_each(?) AS ends WHERE spans.key = ends.key AND spans.end_ns IS NULL
"""
SELECT = """
SELECT id, printf('[%d,%s,%s,%s]', begin_ns, ifnull(end_ns, 'null'), record,
    ifnull(task_end, 'null'))
FROM spans NOT INDEXED
WHERE id > ? AND id <= ? AND begin_ns <= ? AND (end_ns IS NULL OR end_ns > ?) ORDER BY id
"""


@dataclass(frozen=True, slots=True)
class Position:
    """The index and the time of a log entry."""

    index: int = 0
    stamp_ns: int = 0


@dataclass(slots=True)
class Batch:
    """The changes of consecutive entries up to `position`, which are written in one transaction.

    If `baseline_ns` is set, the batch starts a new period and lists everything that existed then.
    """

    position: Position
    baseline_ns: int | None = None
    rows: list[list[object]] = field(default_factory=list)  # In the order of `INSERT`.
    ends: dict[str, tuple[int, object]] = field(default_factory=dict)  # Of stored rows, by key.
    _open_rows: dict[str, list[object]] = field(default_factory=dict)

    def add(self, position: Position, changes: Iterable[Change]) -> None:
        """Add the changes of the next entry."""
        self.position, stamp_ns = position, position.stamp_ns
        for change in changes:
            key, task_end = change.key, change.task_end if isinstance(change, Ended) else None
            if row := self._open_rows.pop(key, None):
                row[2], row[4] = stamp_ns, task_end
            elif self.baseline_ns is None:
                self.ends.setdefault(key, (stamp_ns, task_end))
            if not isinstance(change, Ended):
                self._open_rows[key] = [key, stamp_ns, None, change, None]
                self.rows.append(self._open_rows[key])


class HistoryStore:
    """Stores spans and the periods that they cover. Methods raise `sqlite3.Error` and `OSError`."""

    def __init__(self, path: str) -> None:
        os.close(os.open(path, os.O_RDWR | os.O_CREAT, 0o600))
        self._db = sqlite3.connect(path, check_same_thread=False)
        try:
            self._db.executescript(SCHEMA)
        except sqlite3.Error:
            self._db.close()
            raise

    def close(self) -> None:
        self._db.close()

    def position(self) -> Position | None:
        """Return the last recorded entry, or None if the history is empty."""
        query = "SELECT last_index, until_ns FROM periods ORDER BY id DESC LIMIT 1"
        row = self._db.execute(query).fetchone()
        return Position(*row) if row else None

    def periods(self) -> list[Period]:
        """Return the recorded periods, oldest first."""
        rows = self._db.execute("SELECT since_ns, until_ns FROM periods ORDER BY id")
        return [Period(*row) for row in rows]

    def write(self, batch: Batch) -> None:
        """Store a batch atomically."""
        with self._db as db:
            if batch.baseline_ns is not None:
                self._begin_period(batch.baseline_ns)
            db.execute(CLOSE, (encode(batch.ends).decode(),))
            db.execute(INSERT, (encode(batch.rows).decode(),))
            db.execute(
                "UPDATE periods SET until_ns = ?, last_index = ? "
                "WHERE id = (SELECT max(id) FROM periods)",
                (batch.position.stamp_ns, batch.position.index),
            )

    def read(self, period: Period, after: int) -> tuple[list[Raw], int]:
        """Return a page of encoded spans that overlap the period, and the next `after` or 0."""
        first_id, last_id = self._db.execute(
            "SELECT (SELECT min(id) FROM spans WHERE id > ?), (SELECT max(id) FROM spans)", (after,)
        ).fetchone()
        if first_id is None:
            return [], 0
        last = first_id + SCAN_ROWS_MAX
        spans, size_bytes = [], 0
        rows = self._db.execute(SELECT, (after, last, period.until_ns, period.since_ns))
        for row_id, text in rows:
            spans.append(Raw(text))
            size_bytes += len(spans[-1])
            if size_bytes >= PAGE_BYTES:
                last = row_id
                break
        rows.close()
        return spans, last if last < last_id else 0

    def trim(self, oldest_ns: int, bytes_max: int) -> None:
        """Delete the records that ended before `oldest_ns`, and more if the file is too large.

        Records that still hold are always kept.
        """
        self._delete_until(oldest_ns)
        while self._used_bytes() > bytes_max:
            row = self._db.execute(
                "SELECT end_ns FROM spans WHERE end_ns IS NOT NULL ORDER BY end_ns LIMIT 1 "
                "OFFSET (SELECT count(*) FROM spans WHERE end_ns IS NOT NULL) / ?",
                (TRIM_PART,),
            ).fetchone()
            if row is None:
                break
            self._delete_until(row[0])
        self._db.executescript("PRAGMA incremental_vacuum")

    def _begin_period(self, since_ns: int) -> None:
        """End all records at the last recorded entry, and start a period after the gap."""
        db, last = self._db, self.position()
        if last is not None and last.stamp_ns > since_ns:  # The log was replaced by an older one.
            db.execute("DELETE FROM spans WHERE begin_ns >= ?", (since_ns,))
            db.execute("UPDATE spans SET end_ns = NULL WHERE end_ns > ?", (since_ns,))
            db.execute("DELETE FROM periods WHERE since_ns >= ?", (since_ns,))
            db.execute("UPDATE periods SET until_ns = min(until_ns, ?)", (since_ns,))
        end_ns = min(last.stamp_ns, since_ns) if last else since_ns
        db.execute("UPDATE spans SET end_ns = ?, task_end = NULL WHERE end_ns IS NULL", (end_ns,))
        db.execute("INSERT INTO periods VALUES (NULL, ?, ?, 0)", (since_ns, since_ns))

    def _delete_until(self, until_ns: int) -> None:
        with self._db as db:
            db.execute("DELETE FROM spans WHERE end_ns <= ?", (until_ns,))
            db.execute(
                "DELETE FROM periods WHERE until_ns <= ? AND id < (SELECT max(id) FROM periods)",
                (until_ns,),
            )
            db.execute("UPDATE periods SET since_ns = ? WHERE since_ns < ?", (until_ns, until_ns))

    def _used_bytes(self) -> int:
        query = (
            "SELECT (page_count - freelist_count) * page_size "
            "FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
        )
        return int(self._db.execute(query).fetchone()[0])
