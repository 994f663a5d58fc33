"""Parse and format the times and durations of the command line."""

import re
from datetime import UTC, datetime, tzinfo

from quorate.cli.target import MisuseError

SECOND_NS = 1_000_000_000
EPOCH = datetime.fromtimestamp(0, UTC)
FRACTION = re.compile(r"[.,](\d+)")
DURATION = re.compile(r"(\d+(?:\.\d+)?)([smhd])")
UNITS_S = {"s": 1, "m": 60, "h": 3600, "d": 86_400}


def format_time(stamp_ns: int) -> str:
    """Format a Unix timestamp as ISO 8601 in UTC with microsecond precision."""
    seconds, rest_ns = divmod(stamp_ns, SECOND_NS)
    moment = datetime.fromtimestamp(seconds, UTC).replace(microsecond=rest_ns // 1000)
    return moment.isoformat(timespec="microseconds").replace("+00:00", "Z")


def parse_time(option: str, text: str, *, zone: tzinfo | None = None, is_last: bool = False) -> int:
    """Parse an ISO 8601 time into a Unix timestamp in nanoseconds.

    A time without a UTC offset is in `zone`, which defaults to the local time zone. With `is_last`,
    a fractional time is rounded up to the last nanosecond that it covers, so that an event's
    printed time includes that event.

    Raises: MisuseError.
    """
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise MisuseError(
            f"{option}: {text!r} is not a valid time; use a form such as 2026-01-31T12:00:00Z"
        ) from None
    if moment.tzinfo is None and zone is not None:
        moment = moment.replace(tzinfo=zone)
    since = moment.astimezone(UTC) - EPOCH
    stamp_ns = (since.days * 86_400 + since.seconds) * SECOND_NS + since.microseconds * 1000
    fraction = FRACTION.search(text)
    if is_last and fraction is not None:
        stamp_ns += max(1000, 10 ** (9 - len(fraction[1]))) - 1
    return stamp_ns


def parse_start(option: str, text: str, now_ns: int) -> int:
    """Parse an ISO 8601 time, or an offset from now such as `+2h`. Raises: MisuseError."""
    if text.startswith("+"):
        return now_ns + parse_duration(option, text[1:])
    return parse_time(option, text)


def parse_duration(option: str, text: str) -> int:
    """Parse a duration such as `90s`, `1.5h` or `3d` into nanoseconds. Raises: MisuseError."""
    found = DURATION.fullmatch(text)
    if found is None:
        raise MisuseError(
            f"{option}: {text!r} is not a valid duration; use a form such as 90s, 30m, 2h or 3d"
        )
    return round(float(found[1]) * UNITS_S[found[2]] * SECOND_NS)
