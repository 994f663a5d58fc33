"""Recommend the CPU and memory that each service should request.

The Kubernetes Vertical Pod Autoscaler (VPA) adds the same 15 % to every service. This rule requests
slightly less than the VPA in total, and gives the headroom to the services in which it prevents the
most overruns. A service's future usage is modelled as its past usage times a random drift, whose
scale is estimated from the service's own changes from day to day.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np

from observability.capacity.series import (
    CPUS,
    DAY_S,
    MEM,
    Floats,
    Series,
    format_amount,
    format_span,
)
from observability.capacity.workloads import CAPACITY, Workload

SAVING = 0.015  # The default fraction by which the total is below that of the VPA's rule.
# The VPA adds 15 % and rounds up to a histogram bucket that is 5 % wide, so by 2.5 % on average.
VPA_FACTOR = 1.15 * 1.025
HALF_LIFE_DAYS = {CPUS: 3, MEM: 2}
DRIFT_MIN, DRIFT_MAX = 0.03, 0.3  # Bounds on the drift's scale, as fractions of the usage.
CPU_QUANTILE_MIN = 0.85  # No service gets less CPU than this quantile of its usage.
MEM_FACTOR_MIN = 1.03  # No service gets less memory than this multiple of its recent peak.
CANDIDATES = 200
SMALLEST = {CPUS: 0.001, MEM: 1.0}
MIB = 1 << 20


@dataclass(frozen=True, slots=True)
class Recommendation:
    """One instance's size in cores or bytes. It is None if the history does not justify one."""

    name: str
    resource: str
    recommended: float | None
    reason: str
    requested: float | None = None  # The present request, if it is known.
    median: float | None = None
    peak: float | None = None
    overruns: float | None = None  # The fraction of past samples above the recommendation.
    history_s: float = 0.0
    warning: str = ""
    # The identity of the service or job. The first two are empty if the history lacks them.
    scheduler: str = ""
    role: str = ""
    workload: str = ""

    @property
    def identity(self) -> Workload:
        """The service or job that was measured."""
        return Workload(self.scheduler, self.role, self.workload)


@dataclass(frozen=True, slots=True)
class _Options:
    """The sizes among which a service's size is chosen, and the risk of an overrun with each."""

    sizes: Floats
    risks: Floats
    reference: float  # The size under the VPA's rule.
    daily_change: float | None


def recommend(
    usage: Sequence[Series],
    requests: Sequence[Series] = (),
    *,
    history_s_min: float = DAY_S,
    saving: float = SAVING,
) -> list[Recommendation]:
    """Return a recommendation, or the reason for its absence, for each series of usage."""
    usage = [each for each in usage if each.name != CAPACITY]
    end_s = max((each.end_s for each in usage), default=0.0)
    found, usable = [], []
    for each in usage:
        if obstacle := _find_obstacle(each, end_s, history_s_min):
            found.append(
                Recommendation(each.name, each.resource, None, obstacle, history_s=each.covered_s)
            )
        else:
            usable.append(each)
    for resource in (CPUS, MEM):
        if series := [each for each in usable if each.resource == resource]:
            options = [_list_options(each) for each in series]
            found += map(_explain, series, options, _choose(options, saving))
    requested = {(each.name, each.resource): float(each.values[-1]) for each in requests}
    workloads = {each.name: each.workload or Workload("", "", each.name) for each in usage}
    rows = []
    for row in found:
        (scheduler, role, name), amount = (
            workloads[row.name],
            requested.get((row.name, row.resource)),
        )
        rows.append(replace(row, requested=amount, scheduler=scheduler, role=role, workload=name))
    return sorted(rows, key=lambda row: (row.name, row.resource))


def _find_obstacle(series: Series, end_s: float, history_s_min: float) -> str:
    if series.resource not in (CPUS, MEM):
        return "only cpus and mem can be sized"
    if series.covered_s < max(history_s_min, 1):
        return (
            f"too little history: {format_span(series.covered_s)}, but "
            f"{format_span(history_s_min)} is the minimum"
        )
    return series.explain_early_end(end_s)


