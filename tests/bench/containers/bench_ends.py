"""The time from the end of the grace period until an unresponsive task is gone."""

import asyncio
import sys
import time

from tests.bench.containers.bench_launch import describe
from tests.bench.work_dirs import bench_directory
from tests.support.containers import Containers, python
from tests.support.unkillable_task import FUGITIVE

GRACE_S = 0.5


async def measure(count: int) -> None:
    """Print the table."""
    with bench_directory() as work_dir:
        async with Containers(str(work_dir)) as containers:
            late_s = []
            for number in range(count):
                name = f"c{number}"
                await containers.launch(name, *python(FUGITIVE))
                await containers.wait_for_output(name, "ready")
                begin = time.perf_counter()
                await containers.containerizer.kill(name, GRACE_S)
                await containers.end_of(name)
                late_s.append(time.perf_counter() - begin - GRACE_S)
                await containers.containerizer.destroy(name)
            print(f"{'ms':<22}{'p10':>9}{'p50':>9}{'p90':>9}")
            print(describe("end after the grace", late_s))
            print(f"longest of {count}: {max(late_s) * 1e3:.0f} ms")


if __name__ == "__main__":
    asyncio.run(measure(int(sys.argv[1]) if len(sys.argv) > 1 else 20))
