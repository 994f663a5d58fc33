"""A replica of Python objects: appends their calls to a journal and applies them in its order."""

import asyncio
import contextlib
import logging
import secrets
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self, TypeVar

from protocol.errors import QuorateError, Unavailable
from rlog.client import Journal, Refusal, StateClient, Writer
from rlog.client.journal import Record
from rlog.objects.codec import ValueCodec
from rlog.objects.consumers import Call, Callback, Consumers, is_blocking
from rlog.objects.growth import find_refusals, state_bytes_max
from rlog.objects.snapshots import Snapshot, SnapshotStore

CALL_BYTES_MAX = 128 << 10  # half of the largest record that a space accepts
BATCH_CALLS_MAX, BATCH_BYTES_MAX = 256, 256 << 10  # well within the limits of one append
PENDING_MAX = 10_000  # bounds memory while the log is unavailable
SNAPSHOT_BYTES = 1 << 20  # of records; a space holds 16 MiB by default
RETRY_S = 0.2
POLL_S = 0.01
SUCCESS = 0  # pysyncobj's FAIL_REASON.SUCCESS

T = TypeVar("T")
log = logging.getLogger(__name__)


class ReplicationError(QuorateError):
    """A replica cannot accept a call, cannot report its result, or cannot continue."""


@dataclass(slots=True)
class _PendingCall:
    record: bytes
    callback: Callback | None
    position: int = 0  # known once the append is acknowledged


