"""Named timers on the wall clock, which end with a replica's term as leader."""

import asyncio
import contextlib
import heapq
import itertools
from collections.abc import Callable, Hashable

SLEEP_S_MAX = 1.0  # the wall clock may be stepped, so it is read again at least this often
BATCH_MAX = 500  # timers per iteration of the event loop, so that the lease is still renewed


class Timers:
    """At most one timer per key. Times are seconds since the epoch.

    The SDK's own keys start with `sdk.`, or are tuples whose first item does.
    """

    def __init__(
        self,
        now: Callable[[], float],
        guard: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
    ) -> None:
        """The callbacks run inside the context that `guard` returns."""
        self._now, self._guard = now, guard
        self._heap: list[tuple[float, int, Hashable]] = []
        self._timers: dict[Hashable, tuple[float, int, Callable[[], None]]] = {}
        self._numbers = itertools.count()
        self._changed = asyncio.Event()

    def set(self, key: Hashable, at: float, callback: Callable[[], None]) -> None:
        """Call `callback` at the time `at`, in place of an earlier timer with this key."""
        number = next(self._numbers)
        self._timers[key] = (at, number, callback)
        heapq.heappush(self._heap, (at, number, key))
        if self._heap[0][1] == number:
            self._changed.set()
        if len(self._heap) > 2 * len(self._timers) + BATCH_MAX:  # drop the replaced entries
            self._heap = sorted((at, number, key) for key, (at, number, _) in self._timers.items())

    def ensure(self, key: Hashable, at: float, callback: Callable[[], None]) -> None:
        """Set the timer, unless one with this key is already due by then."""
        if key not in self._timers or self._timers[key][0] > at:
            self.set(key, at, callback)

    def soon(self, key: Hashable, callback: Callable[[], None]) -> None:
        """Call `callback` as soon as possible, once for all requests with this key until then."""
        self.ensure(key, 0, callback)

    def cancel(self, key: Hashable) -> None:
        """Remove the timer with this key, if there is one."""
        self._timers.pop(key, None)

    async def run(self) -> None:
        """Fire timers until cancelled. Raises: a callback's exception."""
        while True:
            self._changed.clear()
            with self._guard():
                self._fire_due()
            wait_s = self._heap[0][0] - self._now() if self._heap else None
            if wait_s is not None and wait_s <= 0:
                await asyncio.sleep(0)
                continue
            with contextlib.suppress(TimeoutError):
                # The lower bound keeps rounding errors from causing a busy loop.
                async with asyncio.timeout(wait_s and min(max(wait_s, 0.001), SLEEP_S_MAX)):
                    await self._changed.wait()

    def _fire_due(self) -> None:
        # The batch is chosen first, so that a `soon` timer fires once for all of its callbacks.
        now = self._now()
        batch: list[tuple[float, int, Hashable]] = []
        while self._heap and self._heap[0][0] <= now and len(batch) < BATCH_MAX:
            batch.append(heapq.heappop(self._heap))
        for _, number, key in batch:
            if key in self._timers and self._timers[key][1] == number:
                self._timers.pop(key)[2]()