def _list_options(series: Series) -> _Options:
    ages_days = (series.times_s[-1] - series.times_s) / DAY_S
    values = np.maximum(series.values, SMALLEST[series.resource])
    # Days are counted back from the last sample, so that only the oldest can be incomplete.
    days = np.split(values, np.flatnonzero(np.diff(np.floor(ages_days))) + 1)
    if series.resource == MEM:  # A single overrun of memory kills a task, so only peaks count.
        levels = values = np.array([day.max() for day in days])
        ages_days = np.unique(np.floor(ages_days))[::-1]
    else:
        levels = np.array([np.quantile(day, 0.9) for day in days])
    recent = float(_quantiles(values, 0.5**ages_days, np.array(0.9)))
    weights = 0.5 ** (ages_days / HALF_LIFE_DAYS[series.resource])
    if series.resource == MEM:
        lowest = MEM_FACTOR_MIN * recent
    else:
        lowest = min(recent, float(_quantiles(values, weights, np.array(CPU_QUANTILE_MIN))))
        values, weights = _condense(values, weights)
    change = float(np.sqrt(np.mean(np.diff(np.log(levels)) ** 2))) if len(levels) > 1 else None
    drift = min(math.hypot(DRIFT_MIN, (change or 0) / 2), DRIFT_MAX)
    sizes = _round_up(series.resource, np.geomspace(lowest, 1.6 * values.max(), CANDIDATES))
    # The drift has Student's t distribution with two degrees of freedom, because jumps are common.
    distances = np.log(sizes[:, None] / values) / drift
    risks = (1 - distances / np.sqrt(distances**2 + 2)) / 2 @ (weights / weights.sum())
    return _Options(sizes, risks, VPA_FACTOR * recent, change)


def _quantiles(values: Floats, weights: Floats, fractions: Floats) -> Floats:
    order = np.argsort(values)
    sums = np.cumsum(weights[order])
    return np.asarray(values[order][np.searchsorted(sums, fractions * sums[-1])])


def _condense(values: Floats, weights: Floats) -> tuple[Floats, Floats]:
    """Summarize weighted samples by 80 quantiles, which are dense in the upper tail."""
    edges = 1 - np.append(np.geomspace(1, 1e-4, 80), 0)
    return _quantiles(values, weights, (edges[1:] + edges[:-1]) / 2), np.diff(edges)


def _round_up(resource: str, sizes: Floats) -> Floats:
    """Round to millicores, or to MiB where that adds little and otherwise to bytes."""
    if resource == CPUS:
        return np.ceil(sizes * 1000) / 1000
    return np.where(sizes >= 64 * MIB, np.ceil(sizes / MIB) * MIB, np.ceil(sizes))


def _choose(options: Sequence[_Options], saving: float) -> list[float]:
    """Return the sizes with the least total risk whose sum is within the budget.

    Each service minimizes `cost + price * risk`, and a bisection finds the highest common price
    that the budget allows. Costs are divided by the square root of the service's size. Without
    that, small services would get nearly unlimited headroom because it is cheap.
    """
    sizes = np.array([each.sizes for each in options])
    risks = np.array([each.risks for each in options])
    references = np.array([each.reference for each in options])
    costs = sizes / np.sqrt(references * references.mean())[:, None]

    def choose_at(price: float) -> Floats:
        return np.asarray(sizes[np.arange(len(sizes)), np.argmin(costs + price * risks, axis=1)])

    low, high = 1e-6, 1e6
    for _ in range(40):
        middle = math.sqrt(low * high)
        if choose_at(middle).sum() <= (1 - saving) * references.sum():
            low = middle
        else:
            high = middle
    return [float(size) for size in choose_at(low)]


def _explain(series: Series, options: _Options, size: float) -> Recommendation:
    peak, overruns = float(series.values.max()), float(np.mean(series.values > size))
    shown = format_amount(series.resource, peak)
    if overruns:
        reason = f"covers {math.floor((1 - overruns) * 1000) / 10:g}% of samples"
        reason += "; higher peaks are older" if series.resource == MEM else ""
    else:
        reason = f"{size / peak - 1:.0%} above the peak of {shown}" if peak else "no usage"
    if options.daily_change is not None:
        reason += f"; varies {options.daily_change:.0%} a day"
    return Recommendation(
        series.name,
        series.resource,
        size if series.resource == CPUS else int(size),
        reason,
        median=float(np.median(series.values)),
        peak=peak,
        overruns=overruns,
        history_s=series.covered_s,
        warning=series.describe_gaps(),
    )
