"""Forecast daily peaks from their weekly pattern and their trend, and back-test the forecast."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import numpy as np

from observability.capacity.series import (
    DAY_S,
    Floats,
    Series,
    format_span,
    format_time,
)
from observability.capacity.workloads import CAPACITY

TOTAL = "(total)"
WEEK = 7
DAYS_MIN = 2 * WEEK  # One week gives the pattern, and a second one the trend and the back-test.
DAYS_USED_MAX = 26 * WEEK
HORIZON_DAYS = 90
DAY_COVERAGE_MIN = 0.8  # A day with less coverage may lack its peak, and counts as unknown.
MISSING_SHARE_MAX = 0.05  # The total is unknown while gaps hide a larger part of it.
PATTERN_HALF_LIFE_DAYS = 14
DEVIATION_HALF_LIFE_DAYS = 2
DEVIATION_DECAY = 0.8  # The part of the latest deviation from the pattern that remains a day later.
SIGNIFICANCE = 2  # A trend of this many standard errors is halved, and a weaker one nearly ignored.
BACK_TESTS_MAX = 28
RANGE_QUANTILE = 0.9


@dataclass(frozen=True, slots=True)
class Day:
    """The expected peak of one UTC day, and its range."""

    date: str
    peak: float
    low: float
    high: float


@dataclass(frozen=True, slots=True)
class Forecast:
    """The forecast of one series. `days` is empty if the history does not justify one.

    The errors are those of the back-test: mean absolute errors of the next seven daily peaks, as
    fractions of the mean peak. The dates are the first days on which the expected peak, the top of
    its range and the bottom of its range exceed the capacity.
    """

    name: str
    resource: str
    reason: str
    days: tuple[Day, ...] = ()
    history: tuple[tuple[str, float], ...] = ()  # The date and the peak of each known day.
    trend_per_day: float | None = None
    error: float | None = None
    same_day_last_week_error: float | None = None
    capacity: float | None = None
    runs_out: str | None = None
    runs_out_earliest: str | None = None
    runs_out_latest: str | None = None
    warning: str = ""


def forecast(
    history: Sequence[Series], capacity: Mapping[str, float], horizon_days: int = HORIZON_DAYS
) -> list[Forecast]:
    """Forecast each series, and the total of a resource that has several.

    `capacity` overrides the last values of the series named `capacity`. It is compared with the
    total, or with the only series of its resource.
    """
    limits = {each.resource: float(each.values[-1]) for each in history if each.name == CAPACITY}
    limits |= capacity
    found = []
    for resource in sorted({each.resource for each in history if each.name != CAPACITY}):
        parts = [each for each in history if each.resource == resource and each.name != CAPACITY]
        if len(parts) > 1:
            end_s = max(each.end_s for each in parts)
            found += [_forecast_part(each, end_s, horizon_days) for each in parts]
        whole = _add_up(parts) if len(parts) > 1 else parts[0]
        found.append(_forecast_series(whole, limits.get(resource), horizon_days))
    return found


def _forecast_part(series: Series, end_s: float, horizon_days: int) -> Forecast:
    """Forecast one of several series, unless it ended more than a day before the others."""
    if not (reason := series.explain_early_end(end_s)):
        return _forecast_series(series, None, horizon_days)
    warning = f"{reason}; the total counts it as 0 since then"
    return Forecast(series.name, series.resource, reason, warning=warning)


def _add_up(parts: Sequence[Series]) -> Series:
    """Return the sum of the series, each of which counts as 0 before its start and after its end.

    A gap in a series is also a gap in the sum, unless the last value before it was negligible.
    """
    times_s = np.unique(np.concatenate([each.times_s for each in parts]))
    total, missing = np.zeros((2, len(times_s)))
    for each in parts:
        latest = np.searchsorted(each.times_s, times_s, side="right") - 1
        is_current = (latest >= 0) & (times_s < (each.times_s + each.durations_s)[latest])
        total += np.where(is_current, each.values[latest], 0)
        is_in_gap = ~is_current & (latest >= 0) & (times_s < each.times_s[-1])
        missing += np.where(is_in_gap, each.values[latest], 0)
    is_known = missing <= MISSING_SHARE_MAX * (total + missing)
    times_s, total = times_s[is_known], total[is_known]
    # Series with different sampling times would otherwise make the total's step uneven.
    step_s = max(min(each.step_s for each in parts), 1)
    starts = np.flatnonzero(np.diff(times_s // step_s, prepend=-np.inf))
    return Series(TOTAL, parts[0].resource, times_s[starts], np.maximum.reduceat(total, starts))


def _forecast_series(series: Series, capacity: float | None, horizon_days: int) -> Forecast:
    first_day, peaks = _daily_peaks(series)
    result = Forecast(
        series.name, series.resource, "", capacity=capacity, warning=series.describe_gaps()
    )
    known = np.flatnonzero(~np.isnan(peaks))
    if len(known) < DAYS_MIN:
        reason = (
            f"too little history: {format_span(series.covered_s)} with {len(known)} complete UTC "
            f"days, but a weekly pattern needs {DAYS_MIN}"
        )
        return replace(result, reason=reason)
    errors, naive_errors, actual = _back_test(peaks)
    if len(set(known % WEEK)) < WEEK or not len(errors):
        return replace(result, reason="the gaps in the history hide the weekly pattern")
    expected, trend, trend_error = _predict(peaks, horizon_days)
    # The back-test gives the range of the next days, and the uncertain trend widens it from there.
    widths = np.quantile(errors, RANGE_QUANTILE) + trend_error * np.arange(horizon_days)
    days = tuple(
        Day(_date(first_day + len(peaks) + ahead), peak, max(peak - width, 0), peak + width)
        for ahead, (peak, width) in enumerate(zip(expected.tolist(), widths.tolist(), strict=True))
    )
    scale = float(actual.mean()) or 1.0
    result = replace(
        result,
        days=days,
        history=tuple((_date(first_day + day), float(peaks[day])) for day in known.tolist()),
        trend_per_day=trend,
        error=float(errors.mean()) / scale,
        same_day_last_week_error=float(naive_errors.mean()) / scale,
    )
    return _compare_with_capacity(result)


def _daily_peaks(series: Series) -> tuple[int, Floats]:
    """Return the number of the first UTC day and each day's peak, which is NaN if unknown."""
    days = (series.times_s // DAY_S).astype(np.int64)
    is_used = days > days[-1] - DAYS_USED_MAX
    first_day = int(days[is_used][0])
    days = days[is_used] - first_day
    peaks = np.zeros(days[-1] + 1)
    np.maximum.at(peaks, days, series.values[is_used])
    is_known = np.bincount(days, series.durations_s[is_used]) >= DAY_COVERAGE_MIN * DAY_S
    peaks[~is_known] = np.nan
    # The forecast starts with the current day, if that is incomplete.
    return first_day, peaks if is_known[-1] else peaks[:-1]


def _predict(peaks: Floats, horizon_days: int) -> tuple[Floats, float, float]:
    """Return the next peaks, the trend per day and the standard error of the trend.

    The peak of a weekday that the history lacks is NaN.
    """
    trend, trend_error = _estimate_trend(peaks)
    days = np.flatnonzero(~np.isnan(peaks))
    ages, weekdays = days[-1] - days, days % WEEK
    levels = peaks[days] - trend * days
    weights = 0.5 ** (ages / PATTERN_HALF_LIFE_DAYS)
    sums, counts = (np.bincount(weekdays, each, WEEK) for each in (weights * levels, weights))
    pattern = np.divide(sums, counts, out=np.full(WEEK, np.nan), where=counts > 0)
    deviations = (levels - pattern[weekdays])[-WEEK:]
    deviation = np.average(deviations, weights=0.5 ** (ages[-WEEK:] / DEVIATION_HALF_LIFE_DAYS))
    future = np.arange(len(peaks), len(peaks) + horizon_days)
    remainder = deviation * DEVIATION_DECAY ** (future - days[-1] - 1)
    return np.maximum(trend * future + pattern[future % WEEK] + remainder, 0), trend, trend_error


def _estimate_trend(peaks: Floats) -> tuple[float, float]:
    """Return the median change from week to week, per day, and its standard error."""
    changes = (peaks[WEEK:] - peaks[:-WEEK]) / WEEK
    changes = changes[~np.isnan(changes)]
    if not len(changes):
        return 0.0, 0.0
    trend = float(np.median(changes))
    # Neighbouring days change together, so each week counts as one observation.
    error = float(np.std(changes)) / max(1, len(changes) / WEEK) ** 0.5
    return trend and trend**3 / (trend**2 + (SIGNIFICANCE * error) ** 2), error


def _back_test(peaks: Floats) -> tuple[Floats, Floats, Floats]:
    """Forecast the next week from each recent day, with only the days before it.

    Return the absolute errors, those of the same day a week earlier, and the actual peaks.
    """
    first = max(min(DAYS_MIN, len(peaks) - WEEK), len(peaks) - BACK_TESTS_MAX)
    rows = [np.empty((3, 0))]
    for start in range(first, len(peaks)):
        actual = peaks[start : start + WEEK]
        if not np.isnan(peaks[:start]).all():
            predicted = _predict(peaks[:start], len(actual))[0]
            naive = peaks[start - WEEK : start][: len(actual)]
            rows.append(np.array([abs(predicted - actual), abs(naive - actual), actual]))
    table = np.hstack(rows)
    errors, naive_errors, actual = table[:, ~np.isnan(table).any(axis=0)]
    return errors, naive_errors, actual


def _compare_with_capacity(result: Forecast) -> Forecast:
    capacity, days = result.capacity, result.days
    if capacity is None:
        return replace(result, reason="no capacity to compare with")
    expected, earliest, latest = (
        next((day.date for day in days if getattr(day, bound) > capacity), None)
        for bound in ("peak", "high", "low")
    )
    if expected:
        reason = f"runs out on {expected} (range: {earliest} to {latest or 'later'})"
    elif earliest:
        reason = f"probably lasts {len(days)} days, but could run out on {earliest}"
    else:
        reason = f"lasts at least {len(days)} days"
    return replace(
        result,
        reason=reason,
        runs_out=expected,
        runs_out_earliest=earliest,
        runs_out_latest=latest,
    )


def _date(day: int) -> str:
    return format_time(day * DAY_S)[:10]
