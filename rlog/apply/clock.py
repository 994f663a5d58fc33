"""Timestamps for log entries: close to wall time, monotonic, and unaffected by clock steps."""

import asyncio
from collections.abc import Callable

# A smaller difference from the wall clock is corrected gradually. A larger one is a clock step and
# is ignored, because following it would fire every timer at once or delay all of them.
SLEW_NS_MAX = 1_000_000_000
SLEW_PART = 20  # Slew by at most 1/20 of elapsed time, so a lease ends at most 5% early or late.


class LogClock:
    """A clock that starts each leadership at wall time and then slews toward it."""

    def __init__(self, clock_ns: Callable[[], int]) -> None:
        self._clock_ns = clock_ns
        self._last_ns = 0
        self._last_s = 0.0

    def begin(self, stamp_ns: int) -> None:
        """Start at wall time, or at the log's latest timestamp if that is later."""
        self._last_ns = max(stamp_ns, self._last_ns, self._clock_ns())
        self._last_s = asyncio.get_running_loop().time()

    def now_ns(self) -> int:
        """Return the current time, which never decreases."""
        wall_ns = self._clock_ns()
        now_s = asyncio.get_running_loop().time()
        passed_ns = int((now_s - self._last_s) * 1e9)
        ahead_ns = wall_ns - self._last_ns - passed_ns
        if abs(ahead_ns) <= SLEW_NS_MAX:
            most_ns = passed_ns // SLEW_PART
            passed_ns += max(-most_ns, min(ahead_ns, most_ns))
        self._last_ns += max(0, passed_ns)
        self._last_s = now_s
        return self._last_ns
