"""The time series on which all estimates are based."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property
from typing import TypeAlias

import numpy as np
from numpy.typing import NDArray

from observability.capacity.workloads import Workload
from protocol.resources import kind_of

HOUR_S, DAY_S = 3600, 86_400
CPUS, MEM = "cpus", "mem"
GAP_STEPS = 3  # A longer interval between two samples is a gap. Shorter ones are jitter.

Floats: TypeAlias = NDArray[np.float64]


class HistoryError(Exception):
    """The history is unavailable or unusable. The message names the cause and the remedy."""


@dataclass(frozen=True)
class Series:
    """At least one sample of one resource, in cores or bytes, at ascending Unix times."""

    name: str  # Unique among the series of one resource.
    resource: str
    times_s: Floats
    values: Floats
    workload: Workload | None = None  # None: the name is all that is known.

    @cached_property
    def step_s(self) -> float:
        """The usual interval between samples, or 0 if there is only one."""
        return float(np.median(np.diff(self.times_s))) if len(self.times_s) > 1 else 0.0

    @property
    def end_s(self) -> float:
        """The end of the last sample's interval."""
        return float(self.times_s[-1]) + self.step_s

    def explain_early_end(self, end_s: float) -> str:
        """Return a reason if the series ended more than a day before `end_s`, or else ""."""
        if end_s - self.end_s <= DAY_S:
            return ""
        return f"no samples in the last {format_span(end_s - self.end_s)} of the history"

    @cached_property
    def durations_s(self) -> Floats:
        """The time for which each sample stands. No sample stands for a gap."""
        intervals = np.diff(self.times_s, append=self.end_s)
        return np.where(intervals > GAP_STEPS * self.step_s, self.step_s, intervals)

    @property
    def covered_s(self) -> float:
        """The length of the history without its gaps."""
        return float(self.durations_s.sum())

    def describe_gaps(self) -> str:
        """Return a sentence about the gaps, or "" if there are none."""
        missing = np.diff(self.times_s, append=self.end_s) - self.durations_s
        if not missing.any():
            return ""
        longest = int(missing.argmax())
        count = np.count_nonzero(missing)
        gaps, which = ("a gap", "it") if count == 1 else (f"{count} gaps", "the longest")
        return (
            f"the history has {gaps} of {format_span(missing.sum())} without samples; "
            f"{which} starts at {format_time(self.times_s[longest] + self.step_s)}"
        )


def select_period(history: Sequence[Series], start_s: float, end_s: float) -> list[Series]:
    """Return the samples from `start_s` until before `end_s`. Raises: HistoryError if none is."""
    selected = [
        replace(each, times_s=each.times_s[within], values=each.values[within])
        for each in history
        if (within := (start_s <= each.times_s) & (each.times_s < end_s)).any()
    ]
    if not selected:
        first_s = min(each.times_s[0] for each in history)
        last_s = max(each.times_s[-1] for each in history)
        raise HistoryError(
            f"the history has no samples in the period; choose one between {format_time(first_s)} "
            f"and {format_time(last_s)}"
        )
    return selected


def is_in_bytes(resource: str) -> bool:
    """Return whether the resource's amounts are bytes."""
    return kind_of(resource) == "size"


def format_span(seconds: float) -> str:
    """Return a length of time such as `3.5 days`."""
    units = (("day", DAY_S), ("hour", HOUR_S), ("minute", 60))
    unit, unit_s = next((each for each in units if seconds >= each[1]), ("second", 1))
    count = round(float(seconds) / unit_s, 1)
    return f"{count:g} {unit}{'' if count == 1 else 's'}"


def format_time(time_s: float) -> str:
    """Return a Unix time in ISO 8601."""
    return datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def format_amount(resource: str, amount: float) -> str:
    """Return an amount with three significant digits, and with a binary unit if it is bytes."""
    unit = ""
    if is_in_bytes(resource):
        units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"]
        while amount >= 1024 and len(units) > 1:
            amount, units = amount / 1024, units[1:]
        unit = units[0]
    return f"{amount:.0f}{unit}" if amount >= 100 else f"{round(amount, 4):.3g}{unit}"
