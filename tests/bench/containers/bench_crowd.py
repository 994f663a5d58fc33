"""Start and stop rates and memory overhead of many containers, against runc, crun and bwrap."""

import argparse
import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from agent.containerizer.linux.processes import find_descendants
from agent.containerizer.supervisor.log_forwarder import PROCESS_NAME
from tests.bench.containers.runtimes import WALLS, find_program, prepare_bundle, run
from tests.bench.measure import describe_place, pass_niceness_on
from tests.bench.work_dirs import bench_directory
from tests.support.containers import Containers

COUNT = 1000
IN_FLIGHT = 16
SLEEP = ("/bin/sleep", "3600")
OVERHEAD_KIB_MAX = 4096  # The PSS budget for the supervisor, init and log forwarder of one task.


@dataclass(frozen=True, slots=True)
class Result:
    """The total start and stop times, and the PSS beside each task."""

    name: str
    count: int
    started_s: float
    ended_s: float
    beside_kib: float

    def __str__(self) -> str:
        per_s = (self.count / self.started_s, self.count / self.ended_s)
        times = f"{self.started_s:>10.2f}{per_s[0]:>8.0f}{self.ended_s:>10.2f}{per_s[1]:>8.0f}"
        return f"{self.name:<12}{self.count:>6}{times}{self.beside_kib:>12.0f}"


Step = Callable[[int], Awaitable[None]]


async def for_all(count: int, step: Step) -> float:
    """Run a step for each container, IN_FLIGHT at a time, and return the total seconds."""
    gate = asyncio.Semaphore(IN_FLIGHT)

    async def take(number: int) -> None:
        async with gate:
            await step(number)

    began_s = time.perf_counter()
    async with asyncio.TaskGroup() as group:
        for number in range(count):
            group.create_task(take(number))
    return time.perf_counter() - began_s


def sum_pss_kib(marks: Sequence[str]) -> float:
    """Return the total PSS in KiB of the processes whose command line contains a mark."""
    total = 0
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            words = (entry / "cmdline").read_bytes().decode(errors="replace")
            if any(mark in words for mark in marks) and int(entry.name) != os.getpid():
                rollup = (entry / "smaps_rollup").read_text()
                total += int(rollup.partition("\nPss:")[2].split()[0])
        except (OSError, IndexError):
            continue
    return total


async def wait_for_forwarders(containers: Containers, count: int) -> None:
    """Wait until `count` log forwarders run. They start shortly after their tasks."""
    launcher = containers.containerizer.launcher_pid
    while count_processes(launcher, PROCESS_NAME) < count:  # noqa: ASYNC110
        await asyncio.sleep(0.05)


def count_processes(ancestor: int, name: str) -> int:
    """Return how many descendants of a process have this name."""
    found = 0
    for pid in find_descendants(ancestor):
        with contextlib.suppress(OSError):
            found += Path(f"/proc/{pid}/comm").read_text().strip() == name
    return found


async def measure_ours(directory: Path, count: int) -> Result:
    directory.mkdir()
    async with Containers(str(directory)) as containers:
        for pid in (os.getpid(), containers.containerizer.launcher_pid):
            pass_niceness_on(pid)
        await containers.launch("first", *SLEEP)
        await wait_for_forwarders(containers, 1)

        async def start(number: int) -> None:
            await containers.launch(f"c{number}", *SLEEP)

        async def end(number: int) -> None:
            await containers.containerizer.kill(f"c{number}", 0.0)
            await containers.end_of(f"c{number}")
            await containers.containerizer.destroy(f"c{number}")

        before_kib = sum_pss_kib([str(directory)])
        started_s = await for_all(count, start)
        await wait_for_forwarders(containers, count + 1)
        beside_kib = (sum_pss_kib([str(directory)]) - before_kib) / count
        return Result("quorate", count, started_s, await for_all(count, end), beside_kib)


async def measure_runtime(directory: Path, program: str, count: int) -> Result:
    """Measure runc or crun; they keep no process that waits for the container's exit."""
    base, bundle = await prepare_bundle(directory, program, SLEEP), directory / "bundle"
    mark = f"bench{os.getpid()}-"

    async def start(number: int) -> None:
        await run([*base, "run", "--detach", f"{mark}{number}"], bundle)

    async def end(number: int) -> None:
        await run([*base, "delete", "--force", f"{mark}{number}"], bundle)

    started_s = await for_all(count, start)
    return Result(Path(program).name, count, started_s, await for_all(count, end), 0.0)


async def measure_bubblewrap(directory: Path, program: str, count: int) -> Result:
    """Measure bubblewrap, which sets no limits."""
    script = f": {directory}; echo; exec {' '.join(SLEEP)}"
    running: dict[int, asyncio.subprocess.Process] = {}

    async def start(number: int) -> None:
        command = (program, *WALLS, "--die-with-parent", "/bin/sh", "-c", script)
        running[number] = await asyncio.create_subprocess_exec(*command, stdout=subprocess.PIPE)
        output = running[number].stdout
        assert output
        await output.readline()

    async def end(number: int) -> None:
        running[number].send_signal(signal.SIGKILL)
        await running[number].communicate()

    started_s = await for_all(count, start)
    beside_kib = sum_pss_kib([str(directory)]) / count
    return Result("bubblewrap", count, started_s, await for_all(count, end), beside_kib)


def main() -> int:
    """Print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="a tenth of the containers")
    count = COUNT // 10 if parser.parse_args().quick else COUNT
    print(
        f"{'':<12}{'count':>6}{'start s':>10}{'per s':>8}{'end s':>10}{'per s':>8}"
        f"{'KiB beside':>12}"
    )
    with bench_directory() as directory:
        ours = asyncio.run(measure_ours(directory / "ours", count))
        print(ours, flush=True)
        for name, measure in (
            ("runc", measure_runtime),
            ("crun", measure_runtime),
            ("bwrap", measure_bubblewrap),
        ):
            program = find_program(name)
            if program is None:
                continue
            place = directory / name
            place.mkdir()
            try:
                print(asyncio.run(measure(place, program, count // 10)), flush=True)
            except* RuntimeError as errors:
                print(f"{name} does not work here: {errors.exceptions[0]}")
    verdict = "met" if ours.beside_kib <= OVERHEAD_KIB_MAX else "MISSED"
    target = f"target: at most {OVERHEAD_KIB_MAX} KiB, {verdict}"
    print(f"PSS beside each task: {ours.beside_kib:.0f} KiB ({target})")
    print(describe_place())
    return 0


if __name__ == "__main__":
    sys.exit(main())
