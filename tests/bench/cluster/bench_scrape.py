"""The duration of a scrape of a full cluster's leader, and its effect on commit latency."""

import argparse
import asyncio
import gzip
import multiprocessing
import time
import urllib.request
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from statistics import fmean

import structlog
import uvloop

from schedulers.keeper import StateClient
from tests.bench.cluster.bench_full import full_cluster
from tests.bench.cluster.launches import framework
from tests.bench.measure import describe_place, median, percentile
from tests.bench.work_dirs import bench_directory
from tests.support.metered_cluster import MeteredCluster

PUT_GAP_S = 0.005
VALUE = bytes(256)

Span = tuple[float, float]  # Start and end on the monotonic clock, which all processes share.


def scrape(url: str) -> tuple[Span, int]:
    """Fetch the page as Prometheus does. Return when that happened, and the number of series."""
    began_s = time.monotonic()
    request = urllib.request.Request(url, headers={"Accept-Encoding": "gzip"})
    with urllib.request.urlopen(request, timeout=60) as response:
        body = response.read()
    span = (began_s, time.monotonic())
    page = gzip.decompress(body)
    return span, page.count(b"\n") - page.count(b"\n#") - 1


async def commit_for(client: StateClient, duration_s: float) -> list[Span]:
    """Commit one small write at a time."""
    spans, until_s = [], time.monotonic() + duration_s
    while (began_s := time.monotonic()) < until_s:
        await client.store("key", VALUE)
        spans.append((began_s, time.monotonic()))
        await asyncio.sleep(PUT_GAP_S)
    return spans


def print_latency(title: str, spans: Sequence[Span]) -> None:
    latencies_ms = [(end_s - began_s) * 1000 for began_s, end_s in spans] or [float("nan")]
    figures = (median(latencies_ms), fmean(latencies_ms), percentile(latencies_ms, 0.99))
    print(f"{title:<28}{len(spans):>9}" + "".join(f"{each:>9.2f}" for each in figures))


async def measure(url: str, client: StateClient, rounds: int, interval_s: float) -> None:
    """Alternate between intervals without a scrape and intervals that begin with one."""
    loop = asyncio.get_running_loop()
    quiet, scraped, scrapes = [], [], []
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as scraper:
        (began_s, end_s), series = await loop.run_in_executor(scraper, scrape, url)
        print(f"first scrape: {end_s - began_s:.3f} s for {series:,} series", flush=True)
        for _ in range(rounds):
            quiet += await commit_for(client, interval_s)
            scraping = loop.run_in_executor(scraper, scrape, url)
            scraped += await commit_for(client, interval_s)
            scrapes.append((await scraping)[0])
    durations_s = [end_s - began_s for began_s, end_s in scrapes]
    print(f"later scrapes: median {median(durations_s):.3f} s, slowest {max(durations_s):.3f} s")
    print(f"{'commit latency':<28}{'commits':>9}{'p50 ms':>9}{'mean ms':>9}{'p99 ms':>9}")
    print_latency("without scrapes", quiet)
    print_latency(f"with a scrape every {interval_s:g} s", scraped)
    during = [each for each in scraped if any(a < each[1] and each[0] < b for a, b in scrapes)]
    print_latency("only while a scrape runs", during)


async def bench(directory: Path, chosen: argparse.Namespace) -> None:
    async with full_cluster(
        directory,
        chosen.agents,
        chosen.tasks,
        masters=chosen.masters,
        cluster_type=MeteredCluster,
        usage_interval_s=chosen.usage_interval,
    ) as (cluster, _, _):
        await asyncio.sleep(chosen.usage_interval)  # Every agent reports the usage of its tasks.
        leader = await cluster.leader()
        assert leader is not None
        url = f"http://{cluster.metrics[leader]}/metrics"
        async with StateClient(framework(cluster.target), "scrape") as client:
            await measure(url, client, chosen.rounds, chosen.interval)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", type=int, default=1, help="three need more than two CPUs")
    parser.add_argument("--agents", type=int, default=10_000)
    parser.add_argument("--tasks", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--interval", type=float, default=15.0, help="seconds between scrapes")
    parser.add_argument(
        "--usage-interval", type=float, default=15.0, help="seconds between an agent's reports"
    )
    parser.add_argument("--quick", action="store_true", help="100 agents, 1000 tasks, two rounds")
    chosen = parser.parse_args()
    if chosen.quick:
        vars(chosen).update(agents=100, tasks=1000, rounds=2, interval=1.0, usage_interval=1.0)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with bench_directory() as place:
        uvloop.run(bench(place, chosen))
    print(describe_place())


if __name__ == "__main__":
    main()
