"""Deliver events to the subscribers of the event stream, after the changes are durable."""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import msgspec

from protocol.messages.operator import Permission
from schedulers.sdk import Term
from schedulers.services.errors import Conflict
from schedulers.services.records import timestamp

SUBSCRIBERS_MAX = 256
BACKLOG_BYTES_MAX = 16 << 20  # of one subscriber; a slower one is disconnected

Filter = Callable[[Iterable[Permission]], bool]  # whether a subscriber has these permissions


class Subscriber:
    """The undelivered events of one connection, in the format of server-sent events."""

    def __init__(self, types: Collection[str], has: Filter = lambda _: True) -> None:
        self.has = has
        self.types = types  # Empty: all types.
        self.is_overrun = False
        self._frames: deque[bytes] = deque()
        self._bytes = 0
        self._has_frames = asyncio.Event()

    def push(self, frame: bytes) -> None:
        """Queue an event, unless the backlog is full."""
        self.is_overrun = self.is_overrun or self._bytes > BACKLOG_BYTES_MAX
        if not self.is_overrun:
            self._frames.append(frame)
            self._bytes += len(frame)
            self._has_frames.set()

    async def take(self) -> bytes:
        """Wait for events, and return all queued ones."""
        await self._has_frames.wait()
        self._has_frames.clear()
        content = b"".join(self._frames)
        self._frames.clear()
        self._bytes = 0
        return content


class EventBus:
    """Events are not stored. They keep their order within one term as leader."""

    def __init__(self, term: Term) -> None:
        self._term = term
        self._subscribers: list[Subscriber] = []

    @property
    def has_subscribers(self) -> bool:
        """Whether events are worth building."""
        return bool(self._subscribers)

    def check_room(self) -> None:
        """Refuse a further subscriber if there are too many. Raises: Conflict."""
        if len(self._subscribers) >= SUBSCRIBERS_MAX:
            raise Conflict(
                f"the event stream has {SUBSCRIBERS_MAX} subscribers, which is the limit"
            )

    @contextmanager
    def subscribe(
        self, types: Collection[str], address: str, has: Filter = lambda _: True
    ) -> Iterator[Subscriber]:
        """Receive the events of these types, or of all types, until the block ends."""
        subscriber = Subscriber(types, has)
        self._subscribers.append(subscriber)
        self.publish("event_stream_attached", {"remoteAddress": address})
        try:
            yield subscriber
        finally:
            self._subscribers.remove(subscriber)
            self.publish("event_stream_detached", {"remoteAddress": address})

    def publish(
        self,
        kind: str,
        fields: dict[str, Any],
        roles: Collection[str] | None = None,
        action: str = "view",
    ) -> None:
        """Send an event once all changes made so far are durable.

        A receiver needs the action in all `roles`, which default to those of the scheduler.
        """
        needs = [
            Permission(action, each)
            for each in (self._term.framework.roles if roles is None else roles)
        ]
        receivers = [
            each
            for each in self._subscribers
            if (not each.types or kind in each.types) and each.has(needs)
        ]
        if receivers:
            event = {"eventType": kind, "timestamp": timestamp(self._term.now()), **fields}
            frame = b"event: %b\ndata: %b\n\n" % (kind.encode(), msgspec.json.encode(event))
            for each in receivers:
                self._term.store.after_commit(partial(each.push, frame))
