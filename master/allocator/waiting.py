"""The times since which the tasks of a resource request have been waiting."""

from collections import deque
from collections.abc import Iterator
from itertools import repeat

RUNS_MAX = 1000  # Per task size. Further tasks count as requested with the last run.


class WaitingTasks:
    """The request times of the tasks of one size, oldest first, as runs of equal times."""

    def __init__(self) -> None:
        self._runs: deque[tuple[int, int]] = deque()  # Request time and number of tasks.
        self.count = 0

    def __iter__(self) -> Iterator[int]:
        for since_ns, count in self._runs:
            yield from repeat(since_ns, count)

    def resized(self, count: int, now_ns: int) -> "WaitingTasks":
        """Return a copy with `count` tasks. New ones wait from `now_ns`; the oldest leave first."""
        copy = WaitingTasks()
        copy._runs, copy.count = self._runs.copy(), self.count
        if count <= self.count:
            copy.remove(self.count - count)
            return copy
        since_ns, before = copy._runs.pop() if len(copy._runs) >= RUNS_MAX else (now_ns, 0)
        copy._runs.append((since_ns, before + count - self.count))
        copy.count = count
        return copy

    def remove(self, count: int) -> None:
        """Remove the tasks that have waited longest."""
        while count and self._runs:
            since_ns, length = self._runs.popleft()
            taken = min(count, length)
            if taken < length:
                self._runs.appendleft((since_ns, length - taken))
            count -= taken
            self.count -= taken
