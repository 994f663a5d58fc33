"""Calendars: ISO 8601 repeating intervals and crontab expressions. Times are Unix seconds."""

import math
import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Protocol
from zoneinfo import ZoneInfo

import isodate

from schedulers.sdk.crontab import CACHED_MAX, DAY_S, Crontab, parse_crontab

MONTH_S = 365.2425 / 12 * DAY_S  # on average
DURATION_S_MAX = 3653 * DAY_S  # ten years
YEARS = range(1970, 3000)
ZONE_ALIASES = {"PST": "America/Los_Angeles", "CST": "America/Chicago", "JST": "Asia/Tokyo"}
_DURATION = re.compile(r"P(?=.*\d)((?:\d[\d.,]*[YMWD])*)(?:T((?:\d[\d.,]*[HMS])+))?", re.ASCII)
_REPEATS = re.compile(r"R(\d{0,9})", re.ASCII)


class Calendar(Protocol):
    """An endless, increasing sequence of due times."""

    def after(self, time: float) -> float:
        """Return the first due time that is later than `time`."""

    def before(self, time: float) -> float:
        """Return the last due time that is earlier than `time`, or minus infinity."""


@dataclass(frozen=True, slots=True)
class Period:
    """A duration. Months and days follow the wall clock, and seconds are elapsed time."""

    months: int
    days: float
    seconds: float

    @property
    def average_s(self) -> float:
        """The average length in seconds."""
        return self.months * MONTH_S + self.days * DAY_S + self.seconds


@dataclass(frozen=True, slots=True)
class Interval:
    """The times `start + k * period`. Each is computed from the start, so months do not drift."""

    start: float
    zone: tzinfo
    wall_start: datetime  # As it was written, because a clock change may skip it on the first day.
    period: Period
    repeats: int | None  # None: no limit.

    def after(self, time: float) -> float:
        """Return the first due time that is later than `time`."""
        return self.at(self.count_until(time))

    def before(self, time: float) -> float:
        """Return the last due time that is earlier than `time`, or minus infinity."""
        count = self.count_until(math.nextafter(time, -math.inf))
        return self.at(count - 1) if count else -math.inf

    def at(self, index: int) -> float:
        """Return the due time with this index, or infinity if it is after the year 9999."""
        months, days = index * self.period.months, index * self.period.days
        base = self.start
        if months or days:
            try:
                wall = self.wall_start
                if months:
                    wall += isodate.Duration(months=months)  # It stops at the month's last day.
                wall += timedelta(days=days)
                base = wall.replace(tzinfo=self.zone).timestamp()
            except (OverflowError, ValueError):
                return math.inf
        return base + index * self.period.seconds

    def count_until(self, time: float) -> int:
        """Return the number of due times up to and including `time`."""
        count = max(0, int((time - self.start) / self.period.average_s))
        while count and self.at(count - 1) > time:
            count -= 1
        while self.at(count) <= time:
            count += 1
        return count


@lru_cache(CACHED_MAX)
def parse_schedule(text: str, zone_name: str, set_at: float) -> Interval | Crontab:
    """Parse `R[n]/start/period` or a crontab expression. An empty start means `set_at`.

    Raises: ValueError.
    """
    zone = parse_zone(zone_name) if zone_name else None
    text = text.strip()
    if text[:1] in ("R", "r") and "/" in text:
        return _parse_interval(text.upper(), zone, set_at)
    fields = text.lower().split()
    if len(fields) != 5 and not (len(fields) == 1 and text.startswith("@")):
        raise ValueError(
            "expected an ISO 8601 repeating interval such as R/2026-01-01T02:00:00Z/P1D, or a "
            "crontab expression with five fields such as 0 2 * * *"
        )
    return parse_crontab(text, zone or UTC, set_at)


def parse_zone(name: str) -> tzinfo:
    """Return the time zone with this IANA name. Raises: ValueError."""
    try:
        return ZoneInfo(ZONE_ALIASES.get(name, name))
    except (KeyError, ValueError, OSError):
        raise ValueError(f"{name!r} is not a time zone; use a name such as Europe/Berlin") from None


@lru_cache(CACHED_MAX)
def parse_period(text: str) -> Period:
    """Parse an ISO 8601 duration of at most ten years. Raises: ValueError."""
    try:
        parts = _DURATION.fullmatch(text.upper()) if len(text) <= 64 else None
        if parts is None:
            raise ValueError(text)
        date = isodate.parse_duration(f"P{parts[1] or '0D'}", as_timedelta_if_possible=False)
        elapsed = isodate.parse_duration(f"PT{parts[2] or '0S'}")
    except (ValueError, OverflowError):
        raise ValueError(f"{text!r} is not an ISO 8601 duration such as PT30M or P1D") from None
    months = date.years * 12 + date.months
    period = Period(int(months), date.tdelta / timedelta(days=1), elapsed.total_seconds())
    if months != period.months:
        raise ValueError(f"{text} has a fraction of a month; use days")
    if period.average_s > DURATION_S_MAX:
        raise ValueError(f"{text} is longer than ten years")
    return period


def seconds_of(duration: str) -> float:
    """Return the length of an ISO 8601 duration. Raises: ValueError."""
    return parse_period(duration).average_s


def format_time(time: float | None) -> str:
    """Format a time as ISO 8601 in UTC with milliseconds. None and 0 become ""."""
    if not time:
        return ""
    moment = datetime.fromtimestamp(time, UTC)
    return moment.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _parse_interval(text: str, zone: tzinfo | None, set_at: float) -> Interval:
    parts = text.split("/")
    match = _REPEATS.fullmatch(parts[0])
    if len(parts) != 3 or match is None:
        raise ValueError("expected R[COUNT]/[START]/PERIOD, such as R/2026-01-01T02:00:00Z/P1D")
    repeats = int(match[1]) if match[1] else None
    period = parse_period(parts[2] or ("P1D" if repeats in (0, 1) else ""))
    if period.average_s < 1:
        raise ValueError("the period must be at least one second")
    if not parts[1]:
        zone, now = zone or UTC, math.floor(set_at)
        wall = datetime.fromtimestamp(now, zone).replace(tzinfo=None)
        return Interval(now, zone, wall, period, repeats)
    try:
        start = datetime.fromisoformat(parts[1])
    except ValueError:
        raise ValueError(f"{parts[1]!r} is not a time such as 2026-01-01T02:00:00Z") from None
    if start.year not in YEARS:
        raise ValueError(f"the start must be in the years {YEARS[0]} to {YEARS[-1]}")
    zone = zone or start.tzinfo or UTC  # As in Chronos, a named zone replaces the offset.
    wall = start.replace(tzinfo=None)
    return Interval(wall.replace(tzinfo=zone).timestamp(), zone, wall, period, repeats)
