"""Alternate two systems under the same loads, so that background noise affects both."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

from tests.bench.measure import cpu_s, median, percentile

Verb = Callable[[int], Awaitable[object]]  # of the number of the operation


@dataclass(frozen=True, slots=True)
class Seen:
    """What a client saw of a run, and the processor time that it took itself."""

    count: int
    elapsed_s: float
    p50_s: float
    p99_s: float
    client_s: float


Load = Callable[[int, float], Awaitable[Seen]]  # so many operations outstanding for so long


@dataclass(frozen=True, slots=True)
class Figures:
    """One run: operations per second, milliseconds of one, CPU µs per operation of whom."""

    per_s: float
    p50_ms: float
    p99_ms: float
    client_us: float
    members_us: float


@dataclass(slots=True)
class Contender:
    """One way to do the same: its name, what it does, who serves it, and its runs so far."""

    name: str
    load: Load
    pids: Sequence[int]
    rest: Callable[[], Awaitable[object]] | None = None  # between runs: what need not be measured
    rival: str = ""  # what the others' rates are divided by, under this head
    runs: list[Figures] = field(default_factory=list)


@dataclass(slots=True)
class Shape:
    """A load, and the contenders."""

    name: str
    outstanding: int
    events: int  # of one operation
    contenders: Sequence[Contender]


def calls(verb: Verb) -> Load:
    """Return the load of a client in this process."""

    async def load(outstanding: int, lasts_s: float) -> Seen:
        took_s: list[float] = []
        numbers = iter(range(1 << 40))
        own_s, began_s = time.process_time(), time.perf_counter()
        until_s = began_s + lasts_s

        async def ask() -> None:
            while (asked_s := time.perf_counter()) < until_s:
                await verb(next(numbers))
                took_s.append(time.perf_counter() - asked_s)

        await asyncio.gather(*(ask() for _ in range(outstanding)))
        elapsed_s, own_s = time.perf_counter() - began_s, time.process_time() - own_s
        p50_s, p99_s = percentile(took_s, 0.5), percentile(took_s, 0.99)
        return Seen(len(took_s), elapsed_s, p50_s, p99_s, own_s)

    return load


async def measure(contender: Contender, outstanding: int, lasts_s: float) -> Figures:
    """Keep so many operations outstanding for so long."""
    before_s = sum(map(cpu_s, contender.pids))
    seen = await contender.load(outstanding, lasts_s)
    used_s = sum(map(cpu_s, contender.pids)) - before_s
    if contender.rest is not None:
        await contender.rest()
    count = max(1, seen.count)  # a stopped machine may end a run before it begins
    return Figures(
        count / seen.elapsed_s,
        seen.p50_s * 1e3,
        seen.p99_s * 1e3,
        seen.client_s / count * 1e6,
        used_s / count * 1e6,
    )


async def run(shapes: Sequence[Shape], rounds: int, lasts_s: float) -> None:
    """Run every shape once a round, each contender right after the other, in changing order."""
    for number in range(rounds):
        for shape in shapes:
            for contender in shape.contenders[:: -1 if number % 2 else 1]:
                figures = await measure(contender, shape.outstanding, lasts_s)
                contender.runs.append(figures)


def head(what: str, shape: Shape) -> str:
    """Return the lines above `describe`."""
    rivals = [each.rival for each in shape.contenders if each.rival]
    return (
        f"\n{what}\n{'out-':>39}{'per':>9}{'lowest–':>18}{'p50':>8}{'p99':>8}{'client':>8}"
        f"{'members':>9}{''.join(f'{chr(215):>10}' for _ in rivals)}\n{'standing':>39}{'second':>9}"
        f"{'highest':>18}{'ms':>8}{'ms':>8}{'µs':>8}{'µs':>9}"
        f"{''.join(f'{rival:>10}' for rival in rivals)}"
    )


def describe(shape: Shape) -> str:
    """Return a line of medians for each contender; ratios are medians over rounds."""
    rivals, lines = [each for each in shape.contenders if each.rival], []
    for contender in shape.contenders:
        runs = contender.runs
        rates = [run.per_s * shape.events for run in runs]
        lines.append(
            f"{shape.name:<11}{contender.name:<20}{shape.outstanding:>8,}{median(rates):>9,.0f}"
            f"{f'{min(rates):,.0f}–{max(rates):,.0f}':>18}"
            f"{median([run.p50_ms for run in runs]):>8.2f}"
            f"{median([run.p99_ms for run in runs]):>8.2f}"
            f"{median([run.client_us for run in runs]) / shape.events:>8.1f}"
            f"{median([run.members_us for run in runs]) / shape.events:>9.1f}"
            + "".join(f"{_times(contender, rival):>10}" for rival in rivals)
        )
    return "\n".join(lines)


def _times(contender: Contender, rival: Contender) -> str:
    if contender.rival:
        return ""
    pairs = zip(contender.runs, rival.runs, strict=True)
    return f"{median([run.per_s / other.per_s for run, other in pairs]):.2f}"
