"""Crontab expressions. Times are Unix seconds."""

import math
import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache

from croniter import croniter

CACHED_MAX = 4096  # many jobs share a schedule, and croniter takes 0.2 ms for each answer
DAY_S = 86_400


@dataclass(frozen=True, slots=True)
class Crontab:
    """A crontab expression in a time zone."""

    expression: str
    zone: tzinfo

    def after(self, time: float) -> float:
        """Return the first due time that is later than `time`."""
        return _nearest(self, math.floor(time / 60) * 60, 1)

    def before(self, time: float) -> float:
        """Return the last due time that is earlier than `time`."""
        return _nearest(self, math.ceil(time / 60) * 60, -1)


@lru_cache(CACHED_MAX)
def _nearest(crontab: Crontab, time: float, direction: int) -> float:
    """Return the nearest due time after `time`, or before it if `direction` is -1.

    croniter gets only wall-clock times, because it runs a daily job twice in a repeated hour.
    """
    zone, fields = crontab.zone, crontab.expression.lower().split()
    # As in Vixie cron, a job with a fixed time of day runs once on the day of a clock change.
    is_fixed = fields != ["@hourly"] and not any(each.startswith("*") for each in fields[:2])
    nearby = (datetime.fromtimestamp(time + each, zone) for each in (-DAY_S, 0, DAY_S))
    offsets = [each.utcoffset() or timedelta() for each in nearby]
    offset = min(offsets) if direction > 0 else max(offsets)
    walls = croniter(crontab.expression, datetime.fromtimestamp(time, UTC) + offset)
    best = math.inf  # Times are multiplied by `direction`, so that the nearest is the smallest.
    while True:
        wall = walls.get_next(datetime) if direction > 0 else walls.get_prev(datetime)
        # The two differ in a repeated hour, and are in reverse order in a skipped one.
        first, second = (wall.replace(tzinfo=zone, fold=fold).timestamp() for fold in (0, 1))
        times = (first,) if is_fixed else (first, second) if first <= second else ()
        best = min([best, *(direction * each for each in times if direction * (each - time) > 0)])
        if best <= min(direction * first, direction * second):
            return float(direction * best)


def parse_crontab(text: str, zone: tzinfo, set_at: float) -> Crontab:
    """Parse an expression that is due at some time after `set_at`. Raises: ValueError."""
    fields = text.lower().split()
    if len(fields) != 5 and not (len(fields) == 1 and text.startswith("@")):
        raise ValueError("expected a crontab expression with five fields such as 0 2 * * *")
    if any(re.search(r"(^|,)[rh]", each) for each in fields):
        raise ValueError("random and hashed crontab fields are not supported")
    crontab = Crontab(text, zone)
    try:
        crontab.after(set_at)
    except (ValueError, KeyError) as error:
        raise ValueError(f"the crontab expression is not valid or is never due: {error}") from None
    return crontab
