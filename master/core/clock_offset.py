"""Tracks how far the log's time is from the leader's wall clock.

The log's time never decreases and ignores clock steps, so it stays ahead once a leader has run with
a fast clock. Timeouts are durations and use the log's time. Maintenance windows and bookings name
calendar times, so they are compared with `wall_time_of` the log's time.
"""

from dataclasses import dataclass

from master.core.settings import SECOND_NS
from master.core.state import State
from master.core.timers import TimerKind

TOLERANCE_NS = SECOND_NS  # The log's clock corrects a smaller difference by itself.
READ_INTERVAL_NS = 5 * SECOND_NS  # Bounds how late a window starts after a forward clock step.


@dataclass(frozen=True, slots=True)
class ClockRead:
    """Soft event: the leader's wall clock showed `wall_ns` at the log's time `now_ns`."""

    now_ns: int
    wall_ns: int


def apply_clock_read(state: State, event: ClockRead) -> None:
    """Update the offset. If it has changed, evaluate all windows and bookings again."""
    soft, offset_ns = state.soft, event.now_ns - event.wall_ns
    soft.clock_read_ns = event.now_ns
    if abs(offset_ns) <= TOLERANCE_NS:
        offset_ns = 0
    if abs(offset_ns - soft.clock_offset_ns) <= TOLERANCE_NS:
        return
    soft.clock_offset_ns = offset_ns
    for name in state.windows:
        soft.alarms.set(TimerKind.WINDOW, (name,), event.now_ns)
    for name in state.bookings:
        soft.alarms.set(TimerKind.BOOKING_PHASE, (name,), event.now_ns)


def next_read_ns(state: State) -> int | None:
    """Return when an idle leader must read its wall clock again, or None if nothing needs it."""
    if not (state.windows or state.bookings):
        return None
    return state.soft.clock_read_ns + READ_INTERVAL_NS
