"""A scheduler's durable state: typed tables in memory, written behind to the masters' log."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping, MutableMapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, TypeVar

import msgspec

from protocol.errors import Unavailable
from rlog.client import StateClient
from rlog.client.keeper import HeldLease
from schedulers.sdk.persistence import Changes, Persistence
from schedulers.sdk.room import ENCODING_ERRORS, Room, RowId, StoreFullError, UnstorableError

QUOTAS_S = 10.0  # between requests for the masters' limits, which each commit also reports
ROWS_PER_ITERATION = 10_000  # of the event loop while loading, so that the lease is still renewed
# A new row in one of these tables is a new workload. The SDK's other changes are bookkeeping.
DECLARATIONS = ("sdk.specs", "sdk.instances", "sdk.replica_sets")

V = TypeVar("V")

_uses_reserve = ContextVar("uses_reserve", default=False)


class LeadershipLostError(Unavailable):
    """The replica stepped down before a change was known to be durable."""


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


@dataclass(slots=True)
class Step:
    """What one asyncio task has done to the store since the latest commit began."""

    has_room: bool = False  # `require_room` has succeeded.
    has_assigned: bool = False
    has_deleted: bool = False
    was_refused: bool = False  # An assignment has raised.


class Store:
    """The tables of the leading replica.

    All changes that are made without an `await` between them are committed atomically, and commits
    keep their order. Await `flush` before telling anyone about a change. If a commit fails, the
    replica steps down, and the next leader sees the commit whole or not at all.

    An assignment that would exceed the capacity raises `StoreFullError`. Hooks, timers, DELETE
    requests and the changes that follow `require_room` use a reserve beyond the capacity.
    """

    def __init__(self, client: StateClient, holder: str, held: Sequence[HeldLease] = ()) -> None:
        """`held` is the leader's lease, which keeps a deposed replica from replacing a snapshot."""
        self._persistence = Persistence(client, holder, held)
        self.reclaim: Callable[[], None] = lambda: None  # Internal: deletes unused rows.
        self._tables: dict[str, dict[str, Any]] = {}
        self._dirty: dict[RowId, None] = {}
        self._steps: dict[object, Step] = {}  # by asyncio task
        self._callbacks: list[Callable[[], None]] = []
        self._flushes: list[asyncio.Future[None]] = []
        self._has_work, self._has_failed = asyncio.Event(), asyncio.Event()
        self._error: BaseException | None = None  # for callers of `flush`
        self._failure: Exception | None = None  # the reason for `abort`
        self._room = Room()
        self._role_finders: dict[str, Callable[[str, Any], str]] = {}
        self._uncharged: dict[RowId, None] = {}

    @property
    def room(self) -> Room:
        """Internal: the current use and limits."""
        self._charge_roles()
        return self._room

    @property
    def is_full(self) -> bool:
        """Whether all roles together are near the capacity. `require_room` checks one role."""
        return self._room.is_full

    @property
    def roles(self) -> list[str]:
        """The roles that have rows, which can include roles that the framework no longer has."""
        return sorted(role for role, size_bytes in self.room.by_role.items() if role and size_bytes)

    def limit_bytes(self, role: str) -> int:
        """Return the most that a role may use: three quarters of what the other roles leave."""
        return self.room.limit_bytes(role)

    def free_bytes(self, role: str) -> int:
        """Return the bytes that a role may still add. Trim history while this is small."""
        return self.room.free_bytes(role)

    def count_reserved(self, reserved_bytes: Mapping[str, int]) -> None:
        """Count the bytes that accepted work will still add as a part of each role's use.

        Keep the mapping current. `require_room`, the metrics and `quorate doctor` read it.
        """
        self._room.reserved = reserved_bytes

    def require_room(self, added_bytes: Mapping[str, int]) -> None:
        """Check that each role may add these bytes. Call it before the first change of a request.

        The changes that follow, up to the next `await`, may then use the reserve, so an estimate is
        enough. Before a removal that also assigns rows, pass an empty mapping.

        Raises: StoreFullError, which the HTTP server turns into a 409.
        """
        try:
            self.room.require(added_bytes)
        except StoreFullError:
            self.reclaim()
            self.room.require(added_bytes)
        self.current_step().has_room = True

    async def load(self) -> None:
        """Fence earlier writers and read the state. Raises: Refusal, TimedOut."""
        await self._persistence.load()
        self._room.set_quotas(self._persistence.quotas)
        for table, rows in self._persistence.rows.items():
            for count, (key, value) in enumerate(rows.items(), 1):
                self._room.resize((table, key), len(key) + len(value))
                if not count % ROWS_PER_ITERATION:
                    await asyncio.sleep(0)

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
        assignment raises `UnstorableError`, a TypeError, if the value cannot be encoded or the next
        leader could not read it back as `kind`. `is_checked=False` saves the decoding for values
        that are known to have that type.

        `role_of(key, value)` returns the role against whose room a row counts. It is called some
        time after the assignment, and never before the scheduler's constructor has returned.
        """
        if not isinstance(name, str):
            raise TypeError(f"the name of a table must be a str, not a {type(name).__name__}")
        decode = msgspec.msgpack.Decoder(kind).decode
        if name not in self._tables:
            stored = self._persistence.rows.get(name, {})
            self._tables[name] = {key: decode(value) for key, value in stored.items()}
        if role_of is not None:
            if name not in self._role_finders:
                self._uncharged.update(((name, key), None) for key in self._tables[name])
            self._role_finders[name] = role_of

        def check(key: str, value: V) -> None:
            try:
                str.encode(key)
                encoded = msgspec.msgpack.encode(value)
                if is_checked:
                    decode(encoded)
            except ENCODING_ERRORS as error:
                self.current_step().was_refused = True
                raise UnstorableError(
                    f"cannot store {key!r} in the table {name}, which maps str to "
                    f"{getattr(kind, '__name__', kind)}: {error}"
                ) from None
            self._take_room((name, key), len(key) + len(encoded))

        return Table(self._tables[name], partial(self._mark_dirty, name), check)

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

    def current_step(self) -> Step:
        """Internal: return the record of the calling task."""
        task = asyncio.current_task()
        if (step := self._steps.get(task)) is None:
            step = self._steps[task] = Step()
            self._has_work.set()  # The next commit forgets the record.
        return step

    @contextlib.contextmanager
    def using_reserve(self) -> Iterator[None]:
        """Internal: let the block's assignments use the reserve."""
        token = _uses_reserve.set(True)
        try:
            yield
        finally:
            _uses_reserve.reset(token)

    @contextlib.contextmanager
    def handling_event(self) -> Iterator[None]:
        """Internal: run a callback or a timer. It uses the reserve, and its exception aborts."""
        self.raise_failure()
        try:
            with self.using_reserve():
                yield
        except Exception as error:
            self.abort(error)
            raise

    def abort(self, error: Exception) -> None:
        """Internal: commit nothing more, and end the term with this error.

        The scheduler's objects may be half changed, so only loading the state again undoes a step.
        `Unavailable` makes the replica step down. Any other error ends it, and takes precedence.
        """
        if self._failure is None or isinstance(self._failure, Unavailable):
            self._failure = error
        self._has_failed.set()

    @property
    def is_aborted(self) -> bool:
        """Internal: whether `abort` has been called."""
        return self._failure is not None

    def raise_failure(self) -> None:
        """Internal: raise the error that was passed to `abort`, if there is one."""
        if self._failure is not None:
            raise self._failure

    async def run(self) -> None:
        """Commit changes until cancelled. Raises: Refusal, TimedOut, or a callback's exception."""
        parts = (
            self._has_failed.wait,
            self._commit_changes,
            self._persistence.take_snapshots,
            self._persistence.holds.run,
            self._follow_quotas,
        )
        tasks = [asyncio.ensure_future(part()) for part in parts]
        try:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        finally:
            self._error = LeadershipLostError(
                "the scheduler lost its leadership; the change may or may not have been stored"
            )
            for task in tasks:
                task.cancel()
            for future in self._flushes:
                if not future.done():
                    future.set_exception(self._error)
                    future.exception()  # it is no error that a caller has stopped waiting
            await asyncio.gather(*tasks, return_exceptions=True)
        self.raise_failure()
        for task in tasks:
            if task in done:
                task.result()

    async def _commit_changes(self) -> None:
        while True:
            await self._has_work.wait()
            self._has_work.clear()
            self.raise_failure()
            callbacks, self._callbacks = self._callbacks, []
            flushes = len(self._flushes)
            if changes := self._take_changes():
                await self._persistence.commit(changes)
                self._room.set_quotas(self._persistence.quotas)
            for future in self._flushes[:flushes]:
                if not future.done():
                    future.set_result(None)
            del self._flushes[:flushes]
            with self.handling_event():
                for callback in callbacks:
                    callback()
            await self._persistence.snapshot_if_due()

    async def _follow_quotas(self) -> None:
        while True:
            await asyncio.sleep(QUOTAS_S)
            with contextlib.suppress(Unavailable):
                await self._persistence.refresh_quotas()
                self._room.set_quotas(self._persistence.quotas)

    def _take_room(self, row: RowId, size_bytes: int) -> None:
        step, old_bytes = self.current_step(), self._room.size_of(row)
        uses_reserve = step.has_room or _uses_reserve.get()
        is_declaration = row[0] in DECLARATIONS and not old_bytes and not uses_reserve
        if is_declaration or not row[0].startswith("sdk."):
            try:
                self._room.admit(size_bytes - old_bytes, uses_reserve=uses_reserve)
            except StoreFullError:
                step.was_refused = True
                raise
        self._room.resize(row, size_bytes)
        step.has_assigned = True

    def _mark_dirty(self, table: str, key: str) -> None:
        self._dirty[table, key] = None
        if key not in self._tables[table]:
            self._room.resize((table, key), 0)
            self.current_step().has_deleted = True
        elif table in self._role_finders:
            self._uncharged[table, key] = None
        self._has_work.set()

    def _charge_roles(self) -> None:
        uncharged, self._uncharged = self._uncharged, {}
        for table, key in uncharged:
            # A row that is gone, or refers to one that is gone, keeps its former role.
            try:
                role = self._role_finders[table](key, self._tables[table][key])
            except LookupError:
                continue
            self._room.charge((table, key), role)

    def _take_changes(self) -> Changes:
        dirty, self._dirty, self._steps = self._dirty, {}, {}
        self._charge_roles()
        changes: Changes = []
        for table, key in dirty:
            rows = self._tables[table]
            changes.append((table, key, msgspec.msgpack.encode(rows[key]) if key in rows else None))
        return changes
