"""Semaphores that share fetch slots fairly, so that no owner can starve the others."""

import asyncio
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeAlias

WAIT_POLL_S = 0.2  # Interval at which a waiting thread checks for cancellation.

Owner: TypeAlias = tuple[str, ...]  # A path in a hierarchy: principal, framework, server.


class FairSemaphore:
    """An asyncio semaphore in which an owner gets a slot only if it holds fewer than are free.

    The rule applies at each level: a principal gets at most half of all slots, a framework half of
    those, and a server half again. Slots therefore remain for an owner that holds none.
    """

    def __init__(self, count: int) -> None:
        self._count = count
        self._taken: Counter[Owner] = Counter()
        self._waiting: dict[asyncio.Future[None], Owner] = {}  # In arrival order.

    async def take(self, owner: Owner) -> None:
        """Acquire a slot for `owner`, waiting if necessary."""
        if self.try_take(owner):
            return
        waiter = asyncio.get_running_loop().create_future()
        self._waiting[waiter] = owner
        try:
            await waiter
        except asyncio.CancelledError:
            if self._waiting.pop(waiter, None) is None:  # The slot was already granted.
                self.release(owner)
            raise

    def try_take(self, owner: Owner) -> bool:
        """Acquire a slot without waiting, and return whether one was available."""
        has_room = self._has_room(owner)
        if has_room:
            self._count_in(owner, 1)
        return has_room

    def release(self, owner: Owner) -> None:
        """Release a slot and wake the waiters that may now have one."""
        self._count_in(owner, -1)
        for waiter, waiting in tuple(self._waiting.items()):
            if not waiter.done() and self._has_room(waiting):  # A done future was cancelled.
                del self._waiting[waiter]
                self._count_in(waiting, 1)
                waiter.set_result(None)

    def _has_room(self, owner: Owner) -> bool:
        room = self._count
        for depth in range(len(owner)):
            left = room - self._taken[owner[:depth]]
            own = self._taken[owner[: depth + 1]]
            if own >= left:
                return False
            room = (own + left + 1) // 2
        return True

    def _count_in(self, owner: Owner, change: int) -> None:
        for depth in range(len(owner) + 1):
            self._taken[owner[:depth]] += change
            if not self._taken[owner[:depth]]:
                del self._taken[owner[:depth]]


class ThreadFairSemaphore:
    """A `FairSemaphore` for threads."""

    def __init__(self, count: int) -> None:
        self._slots = FairSemaphore(count)
        self._changed = threading.Condition()

    @contextmanager
    def hold(self, owner: Owner, check: Callable[[], None]) -> Iterator[None]:
        """Hold a slot within the context. While waiting, call `check`, which may raise to abort."""
        with self._changed:
            while not self._slots.try_take(owner):
                self._changed.wait(WAIT_POLL_S)
                check()
        try:
            yield
        finally:
            with self._changed:
                self._slots.release(owner)
                self._changed.notify_all()
