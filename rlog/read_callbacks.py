"""Run the callbacks of completed read barriers a few at a time, so heartbeats are not delayed."""

import asyncio
from collections import deque
from collections.abc import Iterable

import structlog

from rlog.raft.read_index import ReadCallback

CALLBACKS_PER_ITERATION = 8  # Per event-loop iteration. The most expensive reads take 3 ms each.

log = structlog.get_logger()


class ReadCallbackQueue:
    """The queue of read callbacks that are due."""

    def __init__(self) -> None:
        self._due: deque[tuple[ReadCallback, bool]] = deque()
        self._is_scheduled = False

    def run(self, more: Iterable[tuple[ReadCallback, bool]] = ()) -> None:
        """Queue more callbacks, run the first few, and schedule the rest for later iterations."""
        self._due += more
        for _ in range(min(CALLBACKS_PER_ITERATION, len(self._due))):
            callback, is_confirmed = self._due.popleft()
            try:
                callback(is_confirmed)
            except Exception:
                log.exception("a read callback failed")
        if self._due and not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._continue)

    def _continue(self) -> None:
        self._is_scheduled = False
        self.run()
