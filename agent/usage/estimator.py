"""Slack: what the tasks of this machine hold and, going by what they used, are not going to use."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Protocol

from agent.core.state import TaskRecord
from agent.usage.series import Series
from protocol.messages.values import ContainerUsage
from protocol.resources import EMPTY, Resources

SAMPLES_MIN = 6  # of a task, before it is trusted to go on like this
PERCENTILE = 95
RISE = 4  # slack rises by one part in so many a sample, and falls at once
STEPS = {"cpus": 100, "mem": 64 << 20}  # it is told in these, so that it seldom changes


class Estimator(Protocol):
    """Tells how much may be lent beside what is free."""

    def estimate(self, records: Sequence[TaskRecord], series: Series) -> Resources | None:
        """Return the slack of tasks that run, none of them revocable; None: not known yet."""


@dataclass(frozen=True, slots=True)
class Fixed:
    """As much as an operator says, but never more than tasks hold."""

    resources: Resources

    def estimate(self, records: Sequence[TaskRecord], series: Series) -> Resources | None:
        held = _held(records)
        amounts = self.resources.scalars
        return _rounded({name: min(amounts.get(name, 0), held[name]) for name in STEPS})


class ByUsage:
    """What each task holds above its usual peak and a margin.

    A peak is what a task does not exceed 95 times in 100; of memory, its most.
    """

    def __init__(self, margin_milli: int) -> None:
        """Leave each task so many thousandths of what it holds above its peak."""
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
                    held = record.description.resources.scalars.get(name, 0)
                    now[name] += max(0, held - peak - held * self._margin_milli // 1000)
        for name, amount in now.items():
            before = self._smooth.get(name, 0)
            rise = max((amount - before) // RISE, STEPS[name] // RISE)
            self._smooth[name] = min(amount, before + rise)
        return _rounded(self._smooth) if self._samples > SAMPLES_MIN else None


def peak_cpus_milli(samples: Sequence[ContainerUsage]) -> int:
    """Return what a task's use of cpus was below in nearly all intervals between samples."""
    rates = sorted(
        max(0, now.cpu_ns - before.cpu_ns) * 1000 // (now.stamp_ns - before.stamp_ns)
        for before, now in pairwise(samples)
        if now.stamp_ns > before.stamp_ns
    )
    return rates[(len(rates) * PERCENTILE - 1) // 100] if rates else 0


def peak_memory_bytes(samples: Sequence[ContainerUsage]) -> int:
    """Return the most that a task has held lately, with the files it keeps in memory."""
    return max(sample.memory_bytes for sample in samples)


def _held(records: Sequence[TaskRecord]) -> dict[str, int]:
    return {
        name: sum(record.description.resources.scalars.get(name, 0) for record in records)
        for name in STEPS
    }


def _rounded(amounts: dict[str, int]) -> Resources:
    found = {name: amount - amount % STEPS[name] for name, amount in amounts.items()}
    return Resources({name: amount for name, amount in found.items() if amount}) or EMPTY
