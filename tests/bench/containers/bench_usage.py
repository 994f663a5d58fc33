"""The CPU time that one usage sample of 1,000 containers takes."""

import argparse
import os
import time

from agent.cgroups.files import Files
from agent.cgroups.hierarchy import Limits
from agent.cgroups.mounts import find_hierarchy, parse_mounts
from agent.usage.series import Series
from agent.usage.statistics import sum_usages
from protocol.messages.values import ContainerUsage

FRAMEWORKS = 20
SWEEPS = 12
LIMITS = Limits(cpus_milli=100, memory_bytes=64 << 20, pids_max=100)


def measure(count: int) -> tuple[float, float]:
    """Return the median of sweeps, and the first one, which opens the files."""
    with open("/proc/self/mountinfo", encoding="utf-8") as file:
        hierarchy, _ = find_hierarchy(parse_mounts(file.read()), "bench-usage")
    if hierarchy is None:
        raise SystemExit("no control groups are mounted here")
    hierarchy.prepare()
    names = [str(number) for number in range(1, count + 1)]
    meters = {}
    series = Series()
    sweeps = []
    try:
        for name in names:
            hierarchy.create(name, LIMITS)
        for _ in range(SWEEPS):
            begin_s = time.process_time()
            last = {}
            for launch, name in enumerate(names, start=1):
                if name not in meters:
                    meters[name] = hierarchy.meter(name)
                    meters[name].follow(Files(), os.getpid())  # as of a first process
                usage = ContainerUsage(**meters[name].read(), stamp_ns=time.time_ns())
                last[launch] = series.add(launch, usage)
            series.keep_only(last)
            owned = [((f"fw-{launch % FRAMEWORKS}", "role"), last[launch]) for launch in last]
            sum_usages(owned, {})
            sweeps.append(1000 * (time.process_time() - begin_s))
    finally:
        for meter in meters.values():
            meter.close()
        for name in names:
            hierarchy.remove(name)
        hierarchy.remove_empty()
    return sorted(sweeps)[SWEEPS // 2], sweeps[0]


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.bench.containers.bench_usage", description=__doc__
    )
    parser.add_argument("--count", type=int, default=1000)
    count = parser.parse_args().count
    usual, first = measure(count)
    print(f"{count} containers: {usual:.0f} ms a sweep, {first:.0f} ms the first")


if __name__ == "__main__":
    main()
