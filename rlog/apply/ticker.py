"""One timer that fires when the state's next deadline is due."""

import asyncio
from collections.abc import Callable

from rlog.apply.clock import LogClock
from rlog.apply.command_queue import LoopLimits


class Ticker:
    """A timer that fires at least every `tick_s_max`, so that deadlines are rechecked."""

    def __init__(self, clock: LogClock, limits: LoopLimits, fire: Callable[[], None]) -> None:
        self._clock = clock
        self._limits = limits
        self._fire = fire
        self._timer: asyncio.TimerHandle | None = None
        # Tracked here because uvloop's handle has no time if it is already due.
        self._fires_s = 0.0
        self._after_s = 0.0

    def arm(self, due_ns: int | None) -> None:
        """Fire once at or soon after `due_ns`. A timer that is set for earlier is kept."""
        if due_ns is None:
            self.cancel()
            return
        loop = asyncio.get_running_loop()
        delay_s = (due_ns - self._clock.now_ns()) / 1e9
        delay_s = min(max(delay_s, self._limits.tick_s_min), self._limits.tick_s_max)
        when_s = max(loop.time() + delay_s, self._after_s)
        if self._timer is not None:
            if self._fires_s <= when_s:
                return
            self._timer.cancel()
        self._timer, self._fires_s = loop.call_at(when_s, self._due), when_s

    def back_off(self) -> None:
        """Delay the next tick, because the last one failed and would probably fail again."""
        self._after_s = asyncio.get_running_loop().time() + self._limits.tick_s_max

    def cancel(self) -> None:
        """Cancel the timer until the next `arm`."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _due(self) -> None:
        self._timer = None
        self._fire()
