"""Forecasts of daily peaks."""

import numpy as np
import pytest

from observability.capacity.forecast import forecast
from tests.bench.planning import traces
from tests.unit.observability.capacity.histories import daily, series

WEEK = np.array([100, 110, 110, 110, 100, 50, 50])


def growing(days):
    return np.resize(WEEK, days) + np.arange(days, dtype=float)


def test_pattern_and_trend_continue_to_the_day_on_which_the_capacity_runs_out():
    [found] = forecast([daily("all", "cpus", growing(21))], {"cpus": 150})
    assert [day.peak for day in found.days] == pytest.approx(growing(111)[21:])
    assert found.days[0].date == "2026-01-26"
    assert found.trend_per_day == pytest.approx(1)
    assert found.runs_out == "2026-02-17"  # Tuesday, day 43, is the first above 150.
    assert found.error < 0.001 < 0.05 < found.same_day_last_week_error


def test_range_holds_most_later_peaks_and_widens():
    inside = []
    for seed in range(20):
        peaks = growing(70) + np.random.default_rng(seed).normal(0, 4, 70)
        [found] = forecast([daily("all", "cpus", peaks[:42])], {}, 28)
        inside += [d.low <= peak <= d.high for d, peak in zip(found.days, peaks[42:], strict=True)]
        assert found.days[-1].high - found.days[-1].low > found.days[0].high - found.days[0].low
    assert 0.8 < np.mean(inside) < 1


def test_capacity_of_the_history_is_compared_with_the_total():
    history = [daily(name, "cpus", [40] * 14) for name in "ab"] + [series("capacity", "cpus", [70])]
    *parts, total = forecast(history, {})
    assert [each.capacity for each in parts] == [None, None]
    assert (total.name, total.days[0].peak, total.runs_out) == ("(total)", 80, "2026-01-19")
    assert forecast(history, {"cpus": 90})[-1].reason == "lasts at least 90 days"


def test_missing_and_incomplete_days_are_unknown_and_not_low():
    values = daily("all", "cpus", growing(29)).values[:-14]
    values[24 * 9 + 6 : 24 * 12] = np.nan
    [found] = forecast([series("all", "cpus", values)], {})
    assert len(found.history) == 25
    assert [day.peak for day in found.days[:7]] == pytest.approx(growing(35)[28:])
    assert "a gap of 2.8 days" in found.warning


def test_gap_in_one_series_is_a_gap_in_the_total():
    peaks = growing(42)
    peaks[30:36] = np.nan
    total = forecast([daily("web", "cpus", peaks), daily("db", "cpus", [4] * 42)], {})[-1]
    assert [day.peak for day in total.days[:7]] == pytest.approx(growing(49)[42:] + 4)
    assert "a gap of 6 days" in total.warning


def test_total_stays_known_with_a_negligible_gap_and_with_series_that_start_or_end():
    history = [
        daily("web", "cpus", [100] * 21),
        daily("job", "cpus", [1, np.nan, 1] * 7),
        daily("old", "cpus", [50] * 10),
        daily("new", "cpus", [np.nan] * 12 + [50] * 9),
    ]
    total = forecast(history, {})[-1]
    assert (len(total.history), total.warning) == (21, "")


@pytest.mark.parametrize(
    ("peaks", "reason"),
    [
        (growing(13), "too little history: 13 days with 13 complete UTC days"),
        ([1, 1, 1, 1, 1, np.nan, np.nan] * 4, "the gaps in the history hide the weekly pattern"),
    ],
)
def test_unusable_history_gives_no_figure(peaks, reason):
    [found] = forecast([daily("all", "cpus", peaks)], {"cpus": 10})
    assert found.reason.startswith(reason)
    assert (found.days, found.error, found.runs_out) == ((), None, None)


@pytest.mark.skipif(not traces.TOTALS.exists(), reason=f"{traces.TOTALS} is missing")
def test_real_totals_are_forecast_better_than_by_the_same_day_last_week():
    for trace in traces.read(traces.TOTALS):
        ours, naive = traces.compare_forecasts(trace)
        assert ours <= naive, trace.name


def test_series_that_ended_before_the_others_gets_a_warning_and_no_figure():
    ended, current, _ = forecast([daily("a", "cpus", [5] * 20), daily("b", "cpus", [5] * 40)], {})
    assert (ended.days, ended.reason) == ((), "no samples in the last 20 days of the history")
    assert "the total counts it as 0" in ended.warning
    assert len(current.days) == 90
