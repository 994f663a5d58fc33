"""A scheduler's durable state: typed tables in memory, written behind to the masters' log.

Changes go to a journal, whose epoch fences a deposed replica. A compressed snapshot replaces the
journal's records from time to time.
"""

import asyncio
import zlib
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from typing import Any, Generic, TypeVar

import msgspec

from protocol.errors import Unavailable
from rlog.client import Journal, StateClient, Writer
from rlog.objects.snapshots import SnapshotStore
from schedulers.sdk.room import Room, UnstorableError, stored_size

JOURNAL = "state"
PART_BYTES = 128 << 10  # half of the largest record that a space accepts
SNAPSHOT_AFTER_BYTES = 1 << 20  # of compressed records
SNAPSHOT_AFTER_RECORDS = 2000  # bounds the replay at a takeover
FULL_BYTES = 5 << 20  # a space of 16 MiB must hold two snapshots and the journal
FREED_BYTES = 64 << 10  # A full store measures its size again after deletions of this much.
# The first byte of a record. A large commit has several parts, and counts only with its last.
WHOLE, FIRST, MIDDLE, LAST = b"W", b"F", b"M", b"L"

V = TypeVar("V")
Rows = dict[str, dict[str, bytes]]  # encoded values by table and key
Changes = list[tuple[str, str, bytes | None]]


class Table(MutableMapping[str, V], Generic[V]):
    """A dictionary whose changes are stored. Assign a value again after changing it in place."""

    def __init__(
        self,
        rows: dict[str, V],
        mark_dirty: Callable[[str], None],
        check: Callable[[str, V], None] | None = None,
    ) -> None:
        self._check = check
        self._rows = rows
        self._mark_dirty = mark_dirty

    def __getitem__(self, key: str) -> V:
        return self._rows[key]

    def __setitem__(self, key: str, value: V) -> None:
        if self._check is not None:
            self._check(key, value)
        self._rows[key] = value
        self._mark_dirty(key)

    def __delitem__(self, key: str) -> None:
        del self._rows[key]
        self._mark_dirty(key)

    def __iter__(self) -> Iterator[str]:
        return iter(self._rows)

    def __len__(self) -> int:
        return len(self._rows)


