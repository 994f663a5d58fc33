"""Parse durations in the spellings of Go (`1h30m`), systemd (`5 min`) and Mesos (`10secs`)."""

import re

from protocol.parsing.numbers import DECIMAL, is_number, scale, show

SECOND_NS = 1_000_000_000
# 100 years. The current time plus this duration fits a signed 64-bit count of nanoseconds.
DURATION_S_MAX = 36_500 * 86_400

_UNITS_NS = {
    name: unit_ns
    for names, unit_ns in (
        ("ns", 1),
        ("us \N{MICRO SIGN}s \N{GREEK SMALL LETTER MU}s", 1000),
        ("ms msec", 1_000_000),
        ("s sec secs second seconds", SECOND_NS),
        ("m min mins minute minutes", 60 * SECOND_NS),
        ("h hr hrs hour hours", 3600 * SECOND_NS),
        ("d day days", 86_400 * SECOND_NS),
        ("w week weeks", 7 * 86_400 * SECOND_NS),
    )
    for name in names.split()
}
_PART = re.compile(rf"({DECIMAL})\s*([^\W\d_]+)\s*")


def parse_duration_ns(text: str) -> int:
    """Parse a duration such as `90s`, `1.5h` or `1h30m` into nanoseconds. Raises: ValueError."""
    rest, total_ns, previous_ns = text.strip(), 0, None
    while rest or previous_ns is None:
        found = _PART.match(rest)
        # `M` means months in systemd and minutes elsewhere.
        unit_ns = _UNITS_NS.get(found[2].lower()) if found and found[2] != "M" else None
        if not found or not unit_ns or (previous_ns and unit_ns >= previous_ns):
            raise ValueError(
                f"{show(text)} is not a valid duration; use a form such as 90s, 30m, 2h or 3d"
            )
        total_ns += scale(found[1], unit_ns)[0]
        rest, previous_ns = rest[found.end() :], unit_ns
    _check_range(text, total_ns / SECOND_NS, 0, DURATION_S_MAX)
    return total_ns


def parse_seconds(text: str, minimum_s: float = 0, maximum_s: float = DURATION_S_MAX) -> float:
    """Parse a duration, or a number of seconds without a unit, into seconds. Raises: ValueError."""
    seconds = float(text) if is_number(text.strip()) else parse_duration_ns(text) / SECOND_NS
    _check_range(text, seconds, minimum_s, maximum_s)
    # Callers truncate to nanoseconds, and 0 often means "no limit".
    return max(seconds, 1e-9) if seconds else 0.0


def _check_range(text: str, seconds: float, minimum_s: float, maximum_s: float) -> None:
    if not minimum_s <= seconds <= maximum_s:
        raise ValueError(
            f"{show(text)} is out of range; use a duration from {_format(minimum_s)} to "
            f"{_format(maximum_s)}"
        )


def _format(seconds: float) -> str:
    for unit, unit_s in (("d", 86_400), ("h", 3600), ("m", 60)):
        if seconds and seconds % unit_s == 0:
            return f"{seconds // unit_s:.0f}{unit}"
    return f"{seconds:g}s"
