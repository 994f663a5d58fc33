"""Recommended sizes."""

import numpy as np
import pytest

from observability.capacity.sizing import VPA_FACTOR, recommend
from tests.bench.planning import traces
from tests.unit.observability.capacity.histories import GIB, daily, series


def sizes(history, **options):
    return {row.name: row.recommended for row in recommend(history, **options)}


def test_volatile_service_gets_more_headroom_than_a_steady_one_and_the_total_is_below_the_vpa():
    steady = daily("steady", "mem", [GIB] * 7)
    volatile = daily("volatile", "mem", np.array([0.6, 1, 0.5, 1, 0.7, 0.5, 1]) * GIB)
    found = sizes([steady, volatile])
    assert GIB < found["steady"] < VPA_FACTOR * GIB < found["volatile"]
    assert sum(found.values()) < 2 * VPA_FACTOR * GIB


def test_no_saving_takes_memory_below_the_recent_peak():
    history = [daily("web", "mem", [GIB] * 6 + [2 * GIB])]
    assert 2 * GIB < sizes(history, saving=0.9)["web"] < sizes(history)["web"]


def test_rare_cpu_spikes_are_not_paid_for():
    [row] = recommend([series("web", "cpus", ([1] * 99 + [20]) * 3)])
    assert 1 < row.recommended < 1.2
    assert (row.peak, row.overruns) == (20, 0.01)
    assert row.reason.startswith("covers 99% of samples")


def test_idle_service_gets_the_smallest_amount():
    assert sizes([series("web", "cpus", [0] * 48)]) == {"web": 0.001}


def test_short_stale_and_unsupported_series_get_a_reason_and_no_figure():
    history = [
        series("sparse", "cpus", [1] * 5 + [np.nan] * 90 + [1] * 5),
        series("ended", "cpus", [1] * 30),
        series("trainer", "gpus", [1] * 100),
    ]
    assert [(row.recommended, row.reason) for row in recommend(history)] == [
        (None, "no samples in the last 2.9 days of the history"),
        (None, "too little history: 10 hours, but 1 day is the minimum"),
        (None, "only cpus and mem can be sized"),
    ]


def test_gap_is_reported_and_the_request_is_the_latest():
    used = series("web", "cpus", [1] * 24 + [np.nan] * 48 + [1] * 24)
    [row] = recommend([used], [series("web", "cpus", [2, 4])])
    assert row.requested == 4
    assert row.warning == (
        "the history has a gap of 2 days without samples; it starts at 2026-01-06T00:00:00Z"
    )


@pytest.mark.skipif(not traces.JOBS.exists(), reason=f"{traces.JOBS} is missing")
@pytest.mark.parametrize("resource", ["cpus", "mem"])
def test_real_traces_have_less_slack_than_with_the_vpa_and_no_more_overruns(resource):
    ours, vpa = traces.compare_sizes(traces.read(traces.JOBS), resource, days=7)
    assert ours.slack < vpa.slack
    assert ours.overruns <= vpa.overruns