class ObjectReplica:
    """Keeps pysyncobj `SyncObjConsumer` objects equal in every process that opens the same name.

    Open it with `async with`, which loads the stored state. A call of a `@replicated` method is
    then appended to a journal, and every replica applies it once it is durable. All replicas may
    make calls. The calls of one replica are applied in the order in which they were made.

    Methods must be deterministic. They and their callbacks run on the event loop. Other methods
    read the local copy, which may lag; await `sync` first for a linearizable read.
    """

    def __init__(
        self,
        client: StateClient,
        name: str,
        objects: Mapping[str, Any],
        *,
        types: Iterable[type] = (),
        snapshot_every: int = 1000,
    ) -> None:
        """Replicate `objects`, by name, through the journal `name` in the client's space.

        `types` lists the dataclasses and enums that occur in arguments or state. After
        `snapshot_every` calls or 1 MiB of calls, a snapshot replaces the journal's records.

        Raises: TypeError or ValueError if an object or its state cannot be replicated.
        """
        if snapshot_every < 1:
            raise ValueError(f"snapshot_every is {snapshot_every}; it must be at least 1")
        self._client = client = client.with_reserve()
        self._id = secrets.token_hex(8)
        self._journal = Journal(client, name)
        self._writer: Writer | None = None
        self._snapshots = SnapshotStore(client, name, self._id)
        self._snapshot_every = snapshot_every
        self._codec = ValueCodec(types)
        self._consumers = Consumers(objects, self._codec, self._submit)
        self._position = 0  # of the next record to apply
        self._snapshot_position = 0  # of the newest snapshot that this replica knows
        self._calls_since_snapshot = self._bytes_since_snapshot = 0
        self._state_bytes = 0  # an estimate: the latest encoding, plus the calls since then
        self._lock = threading.Lock()  # calls may come from any thread
        self._sequence = 0
        self._pending: dict[int, _PendingCall] = {}
        self._unsent: deque[int] = deque()
        self._has_unsent, self._needs_snapshot = asyncio.Event(), asyncio.Event()
        self._snapshot_done = asyncio.Event()
        self._snapshot_done.set()
        self._is_applying = False
        self._error: Exception | None = ReplicationError("open the replica with `async with` first")
        self._thread = 0  # of the event loop, once the replica is open
        self._tasks: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Self:
        self._loop, self._thread = asyncio.get_running_loop(), threading.get_ident()
        await self._load()
        self._error = None
        loops = (self._follow, self._send, self._take_snapshots)
        self._tasks = [asyncio.create_task(self._run(each)) for each in loops]
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *details: object) -> None:
        """Wait for the calls already made, unless an exception ends the block, and stop."""
        try:
            if kind is None and (self._pending or self._error):
                await self.sync()
            if kind is None:  # otherwise short-lived programs would never shorten the journal
                await self._snapshot_done.wait()
        finally:
            self._stop(ReplicationError("the replica is closed"))
            await asyncio.gather(*self._tasks, return_exceptions=True)

    async def call(self, method: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
        """Call a replicated method, as in `await replica.call(counter.add, 5)`; return its result.

        Raises: the method's own exception; TypeError or ValueError if the arguments cannot be
        replicated; Refusal if the log refused the call or it would grow the state past its limit;
        TimedOut if its outcome is unknown;
        ReplicationError.
        """
        result: T = await self._await_result(self._consumers.call_of(method, args, kwargs))
        return result

    async def sync(self) -> None:
        """Wait until this replica has applied its own earlier calls and all that were durable.

        Raises: Refusal, TimedOut or ReplicationError, as `call` does.
        """
        with contextlib.suppress(_ResultLostError):
            await self._await_result(None)

    async def _await_result(self, call: Call | None) -> Any:
        future = asyncio.get_running_loop().create_future()

        def settle(result: object, error: Any) -> None:
            if not future.done():
                future.set_result((result, error))

        self._submit(call, settle)
        result, error = await future
        if isinstance(error, Exception):
            raise error
        return result

    def _submit(self, call: Call | None, callback: Callback | None) -> None:
        """Queue a call, or with None a record that changes nothing."""
        if threading.get_ident() == self._thread:
            if self._is_applying:
                raise ReplicationError("a replicated method must not call a replicated method")
            if is_blocking(callback):
                raise ReplicationError(
                    "sync=True would block the event loop; use `await replica.call(method, ...)`"
                )
        with self._lock:
            if self._error is not None:
                raise self._error
            self._sequence += 1
            record = self._codec.encode_readable((self._id, self._sequence, call and tuple(call)))
            if len(record) > CALL_BYTES_MAX:
                raise ValueError(
                    f"the call takes {len(record)} bytes, more than {CALL_BYTES_MAX}; split it"
                )
            if call and len(self._pending) >= PENDING_MAX:
                raise ReplicationError(f"{PENDING_MAX} calls are pending; await `sync` first")
            self._pending[self._sequence] = _PendingCall(record, callback)
            self._unsent.append(self._sequence)
        self._loop.call_soon_threadsafe(self._has_unsent.set)

    def _finish(self, sequence: int, result: object, error: object) -> None:
        pending = self._pending.pop(sequence, None)
        if pending is None:
            return
        if pending.callback is not None:
            self._loop.call_soon(pending.callback, result, error)
        elif isinstance(error, Exception) and not isinstance(error, _ResultLostError):
            log.error("a replicated call without a callback failed: %r", error)

    async def _run(self, loop: Callable[[], Awaitable[None]]) -> None:
        try:
            await loop()
        except Exception as error:
            log.error("the replica of %s has stopped: %s", self._journal.name, error)
            self._stop(error)

    def _stop(self, error: Exception) -> None:
        with self._lock:
            self._error = error
        self._snapshot_done.set()
        for task in self._tasks:
            task.cancel()
        for sequence in list(self._pending):
            self._finish(sequence, None, error)

    async def _send(self) -> None:
        """Append one batch at a time, which keeps this replica's calls in order."""
        while True:
            await self._has_unsent.wait()
            self._has_unsent.clear()
            while batch := self._take_batch():
                try:
                    await self._refuse_growth(batch)
                    if not batch:
                        continue
                    last = await self._append([each.record for each in batch.values()])
                except (Refusal, Unavailable) as error:
                    for sequence in batch:
                        self._finish(sequence, None, error)
                    continue
                for position, pending in enumerate(batch.values(), last + 1 - len(batch)):
                    pending.position = position
                self._finish_skipped()

    async def _refuse_growth(self, batch: dict[int, _PendingCall]) -> None:
        """Fail and remove the calls that would grow the state past its limit."""
        # Calls that are appended but not yet applied are not in the estimate.
        sent = [each for each in self._pending.values() if each.position]
        added_bytes = sum(len(each.record) for each in (*sent, *batch.values()))
        writer = self._writer
        if writer and self._state_bytes + added_bytes <= state_bytes_max(writer.quotas):
            return
        bytes_max = await self._write(_fetch_state_bytes_max)
        if self._state_bytes + added_bytes <= bytes_max:
            return
        while any(each.position for each in self._pending.values()):  # noqa: ASYNC110 - It is rare.
            await asyncio.sleep(POLL_S)
        self._state_bytes = len(self._consumers.dump())
        if self._state_bytes + added_bytes <= bytes_max:
            return
        decoded = {number: self._codec.decode(each.record)[2] for number, each in batch.items()}
        calls = {number: Call(*call) for number, call in decoded.items() if call}
        for number, refusal in (await find_refusals(self._consumers, calls, bytes_max)).items():
            del batch[number]
            self._finish(number, None, refusal)

    def _take_batch(self) -> dict[int, _PendingCall]:
        batch: dict[int, _PendingCall] = {}
        size_bytes = 0
        while self._unsent and len(batch) < BATCH_CALLS_MAX and size_bytes < BATCH_BYTES_MAX:
            sequence = self._unsent.popleft()
            batch[sequence] = self._pending[sequence]
            size_bytes += len(batch[sequence].record)
        return batch

    async def _append(self, records: list[bytes]) -> int:
        return await self._write(lambda writer: writer.append(records))

    async def _write(self, operation: Callable[[Writer], Awaitable[T]]) -> T:
        """Write under the journal's current epoch, which all replicas share."""
        while True:
            if self._writer is None:
                page = await self._journal.page()
                if page.epoch:
                    self._writer = Writer(self._client, self._journal.name, page.epoch, page.next)
                else:
                    self._writer = await self._journal.claim("replicated-objects")
            try:
                return await operation(self._writer)
            except Refusal as refusal:
                if refusal.reason != "FENCED":
                    raise
                self._writer = None
                await asyncio.sleep(RETRY_S)

    async def _follow(self) -> None:
        """Apply new records, and load the state again when the journal does not continue it.

        That happens when a snapshot replaced records that this replica had not read yet, and when
        the log was restored from a backup and lost records that this replica had applied.
        """
        while True:
            try:
                async for record in self._journal.tail(self._position):
                    if record.position != self._position:
                        break
                    self._apply(record)
            except Refusal as refusal:
                if refusal.reason not in ("COMPACTED", "WRONG_POSITION"):
                    raise
            while True:
                with contextlib.suppress(Unavailable):
                    await self._load()
                    break
                await asyncio.sleep(RETRY_S)

    async def _load(self) -> None:
        """Read the snapshot and the records after it, then replace the state in a single step."""
        snapshot = await self._snapshots.load()
        while True:
            try:
                records = [record async for record in self._journal.read(snapshot.position)]
                break
            except Refusal as refusal:
                if refusal.reason != "COMPACTED":
                    raise
            snapshot = await self._load_newer(snapshot)
        with self._reading("snapshot"):
            self._consumers.restore(snapshot.content)
        self._position = self._snapshot_position = snapshot.position
        self._state_bytes = len(snapshot.content or b"")
        self._calls_since_snapshot = self._bytes_since_snapshot = 0
        for record in records:
            self._apply(record)
        self._finish_skipped()

    async def _load_newer(self, old: Snapshot) -> Snapshot:
        snapshot = await self._snapshots.load()
        if snapshot.position == old.position:
            raise ReplicationError(
                f"journal {self._journal.name} was truncated beyond its snapshot; "
                "restore the log from a backup, or use a new name"
            )
        return snapshot

    @contextlib.contextmanager
    def _reading(self, part: str) -> Iterator[None]:
        try:
            yield
        except (ValueError, TypeError) as error:
            raise ReplicationError(
                f"cannot read the {part} of journal {self._journal.name}: {error}. "
                "Run a version of the program that has every stored object, method and type"
            ) from error

    def _apply(self, record: Record) -> None:
        with self._reading(f"record {record.position}"):
            origin, sequence, call = self._codec.decode(record.content)
            method = self._consumers.bind(Call(*call)) if call else lambda: None
        self._is_applying = True
        try:
            result, error = method(), None
        except MemoryError:
            raise  # other replicas may have succeeded, so this one cannot continue
        except Exception as raised:
            result, error = None, raised
        finally:
            self._is_applying = False
        self._position = record.position + 1
        self._calls_since_snapshot += 1
        self._bytes_since_snapshot += len(record.content)
        self._state_bytes += len(record.content)
        if origin != self._id:
            return
        self._finish(sequence, result, SUCCESS if error is None else error)
        if (
            self._calls_since_snapshot >= self._snapshot_every
            or self._bytes_since_snapshot >= SNAPSHOT_BYTES
        ):
            self._needs_snapshot.set()
            self._snapshot_done.clear()

    def _finish_skipped(self) -> None:
        """End the calls whose records this replica skipped by loading a snapshot."""
        for sequence, pending in list(self._pending.items()):
            if 0 < pending.position < self._position:
                text = "the call was appended, but a snapshot replaced it before it returned here"
                self._finish(sequence, None, _ResultLostError(text))

    async def _take_snapshots(self) -> None:
        while True:
            await self._needs_snapshot.wait()
            self._needs_snapshot.clear()
            self._calls_since_snapshot = self._bytes_since_snapshot = 0
            try:
                await self._take_snapshot()
            except (Refusal, Unavailable) as error:
                log.warning("cannot save a snapshot of %s: %s", self._journal.name, error)
            if not self._needs_snapshot.is_set():
                self._snapshot_done.set()

    async def _take_snapshot(self) -> None:
        previous, version = await self._snapshots.find_head()
        is_done_elsewhere = previous > self._snapshot_position
        self._snapshot_position = previous
        position = self._position
        if is_done_elsewhere or position <= previous:
            return
        content = self._consumers.dump()
        self._state_bytes = len(content)
        if await self._snapshots.save(position, content, version):
            self._snapshot_position = position
            # Keep the records since the previous snapshot for replicas that lag a little.
            await self._write(lambda writer: writer.truncate(previous))


async def _fetch_state_bytes_max(writer: Writer) -> float:
    await writer.refresh_quotas()
    return state_bytes_max(writer.quotas)


class _ResultLostError(ReplicationError):
    """A call is in the journal, but this replica skipped it and has no result for it."""
