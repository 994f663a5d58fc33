"""The effect of a noisy neighbour on other tasks and on launch latency."""

import argparse
import asyncio
import time
from pathlib import Path

import structlog

from protocol.messages.values import TaskDescription
from protocol.resources import parse_resources
from quorate.cli.dev.cluster import EmbeddedCluster
from tests.bench.measure import median, percentile
from tests.bench.work_dirs import bench_directory
from tests.faults.harness.cluster import play, staged, until
from tests.faults.programs.batch_scheduler import Crowd, driving, introduce, run_canary
from tests.support.containers import PYTHON

NEED = parse_resources("cpus:0.5;mem:128MiB")
SPIN = "import threading\ndef spin():\n while True: pass\n"
SPINS = f"{SPIN}for _ in range(256): threading.Thread(target=spin).start()"
HOGS = {
    "256 threads": f'{PYTHON} -c "{SPINS}"',
    "a fork bomb": "while :; do (sleep 1000 &) ; done",
    "memory": "while :; do head -c 1000000000 /dev/zero | tail; done",
    "files in a tmpfs": "while :; do dd if=/dev/zero of=/dev/shm/big bs=1M count=1000; done",
    "a file, written again": "while :; do dd if=/dev/zero of=big bs=1M count=64; done",
    "1 GB/s of output": "cat /dev/zero",
}
# Twenty times a second: is woken, works for about a millisecond, and says how late it was ready.
PROBE = """
import time
block = bytes(1 << 20)
while True:
    due_s = time.monotonic() + 0.05
    time.sleep(0.05)
    sum(block[: 1 << 16])
    print((time.monotonic() - due_s) * 1e3, flush=True)
"""
# Uses all that it may, and says how far it came every tenth of a second.
WORKER = """
import time
block = bytes(range(256)) * 256
while True:
    rounds, until_s = 0, time.monotonic() + 0.1
    while time.monotonic() < until_s:
        sum(block)
        rounds += 1
    print(rounds * 10, flush=True)
"""


class Neighbours(Crowd):
    """Tasks with half a processor and 128 MiB each, and no more."""

    def describe(self, task: str, script: str) -> TaskDescription:
        return TaskDescription(
            task_id=task,
            command=("/bin/sh", "-c", script),
            resources=NEED,
        )


class Told:
    """The numbers that a task prints, from now on."""

    def __init__(self, cluster: EmbeddedCluster, task: str) -> None:
        [self._output] = cluster.directory.glob(f"a1/sandboxes/*/{task}*/stdout")
        self._begin = self._output.stat().st_size

    def numbers(self) -> list[float]:
        lines = self._output.read_bytes()[self._begin :].split(b"\n")
        return [float(line) for line in lines[1:-1]]


async def feel(cluster: EmbeddedCluster, lasts_s: float) -> str:
    """Return a line of what is felt now, for so long."""
    late, done = Told(cluster, "probe"), Told(cluster, "worker")
    launches = []
    until_s = time.monotonic() + lasts_s
    while time.monotonic() < until_s:
        began_s = time.monotonic()
        await run_canary(cluster)
        launches.append(1e3 * (time.monotonic() - began_s))
    waits = late.numbers()
    return (
        f"{percentile(waits, 0.5):>8.2f}{percentile(waits, 0.99):>8.1f}"
        f"{median(done.numbers()):>9.0f}{percentile(launches, 0.5):>8.0f}{max(launches):>8.0f}"
    )


async def compare(cluster: EmbeddedCluster, lasts_s: float) -> None:
    """Print what is felt alone and beside each hog."""
    beside = Neighbours()
    async with driving(introduce(cluster, "neighbours"), beside) as driver:
        scripts = {"probe": PROBE, "worker": WORKER}
        beside.submit(
            driver, {name: f"exec {PYTHON} -c '{text}'" for name, text in scripts.items()}
        )
        await beside.pids(["probe", "worker"])
        await asyncio.sleep(1.0)
        print(f"{'nobody':<24}{await feel(cluster, lasts_s)}", flush=True)
        for name, script in HOGS.items():
            hog = Neighbours()
            async with driving(introduce(cluster, "hogs"), hog) as other:
                hog.submit(other, {"hog": script})
                await until(lambda hog=hog: bool(hog.updates.get("hog")), "it runs")  # type: ignore[misc]
                print(f"{name:<24}{await feel(cluster, lasts_s)}", flush=True)
        print(f"{'nobody':<24}{await feel(cluster, lasts_s)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=10.0, help="beside each")
    parser.add_argument("--quick", action="store_true", help="a second beside each")
    chosen = parser.parse_args()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    print(
        "a task that is woken 20 times a second: ms until it has worked for one; rounds a second of"
    )
    print(
        "one that always works; ms from a launch until its end is told. Each has half a processor."
    )
    print(f"{'beside':<24}{'p50':>8}{'p99':>8}{'rounds':>9}{'launch':>8}{'worst':>8}")
    with bench_directory() as place, staged(Path(place), masters=1, agents=1) as cluster:
        play(compare(cluster, 1.0 if chosen.quick else chosen.seconds))


if __name__ == "__main__":
    main()
