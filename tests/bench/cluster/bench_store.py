"""How the services scheduler's store behaves with many large services that are redeployed.

One master and two scheduler replicas are real processes. Each service has random text in its
environment and no instances, so that the store is all that is measured. Each replica reports the
longest time for which its event loop ran without a pause.
"""

import argparse
import asyncio
import base64
import contextlib
import os
import runpy
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import httpx
import psutil
import structlog
import uvloop

from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import end_with_parent, free_ports
from schedulers.sdk import Replica
from tests.bench.cluster.bench_services import WAIT_S_MAX, Api, cpu_s, until
from tests.bench.measure import describe_place
from tests.bench.work_dirs import bench_directory

SERVICES_PER_REQUEST = 50
TICK_S = 0.005


def serve() -> None:
    """Run `quorate service serve`, and print each new longest stall of its event loop."""
    run = Replica.run

    async def watch() -> None:
        longest_s = 0.0
        while True:
            began_s = time.thread_time()
            await asyncio.sleep(TICK_S)
            if (stall_s := time.thread_time() - began_s) > longest_s:
                longest_s = stall_s
                print(f"stall {stall_s:.3f}", flush=True)

    async def run_watched(replica: Replica) -> None:
        await asyncio.gather(run(replica), watch())

    Replica.run = run_watched
    runpy.run_module("quorate.cli", run_name="__main__")


@contextlib.contextmanager
def replica(cluster: EmbeddedCluster, port: int, lease: str) -> Iterator[psutil.Process]:
    target = cluster.target
    command = [
        *(sys.executable, "-m", __spec__.name, "service", "serve", "--no-http-auth"),
        *("--listen", f":{port}", "--masters", ",".join(target.masters), "--lease", lease),
        *("--credentials", target.credentials),
    ]
    with (
        open(cluster.directory / f"services-{port}.log", "wb") as log,
        subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=end_with_parent) as process,
    ):
        try:
            yield psutil.Process(process.pid)
        finally:
            process.kill()


def describe_log(cluster: EmbeddedCluster, port: int) -> str:
    logged = (cluster.directory / f"services-{port}.log").read_text()
    stalls = [line.split()[1] for line in logged.splitlines() if line.startswith("stall ")]
    return f"longest stall {stalls[-1]} s of CPU time; {logged.count('stepping down')} step-downs"


async def deploy(api: Api, services: int, size_bytes: int) -> None:
    for start in range(0, services, SERVICES_PER_REQUEST):
        apps = [
            {
                "id": f"/app-{number}",
                "cmd": "serve",
                "instances": 0,
                "env": {"DATA": base64.b64encode(os.urandom(size_bytes * 3 // 4)).decode()},
            }
            for number in range(start, min(services, start + SERVICES_PER_REQUEST))
        ]
        await until(partial(api.call, "/v2/apps?force=true", apps), 0.5)
    await until(api.is_idle, 0.5)


async def bench(directory: Path, services: int, size_bytes: int, rounds: int, lease: str) -> None:
    cluster, ports = EmbeddedCluster(1, 0, directory), free_ports(2)
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(cluster.stop)
        await cluster.start()
        statuses: list[int] = []

        async def note(response: httpx.Response) -> None:
            statuses.append(response.status_code)

        http = httpx.AsyncClient(
            timeout=WAIT_S_MAX, trust_env=False, event_hooks={"response": [note]}
        )
        await stack.enter_async_context(http)
        first, second = (Api(http, port) for port in ports)
        leader = stack.enter_context(replica(cluster, ports[0], lease))
        await until(first.leads, 0.1)
        for number in range(1, rounds + 1):
            began_s = time.monotonic()
            await deploy(first, services, size_bytes)
            used_mib = (await first.call("/quorate/storage"))["used_bytes"] / 2**20
            print(
                f"round {number}: {time.monotonic() - began_s:.1f} s; {used_mib:.0f} MiB stored; "
                f"{statuses.count(409)} refusals; {describe_log(cluster, ports[0])}",
                flush=True,
            )
        standby = stack.enter_context(replica(cluster, ports[1], lease))
        await until(lambda: second.call("/v2/info"), 0.1)
        began_s, used_s = time.monotonic(), cpu_s(standby)
        leader.kill()
        await until(second.leads, 0.02)
        print(
            f"takeover: {time.monotonic() - began_s:.2f} s with a lease of {lease}; scheduler CPU "
            f"time {cpu_s(standby) - used_s:.2f} s; {describe_log(cluster, ports[1])}"
        )
        assert await second.gauge("apps.active") == services
        print(f"the new leader uses {standby.memory_info().rss >> 20} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", type=int, default=2000)
    parser.add_argument("--bytes", type=int, default=10_000, help="of each service")
    parser.add_argument("--rounds", type=int, default=8, help="deployments of each service")
    parser.add_argument("--lease", default="1.5s")
    parser.add_argument("--quick", action="store_true", help="100 services and 2 rounds")
    chosen = parser.parse_args()
    services, rounds = (100, 2) if chosen.quick else (chosen.services, chosen.rounds)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with bench_directory() as place:
        uvloop.run(bench(place, services, chosen.bytes, rounds, chosen.lease))
    print(describe_place())


if __name__ == "__main__":
    serve() if sys.argv[1:2] == ["service"] else main()
