"""Places: who may fetch now, so that nobody keeps the others from it."""

import asyncio
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeAlias

TURN_S = 0.2  # between two looks of a thread whether it still waits

Owner: TypeAlias = tuple[str, ...]  # such as principal, framework, server: the widest first


class Places:
    """So many at once. Each may have as many as are left to the others beside it.

    So one principal has half of all at most, one framework half of that, one server half again,
    and there is always room for somebody who has none.
    """

    def __init__(self, count: int) -> None:
        self._count = count
        self._taken: Counter[Owner] = Counter()
        self._waiting: dict[asyncio.Future[None], Owner] = {}  # the first first

    async def take(self, owner: Owner) -> None:
        """Return once this owner has one more place, to be given back."""
        if self.take_now(owner):
            return
        turn = asyncio.get_running_loop().create_future()
        self._waiting[turn] = owner
        try:
            await turn
        except asyncio.CancelledError:
            if self._waiting.pop(turn, None) is None:  # it had been called
                self.give_back(owner)
            raise

    def take_now(self, owner: Owner) -> bool:
        """Take one more place if there is one for this owner."""
        has_room = self._has_room(owner)
        if has_room:
            self._count_in(owner, 1)
        return has_room

    def give_back(self, owner: Owner) -> None:
        """Let those who wait have the place, if they may."""
        self._count_in(owner, -1)
        for turn, waiting in tuple(self._waiting.items()):
            if not turn.done() and self._has_room(waiting):  # it may be giving up
                del self._waiting[turn]
                self._count_in(waiting, 1)
                turn.set_result(None)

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


class ThreadPlaces:
    """The same for threads, which look by themselves whether there is a place."""

    def __init__(self, count: int) -> None:
        self._places = Places(count)
        self._changed = threading.Condition()

    @contextmanager
    def hold(self, owner: Owner, check: Callable[[], None]) -> Iterator[None]:
        """Have a place for a while. Raises: what `check` raises, again and again, while we wait."""
        with self._changed:
            while not self._places.take_now(owner):
                self._changed.wait(TURN_S)
                check()
        try:
            yield
        finally:
            with self._changed:
                self._places.give_back(owner)
                self._changed.notify_all()
