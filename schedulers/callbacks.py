"""Run a scheduler's callbacks one at a time and in order, whether or not they are coroutines."""

import asyncio
import inspect
from collections import deque
from collections.abc import Callable

Step = Callable[[], object]


class CallbackQueue:
    """Runs each step at once if no coroutine is running, and otherwise after the earlier steps.

    The masters bound the queue: they limit the open offers and the unacknowledged updates.
    """

    def __init__(self, fail: Callable[[BaseException], None]) -> None:
        """`fail` receives the exception of a step."""
        self._fail = fail
        self._steps: deque[Step] = deque()
        self._running: asyncio.Future[object] | None = None
        self._is_draining = False

    def add(self, *steps: Step) -> None:
        """Run the steps in order. A step that returns an awaitable delays all later steps."""
        self._steps.extend(steps)
        self._drain()

    async def close(self) -> None:
        """Drop the waiting steps and cancel the running one."""
        self._steps.clear()
        if (running := self._running) is not None:
            running.cancel()
            await asyncio.wait([running])

    def _drain(self) -> None:
        if self._is_draining:
            return
        self._is_draining = True
        try:
            while self._steps and self._running is None:
                result = self._steps.popleft()()
                if result is not None and inspect.isawaitable(result):
                    self._running = asyncio.ensure_future(result)
                    self._running.add_done_callback(self._finished)
        except Exception as error:
            self._steps.clear()
            self._fail(error)
        finally:
            self._is_draining = False

    def _finished(self, running: "asyncio.Future[object]") -> None:
        self._running = None
        error = asyncio.CancelledError() if running.cancelled() else running.exception()
        if error is None:
            self._drain()
        else:
            self._steps.clear()
            self._fail(error)
