"""A leader's timers: a deterministic heap with one deadline per kind and key."""

import heapq
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Generic, TypeAlias, TypeVar

K = TypeVar("K", bound=IntEnum)  # The kind of timer. At equal times, the lower kind fires first.
Subject: TypeAlias = tuple[K, tuple[str, ...]]
Entry: TypeAlias = tuple[int, K, tuple[str, ...]]

STALE_MAX = 64  # Stale heap entries allowed beyond twice the live timers, before a rebuild.


@dataclass(frozen=True, slots=True)
class AlarmsTaken:
    """Leader-local event: the first `count` heap entries were handled."""

    count: int
    now_ns: int


@dataclass(slots=True)
class Timers(Generic[K]):
    """A set of timers. Only a timer's latest setting counts; the heap may also hold stale entries.

    Postponing a timer does not touch the heap. When the old entry comes up, it is reinserted with
    the new time.
    """

    wanted: dict[Subject[K], int] = field(default_factory=dict)
    # Each timer's earliest heap entry.
    scheduled: dict[Subject[K], int] = field(default_factory=dict)
    heap: list[Entry[K]] = field(default_factory=list)

    def set(self, kind: K, key: tuple[str, ...], at_ns: int) -> None:
        """Set a timer, replacing any earlier setting."""
        subject = (kind, key)
        self.wanted[subject] = at_ns
        scheduled_ns = self.scheduled.get(subject)
        if scheduled_ns is None or at_ns < scheduled_ns:
            self._push(subject, at_ns)

    def cancel(self, kind: K, key: tuple[str, ...]) -> None:
        self.wanted.pop((kind, key), None)

    @property
    def next_ns(self) -> int | None:
        """The earliest time at which a timer may fire."""
        return self.heap[0][0] if self.heap else None

    def upcoming(self, now_ns: int, entries_max: int) -> list[Subject[K] | None]:
        """Return the expired heap entries in order: the timer if it is due, or None if it is stale.

        After handling the first N entries, the caller passes N to `take`.
        """
        found: list[Subject[K] | None] = []
        seen: dict[Subject[K], None] = {}
        for at_ns, kind, key in self._first_due(now_ns, entries_max):
            subject = (kind, key)
            is_live = self.scheduled.get(subject) == at_ns and subject not in seen
            if is_live:
                seen[subject] = None
            is_due = is_live and self.wanted.get(subject, now_ns + 1) <= now_ns
            found.append(subject if is_due else None)
        return found

    def take(self, count: int, now_ns: int) -> None:
        """Remove the first `count` entries, and reinsert the timers that were postponed."""
        moved: list[Subject[K]] = []
        for _ in range(count):
            at_ns, kind, key = heapq.heappop(self.heap)
            subject = (kind, key)
            if self.scheduled.get(subject) != at_ns:
                continue  # An earlier entry superseded this one.
            del self.scheduled[subject]
            if self.wanted.get(subject, 0) > now_ns:
                moved.append(subject)
            else:
                self.wanted.pop(subject, None)
        for subject in moved:
            self._push(subject, self.wanted[subject])

    def _first_due(self, now_ns: int, count_max: int) -> list[Entry[K]]:
        """Return up to `count_max` expired entries in order, without scanning the whole heap."""
        found: list[Entry[K]] = []
        fringe = [(self.heap[0], 0)] if self.heap else []  # Best-first search of the heap.
        while fringe and len(found) < count_max:
            entry, position = heapq.heappop(fringe)
            if entry[0] > now_ns:
                break
            found.append(entry)
            for below in (2 * position + 1, 2 * position + 2):
                if below < len(self.heap):
                    heapq.heappush(fringe, (self.heap[below], below))
        return found

    def _push(self, subject: Subject[K], at_ns: int) -> None:
        self.scheduled[subject] = at_ns
        heapq.heappush(self.heap, (at_ns, *subject))
        if len(self.heap) > 2 * len(self.wanted) + STALE_MAX:
            self.scheduled = dict(self.wanted)
            self.heap = [(when_ns, *key) for key, when_ns in self.wanted.items()]
            heapq.heapify(self.heap)
