"""The start latency of one fully isolated container, against runc, crun and bubblewrap.

Arguments: the number of rounds and the gap in ms. On a shared host, use `setsid -w nice -n -20`.
"""

import asyncio
import os
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from pathlib import Path

from tests.bench.containers.runtimes import WALLS, find_program, prepare_bundle, run
from tests.bench.measure import describe_place, median, pass_niceness_on, percentile
from tests.bench.work_dirs import bench_directory
from tests.support.containers import Containers

THROUGHPUT_COUNT = 200
IN_FLIGHT = 16
TRUE = "/bin/true"
CRUN_SHARE_MAX = 0.5  # The budget for the median start, as a share of the median `crun run`.


class Contestant:
    """A way to run `true` in a container, with its measured times."""

    def __init__(self, name: str, start: Callable[[int], Awaitable[None]]) -> None:
        self.name = name
        self.start = start
        self.samples_s: list[float] = []

    def __str__(self) -> str:
        return describe(self.name, self.samples_s)


def describe(name: str, samples_s: Sequence[float]) -> str:
    """Return one line of the table."""
    times = "".join(f"{percentile(samples_s, share) * 1e3:9.2f}" for share in (0.1, 0.5, 0.9))
    return f"{name:<36}{times}"


def compare_with_crun(started: Contestant, others: Sequence[Contestant]) -> str:
    """Return the median start time against its budget."""
    target = f"target: at most {CRUN_SHARE_MAX:.2f}"
    crun = next((each for each in others if each.name.startswith("crun")), None)
    if crun is None:
        return f"start time / crun's time: not measured, crun is missing ({target})"
    share = median(started.samples_s) / median(crun.samples_s)
    verdict = "met" if share <= CRUN_SHARE_MAX else "MISSED"
    return f"start time / crun's time: {share:.2f} ({target}, {verdict})"


async def find_other_runtimes(directory: Path) -> list[Contestant]:
    """Return the other runtimes that are installed."""
    found = []
    for name in ("runc", "crun"):
        if program := find_program(name):
            place = directory / name
            place.mkdir()
            base = await prepare_bundle(place, program, [TRUE])

            async def start(number: int, base: list[str] = base, place: Path = place) -> None:
                await run([*base, "run", f"bench-{place.name}-{number}"], place / "bundle")

            found.append(Contestant(f"{name} run, to its end", start))
    if program := find_program("bwrap"):
        command = [program, *WALLS, TRUE]
        found.append(Contestant("bubblewrap, to its end", lambda _: run(command, directory)))
    return found


async def launch_true(containers: Containers, name: str) -> None:
    """Launch `true` as an agent does, with /tmp on disk and a hostname that needs an entry."""
    changes = f"{containers.work_dir}/roots/{name}"
    os.makedirs(changes)
    spec = replace(containers.spec(name, TRUE), changes=changes, hostname="bench")
    await containers.launch_spec(spec)


async def measure(count: int, gap_s: float) -> None:
    """Print the table. The runtimes alternate, so that all see the same load."""
    with bench_directory() as work_dir:
        (work_dir / "ours").mkdir()
        async with Containers(str(work_dir / "ours")) as containers:
            for pid in (os.getpid(), containers.containerizer.launcher_pid):
                pass_niceness_on(pid)
            print(", ".join(containers.containerizer.isolation))
            started = Contestant("quorate, request to started", lambda _: asyncio.sleep(0))

            async def start(number: int) -> None:
                begin = time.perf_counter()
                await launch_true(containers, f"c{number}")
                started.samples_s.append(time.perf_counter() - begin)
                await containers.end_of(f"c{number}")

            ours = Contestant("quorate, request to end seen", start)
            others = await find_other_runtimes(work_dir)
            for number in range(count):
                for each in (ours, *others):
                    await asyncio.sleep(gap_s)
                    begin = time.perf_counter()
                    await each.start(number)
                    each.samples_s.append(time.perf_counter() - begin)
                await containers.containerizer.destroy(f"c{number}")
            print(f"{'ms':<36}{'p10':>9}{'p50':>9}{'p90':>9}")
            print(*(started, ours, *others), sep="\n")
            print(compare_with_crun(started, others))
            rate = await measure_throughput(containers)
            print(f"{THROUGHPUT_COUNT} launches, {IN_FLIGHT} in flight: {rate:.0f}/s")
    print(describe_place())


async def measure_throughput(containers: Containers) -> float:
    """Return the containers per second that are started, run and destroyed."""
    gate = asyncio.Semaphore(IN_FLIGHT)

    async def take(name: str) -> None:
        async with gate:
            await launch_true(containers, name)
            await containers.end_of(name)
            await containers.containerizer.destroy(name)

    begin = time.perf_counter()
    await asyncio.gather(*(take(f"rush-{n}") for n in range(THROUGHPUT_COUNT)))
    return THROUGHPUT_COUNT / (time.perf_counter() - begin)


if __name__ == "__main__":
    count, gap_ms = [int(text) for text in sys.argv[1:]] or (60, 40)
    asyncio.run(measure(count, gap_ms / 1e3))
