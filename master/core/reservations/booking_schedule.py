"""Computes the windows of recurring bookings from cron expressions."""

from croniter import croniter
from croniter.croniter import CroniterError

SECOND_NS = 1_000_000_000
FIELDS = 5  # Minute, hour, day of month, month and day of week, in UTC.


def check_cron(cron: str) -> str | None:
    """Return the error in a cron expression, or None if it is valid."""
    if len(cron.split()) != FIELDS:
        return f"cron has {len(cron.split())} fields; use {FIELDS}, such as 0 22 * * mon-fri"
    try:
        croniter(cron, 0).get_next(float)
    except (CroniterError, ValueError, KeyError) as error:
        return f"{error}"[:200]
    return None


def window_at(cron: str, duration_ns: int, now_ns: int) -> tuple[int, int]:
    """Return the start and end of the current window, or of the next one if none is open."""
    seconds = now_ns // SECOND_NS
    before_ns = round(croniter(cron, seconds + 1).get_prev(float)) * SECOND_NS
    if before_ns + duration_ns > now_ns:
        return before_ns, before_ns + duration_ns
    next_ns = round(croniter(cron, seconds).get_next(float)) * SECOND_NS
    return next_ns, next_ns + duration_ns
