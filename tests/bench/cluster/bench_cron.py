"""Whether 10,000 cron jobs that are due at the same time all start within a minute."""

import argparse
import asyncio
import time
from pathlib import Path

import httpx
import structlog
import uvloop

from protocol.credentials import load_credentials
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import Child, free_ports, stop_all
from schedulers.cron.api.changes import BATCH_MAX
from schedulers.cron.schedules import format_time
from tests.bench.cluster.hosts import hosts, until_registered
from tests.bench.measure import cpu_s
from tests.bench.work_dirs import bench_directory

MASTERS = 3
WINDOW_S = 60
SETTLE_S_MAX = 120.0
POLL_S = 0.5
LEAD_S = 3.0  # from the last definition until the jobs are due
NEVER = 32e9  # a time in the year 2984


async def define(http: httpx.AsyncClient, jobs: int, due: float) -> float:
    """Create or update all jobs, and return the seconds that it took."""
    began, schedule = time.monotonic(), f"R/{format_time(due)}/P1D"
    for first in range(0, jobs, BATCH_MAX):
        batch = [
            {"name": f"job-{number}", "command": f"report --part {number}", "schedule": schedule}
            for number in range(first, min(first + BATCH_MAX, jobs))
        ]
        while (response := await http.post("/v1/scheduler/jobs", json=batch)).status_code == 503:
            print(f"retrying: {response.text}")
        response.raise_for_status()
    return time.monotonic() - began


async def count_runs(http: httpx.AsyncClient) -> dict[str, int]:
    """Return the number of runs in each state, waiting for a leader if there is none."""
    async with asyncio.timeout(SETTLE_S_MAX):
        while True:
            try:
                metrics = (await http.get("/metrics")).raise_for_status().json()
            except httpx.HTTPError:
                await asyncio.sleep(POLL_S)
                continue
            counts = {name: each["value"] for name, each in metrics["gauges"].items()}
            return counts | {name: each["count"] for name, each in metrics["counters"].items()}


async def measure(http: httpx.AsyncClient, jobs: int, pids: dict[str, list[int]]) -> None:
    """Define the jobs, wait until each has started or is missed, and print the result."""
    await count_runs(http)
    # The first pass shows how far ahead the due time of the second must be.
    took_s = await define(http, jobs, NEVER)
    print(f"defined {jobs:,} jobs in {took_s:.1f} s", flush=True)
    due = int(time.time() + 2 * took_s + LEAD_S)
    await define(http, jobs, due)
    await asyncio.sleep(due - time.time())
    before = {name: sum(map(cpu_s, group)) for name, group in pids.items()}
    started = missed = 0
    while started + missed < jobs and time.time() < due + WINDOW_S + SETTLE_S_MAX:
        await asyncio.sleep(POLL_S)
        counts = await count_runs(http)
        started, missed = counts["runs.running"] + counts["runs.succeeded"], counts["runs.missed"]
    elapsed_s = time.time() - due
    verdict = "yes" if started == jobs and elapsed_s <= WINDOW_S else "no"
    print(f"{started:,} started and {missed:,} were missed {elapsed_s:.1f} s after the due time")
    print(f"all started within the minute: {verdict}")
    used = (f"{name} {sum(map(cpu_s, pids[name])) - before[name]:.1f} s" for name in pids)
    print(f"CPU time: {', '.join(used)}")


async def bench(directory: Path, jobs: int, agents: int) -> None:
    """Run three masters, simulated agents and one replica of the scheduler."""
    cluster = EmbeddedCluster(MASTERS, 0, directory)
    target, address = cluster.target, f"127.0.0.1:{free_ports(1)[0]}"
    arguments = ["cron", "serve", "--listen", address, "--masters", ",".join(target.masters)]
    arguments += ["--credentials", target.credentials]
    scheduler = Child("cron", "quorate.cli", arguments, directory / "cron.log")
    try:
        await cluster.start()
        scheduler.start()
        login = ("operator", load_credentials(target.credentials).secret_of("operator"))
        with hosts(target, agents) as crowd:
            await until_registered([crowd], agents, SETTLE_S_MAX)
            pids = {
                "scheduler": [scheduler.pid],
                "masters": [each.pid for each in cluster.masters],
                "agents": [crowd.pid],
            }
            async with httpx.AsyncClient(
                base_url=f"http://{address}", auth=login, trust_env=False, timeout=SETTLE_S_MAX
            ) as http:
                await measure(http, jobs, pids)
        print(
            f"the scheduler stepped down {scheduler.log.read_text().count('stepping down')} times"
        )
    finally:
        stop_all([scheduler])
        await cluster.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--agents", type=int, default=100, help="simulated")
    chosen = parser.parse_args()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    print(f"{MASTERS} masters and {chosen.agents} simulated agents; polled every {POLL_S:g} s")
    with bench_directory() as place:
        uvloop.run(bench(place, chosen.jobs, chosen.agents))


if __name__ == "__main__":
    main()