class Store:
    """The tables of the leading replica.

    All changes that are made without an `await` between them are committed atomically, and commits
    keep their order. Await `flush` before telling anyone about a change. If a commit fails, the
    replica steps down, and the next leader sees the commit whole or not at all.
    """

    def __init__(self, client: StateClient, holder: str) -> None:
        self._journal = Journal(client, JOURNAL)
        self._holder = holder
        self._client = client
        self._committed: Rows = {}
        self._tables: dict[str, dict[str, Any]] = {}
        self._dirty: dict[tuple[str, str], None] = {}
        self._callbacks: list[Callable[[], None]] = []
        self._flushes: list[asyncio.Future[None]] = []
        self._has_work = asyncio.Event()
        self._error: BaseException | None = None
        self._snapshot_bytes = self._journal_bytes = self._journal_records = 0
        self._freed_bytes = 0
        self._room = Room()
        self._role_finders: dict[str, Callable[[str, Any], str]] = {}
        self._unmeasured: dict[tuple[str, str], None] = {}

    def free_bytes(self, role: str) -> int:
        """Return the bytes that a role may still add. Trim history while this is small."""
        self._measure()
        return self._room.free_bytes(role)

    def require_room(self, added_bytes: Mapping[str, int]) -> None:
        """Check that each role may add these bytes. Call it before the first change of a request.

        Raises: StoreFullError, which the HTTP server turns into a 409.
        """
        self._measure()
        self._room.require(added_bytes)

    def _measure(self) -> None:
        unmeasured, self._unmeasured = self._unmeasured, {}
        for table, key in unmeasured:
            if key in (rows := self._tables[table]):
                role_of = self._role_finders.get(table)
                role = role_of(key, rows[key]) if role_of else ""
                self._room.charge(table, key, role, len(key) + stored_size(rows[key]))
            else:
                self._room.charge(table, key, "", 0)

    @property
    def is_full(self) -> bool:
        """Whether the state is near the size limit, so that new definitions should be refused."""
        return self._snapshot_bytes > FULL_BYTES

    async def load(self) -> None:
        """Fence earlier writers and read the state. Raises: Refusal, TimedOut."""
        self._writer: Writer = await self._journal.claim(self._holder)
        self._snapshots = SnapshotStore(self._client, JOURNAL, str(self._writer.epoch))
        snapshot = await self._snapshots.load()
        if snapshot.content:
            self._committed = msgspec.msgpack.decode(zlib.decompress(snapshot.content), type=Rows)
            self._snapshot_bytes = len(snapshot.content)
        parts: list[bytes] = []
        async for record in self._journal.read(snapshot.position):
            kind = record.content[:1]
            if kind in (WHOLE, FIRST):
                parts.clear()
            parts.append(record.content[1:])
            self._journal_bytes += len(record.content)
            self._journal_records += 1
            if kind in (WHOLE, LAST):
                self._apply(msgspec.msgpack.decode(zlib.decompress(b"".join(parts)), type=Changes))

    def table(
        self,
        name: str,
        kind: type[V],
        *,
        is_checked: bool = True,
        role_of: Callable[[str, V], str] | None = None,
    ) -> Table[V]:
        """Return the table with this name. `kind` is any type that msgspec can encode.

        Field names are stored, so never rename one, and give each new field a default. An
        assignment raises TypeError if the next leader could not read it back as `kind`.
        `is_checked=False` saves that encoding and decoding for values that are known to be valid.

        `role_of(key, value)` returns the role against whose room a row counts. It is called some
        time after the assignment, and never before the scheduler's constructor has returned.
        """
        if not isinstance(name, str):
            raise TypeError(f"the name of a table must be a str, not a {type(name).__name__}")
        decode = msgspec.msgpack.Decoder(kind).decode
        if name not in self._tables:
            stored = self._committed.get(name, {})
            self._tables[name] = {key: decode(value) for key, value in stored.items()}
            self._unmeasured.update(((name, key), None) for key in stored)
        if role_of is not None:
            self._role_finders[name] = role_of

        def mark_dirty(key: str) -> None:
            self._dirty[name, key] = self._unmeasured[name, key] = None
            self._has_work.set()

        def check(key: str, value: V) -> None:
            try:
                str.encode(key)
                decode(msgspec.msgpack.encode(value))
            except (msgspec.MsgspecError, TypeError, ValueError, OverflowError) as error:
                raise UnstorableError(
                    f"cannot store {key!r} in the table {name}, which maps str to "
                    f"{getattr(kind, '__name__', kind)}: {error}"
                ) from None

        return Table(self._tables[name], mark_dirty, check if is_checked else None)

    def after_commit(self, callback: Callable[[], None]) -> None:
        """Call `callback` once all changes made so far are durable; never, if the commit fails."""
        self._callbacks.append(callback)
        self._has_work.set()

    def flush(self) -> "asyncio.Future[None]":
        """Return a future that finishes once all changes made so far are durable.

        It raises `LeadershipLostError` if the replica steps down first. The outcome is then
        unknown.
        """
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if self._error is not None:
            future.set_exception(self._error)
        else:
            self._flushes.append(future)
            self._has_work.set()
        return future

    async def run(self) -> None:
        """Commit changes until cancelled. Raises: Refusal, TimedOut, or a callback's exception."""
        flushes: list[asyncio.Future[None]] = []
        try:
            while True:
                await self._has_work.wait()
                self._has_work.clear()
                callbacks, self._callbacks = self._callbacks, []
                flushes, self._flushes = self._flushes, []
                await self._commit()
                for future in flushes:
                    if not future.done():
                        future.set_result(None)
                for callback in callbacks:
                    callback()
                if (
                    self._journal_bytes > SNAPSHOT_AFTER_BYTES
                    or self._journal_records > SNAPSHOT_AFTER_RECORDS
                    or (self.is_full and self._freed_bytes > FREED_BYTES)
                ):
                    await self._take_snapshot()
        finally:
            self._error = LeadershipLostError(
                "the scheduler lost its leadership; the change may or may not have been stored"
            )
            for future in (*flushes, *self._flushes):
                if not future.done():
                    future.set_exception(self._error)
                    future.exception()  # it is no error that a caller has stopped waiting

    async def _commit(self) -> None:
        dirty, self._dirty = self._dirty, {}
        if not dirty:
            return
        self._measure()
        changes: Changes = []
        for table, key in dirty:
            rows = self._tables[table]
            changes.append((table, key, msgspec.msgpack.encode(rows[key]) if key in rows else None))
        content = zlib.compress(msgspec.msgpack.encode(changes), 1)
        parts = [
            content[start : start + PART_BYTES] for start in range(0, len(content), PART_BYTES)
        ]
        kinds = [WHOLE] if len(parts) == 1 else [FIRST, *[MIDDLE] * (len(parts) - 2), LAST]
        for kind, part in zip(kinds, parts, strict=True):
            await self._writer.append([kind + part])
        self._journal_bytes += len(content)
        self._journal_records += len(parts)
        self._apply(changes)

    def _apply(self, changes: Changes) -> None:
        for table, key, value in changes:
            rows = self._committed.setdefault(table, {})
            if value is None:
                self._freed_bytes += len(rows.pop(key, b""))
            else:
                rows[key] = value

    async def _take_snapshot(self) -> None:
        position = self._writer.next
        content = zlib.compress(msgspec.msgpack.encode(self._committed), 1)
        previous, version = await self._snapshots.find_head()
        if position > previous and await self._snapshots.save(position, content, version):
            await self._writer.truncate(position)
        self._snapshot_bytes, self._journal_bytes, self._journal_records = len(content), 0, 0
        self._freed_bytes = 0


class LeadershipLostError(Unavailable):
    """The replica stepped down before a change was known to be durable."""
