"""Virtual time, as an ordered queue of future events."""

import heapq
from collections.abc import Callable
from typing import Any

BEGAN_NS = 1_700_000_000 * 10**9  # by wall clocks


class Agenda:
    """Events by time; ties in the order they were added."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self._events: list[tuple[float, int, Callable[..., Any], tuple[Any, ...]]] = []
        self._added = 0

    @property
    def wall_ns(self) -> int:
        """What a right wall clock shows."""
        return BEGAN_NS + int(self.now_s * 1e9)

    def after(self, delay_s: float, action: Callable[..., Any], *arguments: Any) -> None:
        """Do something later."""
        self._added += 1
        heapq.heappush(self._events, (self.now_s + delay_s, self._added, action, arguments))

    def run(self, until_s: float) -> None:
        """Let time pass."""
        while self._events and self._events[0][0] <= until_s:
            self.now_s, _, action, arguments = heapq.heappop(self._events)
            action(*arguments)
        self.now_s = until_s
