"""Divide the cost of a cluster among teams by the resources that they held, and idle capacity."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from observability.capacity.series import (
    CPUS,
    HOUR_S,
    MEM,
    HistoryError,
    Series,
    format_span,
    format_time,
    is_in_bytes,
)
from observability.capacity.workloads import CAPACITY

IDLE = "(idle)"
GIB = 1 << 30
COVERAGE_MIN = 0.95
OVERCOMMIT_MAX = 1.01  # Sampling can make a full cluster appear slightly more than full.


@dataclass(frozen=True, slots=True)
class Charge:
    """The cost of one team or of idle capacity, and its core-hours or GiB-hours by resource."""

    name: str
    cost: float
    share: float
    hours: dict[str, float]
    reason: str


@dataclass(frozen=True, slots=True)
class Bill:
    """The charges of a period, which add up to `total` to the cent."""

    total: float
    start: str
    end: str
    charges: tuple[Charge, ...]
    prices: dict[str, float]  # Per core-hour or GiB-hour.
    warnings: tuple[str, ...]


def divide_bill(
    history: Sequence[Series],
    capacity: Mapping[str, float],
    *,
    total: float | None = None,
    prices: Mapping[str, float] | None = None,
    depth: int = 0,
    period_s: float = 0,
) -> Bill:
    """Return the charges for allocations by role. `capacity` overrides the series of that name.

    Give the `total` of the period, `prices` per core-hour and GiB-hour, or both, in which case the
    prices only weigh the resources. With `total` alone, CPU and memory each bear half of it.
    `depth` merges roles into their ancestors at that depth. A history that is shorter than
    `period_s`, the length of the period that the caller asked for, causes a warning.
    Raises: HistoryError.
    """
    used = [each for each in history if each.name != CAPACITY]
    present = {each.resource for each in history}
    resources = sorted(prices or present & {CPUS, MEM} or present)
    if not any(each.step_s for each in history):
        raise HistoryError("too little history: a cost needs at least two samples of a series")
    period = _join_times(history)
    held: dict[str, dict[str, float]] = defaultdict(lambda: dict.fromkeys(resources, 0.0))
    for each in used:
        if each.resource in resources:
            role = (each.workload and each.workload.role) or each.name
            team = "/".join(role.split("/")[: depth or None]) or role
            held[team][each.resource] += _integrate(each, period.step_s)
    available = {name: _capacity_hours(history, period, capacity, name) for name in resources}
    idle = {}
    for name in resources:
        taken = sum(hours[name] for hours in held.values())
        if taken > OVERCOMMIT_MAX * available[name]:
            raise HistoryError(
                f"the teams held {taken / available[name]:.0%} of the capacity of {name}; check "
                "the capacity, its units and its gaps"
            )
        available[name] = max(available[name], taken)
        idle[name] = available[name] - taken
    rates = dict(prices or {name: 1 / available[name] for name in resources})
    worth = sum(rates[name] * available[name] for name in resources)
    if not worth:
        raise HistoryError("all prices are 0; give a price above 0")
    if total is not None:
        rates = {name: rate * total / worth for name, rate in rates.items()}
    cents = round(100 * (worth if total is None else total))
    common = period.describe_gaps()
    warnings = [f"{common}; that time is not charged"] if common else []
    if (spanned_s := period.end_s - period.times_s[0]) < COVERAGE_MIN * period_s:
        warnings.append(
            f"the history spans only {format_span(spanned_s)} of the {format_span(period_s)} "
            "requested, and all figures refer to that part"
        )
    warnings += (
        f"{each.name} {each.resource}: {gaps}; it counts as holding nothing then"
        for each in used
        if each.resource in resources and (gaps := each.describe_gaps()) not in ("", common)
    )
    return Bill(
        cents / 100,
        format_time(period.times_s[0]),
        format_time(period.end_s),
        _charge([*sorted(held.items()), (IDLE, idle)], rates, available, cents),
        rates,
        tuple(warnings),
    )


def _join_times(history: Sequence[Series]) -> Series:
    """Return a series of ones that covers the time for which any series has samples."""
    times_s = np.unique(np.concatenate([each.times_s for each in history]))
    step_s = min(each.step_s for each in history if each.step_s)
    times_s = times_s[0] + step_s * np.unique(np.round((times_s - times_s[0]) / step_s))
    return Series("", "", times_s, np.ones(len(times_s)))


def _integrate(series: Series, step_s: float) -> float:
    """Return core-hours or GiB-hours. A single sample stands for `step_s`."""
    seconds = series.values @ series.durations_s if series.step_s else series.values[0] * step_s
    return _to_hours(series.resource, float(seconds))


def _to_hours(resource: str, amount_seconds: float) -> float:
    return amount_seconds / HOUR_S / (GIB if is_in_bytes(resource) else 1)


def _capacity_hours(
    history: Sequence[Series], period: Series, capacity: Mapping[str, float], resource: str
) -> float:
    recorded = [each for each in history if (each.name, each.resource) == (CAPACITY, resource)]
    if resource in capacity:
        amounts = np.full(len(period.times_s), capacity[resource])
    elif recorded:  # A recorded capacity holds until it changes.
        latest = np.searchsorted(recorded[0].times_s, period.times_s, side="right") - 1
        amounts = recorded[0].values[np.maximum(latest, 0)]
    else:
        raise HistoryError(
            f"the capacity of {resource} is unknown, so idle cost cannot be computed; pass "
            f"--capacity {resource}=AMOUNT, or add rows with the name {CAPACITY}"
        )
    if not amounts.any():
        raise HistoryError(
            f"the capacity of {resource} was 0 for all {format_span(period.covered_s)}; "
            "choose another period or resource"
        )
    return _to_hours(resource, float(amounts @ period.durations_s))


def _charge(
    held: Sequence[tuple[str, dict[str, float]]],
    rates: Mapping[str, float],
    available: Mapping[str, float],
    cents: int,
) -> tuple[Charge, ...]:
    exact = np.array([sum(rates[name] * hours[name] for name in rates) for _, hours in held])
    shares = exact / (exact.sum() or 1)
    # The largest remainders get the cents that rounding down leaves over.
    rounded = np.floor(shares * cents)
    rounded[np.argsort(rounded - shares * cents, kind="stable")[: cents - int(rounded.sum())]] += 1
    return tuple(
        Charge(
            name,
            float(amount) / 100,
            float(share),
            hours,
            ", ".join(f"{hours[each] / available[each]:.0%} of {each}" for each in hours),
        )
        for (name, hours), amount, share in zip(held, rounded, shares, strict=True)
    )
