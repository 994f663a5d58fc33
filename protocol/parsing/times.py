"""Parse points in time: ISO 8601, `now`, or an offset from now."""

import re
from datetime import UTC, datetime

from protocol.parsing.durations import SECOND_NS, parse_duration_ns
from protocol.parsing.numbers import show

EPOCH = datetime.fromtimestamp(0, UTC)
_UTC_NAME = re.compile(r" ?(?:Z|UTC|GMT)$")
# `fromisoformat` takes any character as the separator, so it reads 2026-01-31+02:00 as 02:00.
_FORM = re.compile(r"[0-9]{4}-?(?:[0-9]{2}-?[0-9]{2}|W[0-9]{2}-?[0-9]?)(?:[T _].{2,40})?")


def parse_time_ns(text: str, now_ns: int) -> int:
    """Parse `2026-01-31T12:00Z`, `now`, `+2h` or `-30m` into a Unix timestamp in nanoseconds.

    A time without a zone could be local or UTC. It is accepted only if both are the same moment.
    Raises: ValueError.
    """
    text = text.strip()
    if text.lower() == "now":
        return now_ns
    if text.startswith(("+", "-")):
        offset_ns = parse_duration_ns(text[1:])
        return now_ns + offset_ns if text[0] == "+" else now_ns - offset_ns
    try:
        moment = _read_iso(text.upper())
        local = moment if moment.tzinfo else moment.astimezone()
    except (ValueError, OverflowError):
        raise ValueError(
            f"{show(text)} is not a valid time; use a form such as 2026-01-31T12:00:00Z or +2h"
        ) from None
    if moment.tzinfo is None and local.utcoffset():
        raise ValueError(
            f"{show(text)} has no time zone; write {local.isoformat()} for local time or "
            f"{moment.isoformat()}Z for UTC"
        )
    since = local - EPOCH
    return (since.days * 86_400 + since.seconds) * SECOND_NS + since.microseconds * 1000


def _read_iso(text: str) -> datetime:
    bare = _UTC_NAME.sub("", text)
    if not _FORM.fullmatch(bare):
        raise ValueError(text)
    moment = datetime.fromisoformat(bare)
    if bare == text:
        return moment
    if moment.utcoffset():  # The text names two different zones.
        raise ValueError(text)
    return moment.replace(tzinfo=UTC)
