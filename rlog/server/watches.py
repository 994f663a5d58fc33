"""Long polling for key changes and journal records: hold a read until there is new data."""

import asyncio
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Protocol, TypeAlias

from rlog.kv.messages import Changes, ReadChanges, ReadRecords, Records
from rlog.kv.reads import SpaceRead

WAIT_NS_MAX = 30_000_000_000
WAITING_MAX = 10_000  # Every watch is rechecked whenever its space changes.
PRINCIPAL_WAITING_MAX = 2_000
CHARS_MAX = 1024  # Bounds the memory of a watch. No valid space and name are longer.

WatchRequest: TypeAlias = ReadChanges | ReadRecords


class Caller(Protocol):
    """The part of a client's connection that this module uses."""

    @property
    def principal(self) -> str: ...
    @property
    def is_open(self) -> bool: ...


@dataclass(frozen=True, slots=True)
class _Watch:
    request: WatchRequest
    timer: asyncio.TimerHandle
    until_s: float  # Tracked here because uvloop's handle has no time if it is already due.


Key: TypeAlias = tuple[Caller, int]
Retry: TypeAlias = Callable[[Caller, WatchRequest], None]


class WatchRegistry:
    """Track the reads that wait for changes, and rerun them through the `retry` callback.

    An expired watch is rerun with a `wait_ns` of 0, so that it gets a response even if it is empty.
    """

    def __init__(self, retry: Retry) -> None:
        self._retry = retry
        self._by_space: dict[str, dict[Key, _Watch]] = {}
        self._counts: Counter[str] = Counter()
        self._dirty: dict[str, None] = {}

    def __len__(self) -> int:
        return self._counts.total()

    def put(self, caller: Caller, request: SpaceRead, answer: object) -> bool:
        """Hold the read if its response is empty and it may wait. Return whether it is held."""
        watch_request = _request_to_repeat(request, answer)
        if watch_request is None or not caller.is_open or _count_chars(watch_request) > CHARS_MAX:
            return False
        key = (caller, watch_request.call)
        self._remove(watch_request.space, key)
        if len(self) >= WAITING_MAX or self._counts[caller.principal] >= PRINCIPAL_WAITING_MAX:
            return False
        loop = asyncio.get_running_loop()
        wait_s = min(watch_request.wait_ns, WAIT_NS_MAX) / 1e9
        timer = loop.call_later(wait_s, self._on_timeout, watch_request.space, key)
        self._by_space.setdefault(watch_request.space, {})[key] = _Watch(
            watch_request, timer, loop.time() + wait_s
        )
        self._counts[caller.principal] += 1
        return True

    def touch(self, space: str) -> None:
        """Schedule a recheck of a changed space's watches, once per event-loop iteration."""
        if space in self._by_space and space not in self._dirty:
            if not self._dirty:
                asyncio.get_running_loop().call_soon(self._recheck)
            self._dirty[space] = None

    def touch_all(self) -> None:
        """Recheck every watch, after the leadership is lost."""
        for space in self._by_space:
            self.touch(space)

    def forget(self, caller: Caller) -> None:
        """Drop the watches of a closed connection."""
        for space, watch in tuple(self._by_space.items()):
            for key in tuple(watch):
                if key[0] is caller:
                    self._remove(space, key)

    def _recheck(self) -> None:
        dirty, self._dirty = self._dirty, {}
        for space in dirty:
            for key in tuple(self._by_space.get(space, ())):
                self._rerun(space, key)

    def _rerun(self, space: str, key: Key) -> None:
        """Rerun a watch with its remaining time, so that unrelated changes do not extend it."""
        watch = self._by_space[space][key]
        left_s = watch.until_s - asyncio.get_running_loop().time()
        self._remove(space, key)
        self._retry(key[0], replace(watch.request, wait_ns=max(0, int(left_s * 1e9))))

    def _on_timeout(self, space: str, key: Key) -> None:
        watch = self._by_space[space][key]
        self._remove(space, key)
        self._retry(key[0], replace(watch.request, wait_ns=0))

    def _remove(self, space: str, key: Key) -> None:
        watch = self._by_space.get(space, {}).pop(key, None)
        if watch is None:
            return
        watch.timer.cancel()
        self._counts[key[0].principal] -= 1
        if not self._by_space[space]:
            del self._by_space[space]


def _count_chars(watch_request: WatchRequest) -> int:
    return len(watch_request.space) + len(
        watch_request.prefix if isinstance(watch_request, ReadChanges) else watch_request.name
    )


def _request_to_repeat(request: SpaceRead, answer: object) -> WatchRequest | None:
    """Return the read to repeat later, or None if there is new data or the read does not wait."""
    match request, answer:
        case ReadChanges(), Changes() if request.wait_ns > 0 and not answer.revisions:
            return replace(request, after=answer.revision)
        case ReadRecords(), Records() if request.wait_ns > 0 and answer.position >= answer.next:
            return replace(request, position=answer.position)
        case _:
            return None
