"""Estimators of slack: resources that tasks have allocated but are not expected to use."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Protocol

from agent.core.state import TaskRecord
from agent.usage.series import Series
from protocol.messages.values import ContainerUsage
from protocol.resources import EMPTY, Resources

SAMPLES_MIN = 6  # A task contributes slack only after more than this many samples.
PERCENTILE = 95
RISE = 4  # The estimate closes 1/4 of the gap per sample when rising, and falls immediately.
STEPS = {"cpus": 100, "mem": 64 << 20}  # Rounding steps, so that the report rarely changes.


class Estimator(Protocol):
    """Estimates the allocated resources that can be offered as revocable."""

    def estimate(self, records: Sequence[TaskRecord], series: Series) -> Resources | None:
        """Return the slack of the given running, non-revocable tasks, or None if it is unknown."""


@dataclass(frozen=True, slots=True)
class FixedEstimator:
    """A configured amount of slack, capped at the tasks' total allocation."""

    resources: Resources

    def estimate(self, records: Sequence[TaskRecord], series: Series) -> Resources | None:
        allocated = _allocated(records)
        amounts = self.resources.scalars
        return _rounded({name: min(amounts.get(name, 0), allocated[name]) for name in STEPS})


class UsageEstimator:
    """Estimates a task's slack as its allocation minus its peak usage and a margin.

    The peak is the 95th percentile for CPU and the maximum for memory.
    """

    def __init__(self, margin_milli: int) -> None:
        """`margin_milli` is the margin, in thousandths of each task's allocation."""
        self._margin_milli = margin_milli
        self._smooth: dict[str, int] = {}
        self._samples = 0

    def estimate(self, records: Sequence[TaskRecord], series: Series) -> Resources | None:
        self._samples += 1
        now = dict.fromkeys(STEPS, 0)
        for record in records:
            samples = series.samples_of(record.launch)
            if len(samples) > SAMPLES_MIN:
                peaks = {"cpus": peak_cpus_milli(samples), "mem": peak_memory_bytes(samples)}
                for name, peak in peaks.items():
                    allocated = record.description.resources.scalars.get(name, 0)
                    now[name] += max(0, allocated - peak - allocated * self._margin_milli // 1000)
        for name, amount in now.items():
            before = self._smooth.get(name, 0)
            rise = max((amount - before) // RISE, STEPS[name] // RISE)
            self._smooth[name] = min(amount, before + rise)
        return _rounded(self._smooth) if self._samples > SAMPLES_MIN else None


def peak_cpus_milli(samples: Sequence[ContainerUsage]) -> int:
    """Return the 95th percentile of a task's CPU usage over the intervals between samples."""
    rates = sorted(
        max(0, now.cpu_ns - before.cpu_ns) * 1000 // (now.stamp_ns - before.stamp_ns)
        for before, now in pairwise(samples)
        if now.stamp_ns > before.stamp_ns
    )
    return rates[(len(rates) * PERCENTILE - 1) // 100] if rates else 0


def peak_memory_bytes(samples: Sequence[ContainerUsage]) -> int:
    """Return the task's highest sampled memory usage, including its page cache."""
    return max(sample.memory_bytes for sample in samples)


def _allocated(records: Sequence[TaskRecord]) -> dict[str, int]:
    return {
        name: sum(record.description.resources.scalars.get(name, 0) for record in records)
        for name in STEPS
    }


def _rounded(amounts: dict[str, int]) -> Resources:
    found = {name: amount - amount % STEPS[name] for name, amount in amounts.items()}
    return Resources({name: amount for name, amount in found.items() if amount}) or EMPTY
