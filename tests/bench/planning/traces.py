"""Score sizes and forecasts on public traces, which are not part of the repository.

A trace file is xz, with one series per line: `name,resource,requested,value,value,...`, at
five-minute intervals. `QUORATE_TRACES` names the directory of the files.
"""

import lzma
import os
from pathlib import Path
from typing import NamedTuple

import numpy as np

from observability.capacity.forecast import forecast
from observability.capacity.series import Series
from observability.capacity.sizing import recommend
from protocol.parsing.resource_lists import canonical_name
from tests.bench.measure import ROOT

DIRECTORY = Path(os.environ.get("QUORATE_TRACES", ROOT.parent / "shared/data"))
JOBS, TOTALS = DIRECTORY / "google2011_jobs.csv.xz", DIRECTORY / "cluster_totals.csv.xz"
STEP_S, PER_DAY = 300, 288


class Trace(NamedTuple):
    name: str
    resource: str
    values: np.ndarray  # NaN is unknown.

    def first(self, days):
        values = self.values[: days * PER_DAY]
        known = np.flatnonzero(~np.isnan(values))
        return Series(self.name, self.resource, known * float(STEP_S), values[known])


class Score(NamedTuple):
    slack: float  # Unused amounts as a fraction of all requested amounts.
    mean_slack: float  # The mean of each job's own slack.
    overruns: float  # The fraction of samples above the size.


def read(path):
    with lzma.open(path, "rt") as file:
        rows = [line.rstrip("\n").split(",") for line in file]
    return [
        Trace(name, canonical_name(resource), np.array([each or "nan" for each in values], float))
        for name, resource, _, *values in rows
    ]


def size_as_vpa(past):
    """Return the 90th percentile of CPU samples or of daily memory peaks, with a half-life of one
    day, rounded up to the end of its histogram bucket, plus 15 %."""
    times_s, values = past.times_s, past.values
    if past.resource == "mem":
        starts = np.flatnonzero(np.diff(times_s // 86_400, prepend=-1))
        times_s, values = times_s[starts], np.maximum.reduceat(values, starts)
    percentile = np.quantile(values, 0.9, weights=2 ** (times_s / 86_400), method="inverted_cdf")
    bucket_ends = np.cumsum(1.05 ** np.arange(1000))
    return 1.15 * bucket_ends[np.searchsorted(bucket_ends, percentile, side="right")]


def compare_sizes(traces, resource, days):
    """Fit on `days` days. Return our score and the VPA's on the next three."""
    traces = sorted((each for each in traces if each.resource == resource), key=lambda t: t.name)
    pasts = [each.first(days) for each in traces]
    used = np.array([each.values[days * PER_DAY : (days + 3) * PER_DAY] for each in traces])

    def score(sizes):
        given = np.where(np.isnan(used), np.nan, np.array(sizes)[:, None])
        unused = np.maximum(given - used, 0)
        return Score(
            np.nansum(unused) / np.nansum(given),
            np.nanmean(unused / given),
            np.sum(used > given) / np.sum(~np.isnan(used)),
        )

    ours = [row.recommended for row in recommend(pasts)]
    return score(ours), score([size_as_vpa(each) for each in pasts])


def compare_forecasts(trace):
    """Forecast seven daily peaks from each midnight after day 14.

    Return our mean relative error and that of the same day of the previous week.
    """
    days = len(trace.values) // PER_DAY
    peaks = np.nanmax(trace.values[: days * PER_DAY].reshape(days, PER_DAY), axis=1)
    errors = []
    for day in range(14, days - 6):
        [found] = forecast([trace.first(day)], {}, 7)
        guesses = np.array([[each.peak for each in found.days], peaks[day - 7 : day]])
        errors.append(np.mean(abs(guesses / peaks[day : day + 7] - 1), axis=1))
    return tuple(np.mean(errors, axis=0))
