"""An in-process cache of a space's keys that serves linearizable reads."""

import asyncio
import contextlib

from rlog.client.consistent_read import ConsistentRead
from rlog.client.keeper import StateClient
from rlog.client.requests import Refusal
from rlog.kv.messages import Item


class _Refresh:
    """One refresh that many readers await. They share a future, which is cheaper than one each."""

    __slots__ = ("_error", "_is_over", "future")

    def __init__(self) -> None:
        self._is_over = False
        self._error: BaseException | None = None
        self.future = _make_future()

    def end(self, error: BaseException | None = None) -> None:
        """Wake all readers, with `error` if the refresh failed."""
        self._is_over, self._error = True, error
        if self.future.cancelled():
            return
        if error is None:
            self.future.set_result(None)
        else:
            self.future.set_exception(error)

    async def wait_after_cancellation(self) -> None:
        """Keep waiting after the shared future was cancelled, which another reader may have caused.

        Raises: CancelledError if the current task was cancelled; otherwise the refresh's error.
        """
        task = asyncio.current_task()
        while task is not None and not task.cancelling():
            if self._is_over:
                if self._error is not None:
                    raise self._error
                return
            if self.future.cancelled():
                self.future = _make_future()
            with contextlib.suppress(asyncio.CancelledError):
                await self.future
                return
        raise asyncio.CancelledError


def _make_future() -> "asyncio.Future[None]":
    return asyncio.get_running_loop().create_future()


class Mirror:
    """An in-memory copy of the keys that start with `prefix`, with linearizable reads.

    The first read loads all the keys. Each later read requests the changes since the previous one
    and is then served from the copy. Concurrent reads share that request, so any number of reads
    costs one small round trip. The copy holds every key and value in memory.

    `items` maps each key to its `Item` as of `revision`; do not modify it. The mirror does not
    update between reads and needs no closing.

    `keeper` is the `StateClient`, which the caller keeps open while the mirror is in use.
    """

    def __init__(self, keeper: StateClient, prefix: str = "") -> None:
        self.items: dict[str, Item] = {}
        self.revision = 0
        self._client, self._prefix = keeper, prefix
        self._copy: ConsistentRead | None = None  # None means that a full read is needed.
        # For readers that arrived after the last request was sent.
        self._next: _Refresh | None = None
        self._task: asyncio.Task[None] | None = None

    async def fetch(self, key: str) -> Item | None:
        """Refresh the copy and return the key's `Item`, or None if the key does not exist.

        Raises: the same errors as `refresh`.
        """
        refresh = self._next or self._schedule_refresh()
        try:
            await refresh.future
        except asyncio.CancelledError:
            await refresh.wait_after_cancellation()
        return self.items.get(key)

    async def refresh(self) -> None:
        """Update `items` to include every write that completed before this call.

        Raises: TimedOut if no leader responds before the deadline; Refusal OTHER_OWNER; the errors
        of `StateClient.fetch_all`.
        """
        await self.fetch("")

    def _schedule_refresh(self) -> _Refresh:
        """Schedule a refresh that will include every write completed so far."""
        self._next = _Refresh()
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run_refreshes())
        return self._next

    async def _run_refreshes(self) -> None:
        """Run refreshes until no reader is waiting."""
        await asyncio.sleep(0)  # Collect the other readers of this event-loop iteration.
        while (waiting := self._next) is not None:
            self._next = None
            try:
                await self._catch_up()
            except Exception as error:
                waiting.end(error)
            except asyncio.CancelledError:
                waiting.end(TimeoutError("the event loop is shutting down"))
                raise
            else:
                waiting.end()
            await asyncio.sleep(0)  # Let the woken readers join the next refresh.
        self._task = None

    async def _catch_up(self) -> None:
        if self._copy is not None:
            try:
                await self._copy.refresh()
            except Refusal as refusal:
                if refusal.reason != "COMPACTED":  # After COMPACTED, fall back to a full read.
                    raise
                self._copy = None
        if self._copy is None:
            self._copy = await self._client.read(self._prefix)
        self.items, self.revision = self._copy.items, self._copy.revision
