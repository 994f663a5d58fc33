"""Parse and format the times and durations of the command line."""

import re
import time
from datetime import UTC, datetime

from protocol.parsing.durations import DURATION_S_MAX, parse_duration_ns
from protocol.parsing.durations import SECOND_NS as SECOND_NS  # noqa: PLC0414
from protocol.parsing.times import parse_time_ns
from quorate.cli.target import MisuseError

FRACTION = re.compile(r":\d\d[.,](\d+)")


def format_time(stamp_ns: int) -> str:
    """Format a Unix timestamp as ISO 8601 in UTC with microsecond precision."""
    seconds, rest_ns = divmod(stamp_ns, SECOND_NS)
    moment = datetime.fromtimestamp(seconds, UTC).replace(microsecond=rest_ns // 1000)
    return moment.isoformat(timespec="microseconds").replace("+00:00", "Z")


def parse_time(option: str, text: str, *, is_last: bool = False) -> int:
    """Parse a time at which to search the log into a Unix timestamp in nanoseconds.

    With `is_last`, a fractional time is rounded up to the last nanosecond that it covers, so that
    an event's printed time includes that event.

    Raises: MisuseError.
    """
    stamp_ns = _parse_time(option, text, time.time_ns())
    fraction = FRACTION.search(text)
    if is_last and fraction is not None:
        stamp_ns += 10 ** max(3, 9 - len(fraction[1])) - 1
    return stamp_ns


def parse_start(option: str, text: str, now_ns: int) -> int:
    """Parse the start or end of a schedule, such as `2026-01-31T12:00Z` or `+2h`.

    Raises: MisuseError.
    """
    stamp_ns = _parse_time(option, text, now_ns)
    if text.lstrip().startswith("-") or not 0 < stamp_ns <= now_ns + DURATION_S_MAX * SECOND_NS:
        raise MisuseError(
            f"{option}: {text!r} is out of range; use an offset such as +2h, or a time after 1970 "
            "and at most 100 years ahead"
        )
    return stamp_ns


def parse_duration(option: str, text: str) -> int:
    """Parse a duration such as `90s`, `1.5h` or `3d` into nanoseconds. Raises: MisuseError."""
    try:
        return parse_duration_ns(text)
    except ValueError as error:
        raise MisuseError(f"{option}: {error}") from None


def _parse_time(option: str, text: str, now_ns: int) -> int:
    try:
        return parse_time_ns(text, now_ns)
    except ValueError as error:
        raise MisuseError(f"{option}: {error}") from None
