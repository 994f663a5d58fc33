"""Chooses a period without gaps from the periods that the masters have recorded."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import pairwise

from master.core.settings import DAY_NS, SECOND_NS
from master.history.records import Period
from quorate.planning.errors import PlanningError

DEFAULT_NS = 7 * DAY_NS


@dataclass(frozen=True, slots=True)
class Segment:
    """A part of a period, and the index of a master that has recorded all of it."""

    period: Period
    source: int


def choose_period(
    covered: Sequence[Sequence[Period]], since_ns: int, until_ns: int
) -> tuple[Period, list[str]]:
    """Return the period to replay, with notes on how it differs from the requested one.

    `covered` has each master's periods. An `until_ns` of 0 is the end of the history. A `since_ns`
    of 0 is seven days before that, or the end of the last gap if that is later.

    Raises: PlanningError if the period is not recorded, or if a given `since_ns` precedes a gap.
    """
    known = _merge([period for periods in covered for period in periods])
    if not known:
        raise PlanningError("the task history is empty; run some tasks and try again")
    whole = Period(known[0].since_ns, known[-1].until_ns)
    until_ns = min(until_ns or whole.until_ns, whole.until_ns)
    first_ns = max(since_ns or until_ns - DEFAULT_NS, whole.since_ns)
    if first_ns >= until_ns:
        raise PlanningError(
            f"the task history does not cover this period; it reaches {format_period(whole)}"
        )
    notes = []
    if 0 < since_ns < whole.since_ns:
        notes.append(f"The task history only begins at {format_moment(whole.since_ns)}.")
    gaps = [Period(before.until_ns, after.since_ns) for before, after in pairwise(known)]
    gaps = [each for each in gaps if each.until_ns > first_ns and each.since_ns < until_ns]
    if gaps:
        text = f"has a gap {format_period(gaps[-1])}"
        if since_ns or gaps[-1].until_ns >= until_ns:
            raise PlanningError(
                f"the task history {text}, which no reachable master has recorded; choose a "
                "period before or after it with --since and --until"
            )
        notes.append(f"The task history {text}, so the replay begins after it.")
        first_ns = gaps[-1].until_ns
    return Period(first_ns, until_ns), notes


def split_period(period: Period, covered: Sequence[Sequence[Period]]) -> list[Segment]:
    """Divide a period from `choose_period` among as few masters as possible."""
    segments, since_ns = [], period.since_ns
    while since_ns < period.until_ns:
        until_ns, source = max(
            (each.until_ns, source)
            for source, periods in enumerate(covered)
            for each in periods
            if each.since_ns <= since_ns
        )
        segments.append(Segment(Period(since_ns, min(until_ns, period.until_ns)), source))
        since_ns = until_ns
    return segments


def format_period(period: Period) -> str:
    """Return text such as `from TIME to TIME`. The end is rounded up to a whole second."""
    return (
        f"from {format_moment(period.since_ns)} to {format_moment(period.until_ns + SECOND_NS - 1)}"
    )


def format_moment(stamp_ns: int) -> str:
    return datetime.fromtimestamp(stamp_ns // SECOND_NS, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _merge(periods: Sequence[Period]) -> list[Period]:
    merged: list[Period] = []
    for each in sorted(periods):
        if merged and each.since_ns <= merged[-1].until_ns:
            merged[-1] = Period(merged[-1].since_ns, max(merged[-1].until_ns, each.until_ns))
        else:
            merged.append(each)
    return merged
