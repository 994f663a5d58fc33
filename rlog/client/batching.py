"""Combine the calls of many callers into one request and give each caller its own result."""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Hashable, Sequence
from functools import partial
from typing import Any, Generic, TypeAlias, TypeVar

from protocol.errors import Overloaded, QuorateError

IN_FLIGHT_MAX = 8  # Batches in flight. Further items accumulate in queued batches.
WAITING_MAX = 65_536  # Queued items per batcher. A longer queue would only add latency.

Q = TypeVar("Q")
A = TypeVar("A")

ResultCallback: TypeAlias = Callable[[Sequence[A] | BaseException], None]
SendBatch: TypeAlias = Callable[[Sequence[Q], ResultCallback[A]], None]
_Entries: TypeAlias = list[tuple[Q, asyncio.Future[A]]]  # Each item with the future of its result.


def run_as_task(send: Callable[[Sequence[Q]], Coroutine[Any, Any, Sequence[A]]]) -> SendBatch[Q, A]:
    """Adapt a coroutine function to `SendBatch`: its result or exception goes to the callback."""
    tasks: set[asyncio.Task[None]] = set()  # The event loop holds only weak references to tasks.

    async def run(items: Sequence[Q], on_result: ResultCallback[A]) -> None:
        outcome: Sequence[A] | BaseException
        try:
            outcome = await send(items)
        except asyncio.CancelledError as error:
            on_result(error)
            raise
        except Exception as error:
            outcome = error
        on_result(outcome)

    def begin(items: Sequence[Q], on_result: ResultCallback[A]) -> None:
        task = asyncio.get_running_loop().create_task(run(items, on_result))
        tasks.add(task)
        task.add_done_callback(tasks.discard)

    return begin


class _Batch(Generic[Q, A]):
    """Items that will be sent in one request."""

    def __init__(self) -> None:
        self.entries: _Entries[Q, A] = []
        self.keys: set[Hashable] = set()
        self.size_bytes = 0


class Batcher(Generic[Q, A]):
    """Batch the items that arrive in one event-loop iteration or while earlier batches are in
    flight.

    Each request costs every member a message, a decision and a share of a disk write, regardless of
    its size. Batches are sent in submission order. If a batch is refused, its items are retried one
    at a time so that each gets its own result.
    """

    def __init__(
        self,
        send: SendBatch[Q, A],
        refusal: type[QuorateError],
        *,
        items_max: int,
        bytes_max: int,
    ) -> None:
        """`send` starts a request and later passes the results or an exception to its callback.

        An exception of type `refusal` means that the whole batch was refused and had no effect.
        """
        self._send_batch = send
        self._refusal = refusal
        self._items_max = items_max
        self._bytes_max = bytes_max
        self._batches: deque[_Batch[Q, A]] = deque()
        self._waiting = 0
        self._in_flight = 0
        self._is_send_scheduled = False

    def submit(self, item: Q, size_bytes: int, key: Hashable | None = None) -> "asyncio.Future[A]":
        """Queue an item and return the future of its result.

        Two items with the same `key` are never sent in the same batch.
        Raises: Overloaded if `WAITING_MAX` items are already queued.
        """
        if self._waiting >= WAITING_MAX:
            raise Overloaded(f"{WAITING_MAX} requests are already queued")
        loop = asyncio.get_running_loop()
        future: asyncio.Future[A] = loop.create_future()
        batch = self._batch_for(size_bytes, key)
        batch.entries.append((item, future))
        batch.size_bytes += size_bytes
        if key is not None:
            batch.keys.add(key)
        self._waiting += 1
        if not self._is_send_scheduled and self._in_flight < IN_FLIGHT_MAX:
            self._is_send_scheduled = True
            loop.call_soon(self._send)
        return future

    def _batch_for(self, size_bytes: int, key: Hashable | None) -> _Batch[Q, A]:
        if self._batches:
            newest = self._batches[-1]
            is_full = (
                len(newest.entries) >= self._items_max
                or newest.size_bytes + size_bytes > self._bytes_max
            )
            if not is_full and (key is None or key not in newest.keys):
                return newest
        self._batches.append(_Batch())
        return self._batches[-1]

    def _send(self) -> None:
        self._is_send_scheduled = False
        while self._batches and self._in_flight < IN_FLIGHT_MAX:
            batch = self._batches.popleft()
            self._waiting -= len(batch.entries)
            self._in_flight += 1
            self._send_next_part(deque([batch.entries]))

    def _send_next_part(self, parts: deque[_Entries[Q, A]]) -> None:
        """Send the remaining parts of a batch, one at a time."""
        if parts:
            part = parts.popleft()
            on_result = partial(self._complete, parts, part)
            try:
                self._send_batch([item for item, _ in part], on_result)
            except Exception as error:
                asyncio.get_running_loop().call_soon(on_result, error)
            return
        self._in_flight -= 1
        if self._batches and not self._is_send_scheduled:
            self._is_send_scheduled = True
            asyncio.get_running_loop().call_soon(self._send)

    def _complete(
        self,
        parts: deque[_Entries[Q, A]],
        part: _Entries[Q, A],
        outcome: Sequence[A] | BaseException,
    ) -> None:
        if isinstance(outcome, self._refusal) and len(part) > 1:
            parts.extend([each] for each in part)
        elif isinstance(outcome, BaseException):
            for _, future in part:
                if not future.done():  # The caller may have been cancelled.
                    future.set_exception(outcome)
        else:
            for (_, future), answer in zip(part, outcome, strict=True):
                if not future.done():
                    future.set_result(answer)
        self._send_next_part(parts)
