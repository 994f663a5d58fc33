"""How fast the services scheduler deploys many services, and how fast a standby takes them over.

Three masters and two scheduler replicas are real processes, and the agents are simulated. Each
service is created by its own request and has one port. A request that fails is repeated.
"""

import argparse
import asyncio
import contextlib
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path

import httpx
import psutil
import structlog
import uvloop

from protocol.resources import parse_resources
from quorate.cli.dev.cluster import EmbeddedCluster
from quorate.cli.dev.processes import end_with_parent, free_ports
from tests.bench.cluster.hosts import hosts, until_registered
from tests.bench.measure import describe_place
from tests.bench.work_dirs import bench_directory

RESOURCES = parse_resources("cpus:64;mem:256GiB;ports:[31000-32000]")
CLIENTS = 8
DEPLOY_GOAL_S, TAKEOVER_GOAL_S = 30.0, 3.0
WAIT_S_MAX = 600.0


@contextlib.contextmanager
def replica(cluster: EmbeddedCluster, port: int) -> Iterator[psutil.Process]:
    target = cluster.target
    command = [
        *(sys.executable, "-m", "quorate.cli", "service", "serve", "--no-http-auth"),
        *("--listen", f":{port}", "--masters", ",".join(target.masters)),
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


async def until(condition: Callable[[], Awaitable[object]], poll_s: float) -> None:
    async with asyncio.timeout(WAIT_S_MAX):
        while True:
            with contextlib.suppress(httpx.HTTPError):
                if await condition():
                    return
            await asyncio.sleep(poll_s)


def cpu_s(process: psutil.Process) -> float:
    return sum(process.cpu_times()[:2])


def report(name: str, elapsed_s: float, goal_s: float, used_s: float) -> None:
    verdict = "within" if elapsed_s <= goal_s else "NOT within"
    print(
        f"{name}: {elapsed_s:.2f} s, {verdict} {goal_s:g} s; scheduler CPU time {used_s:.2f} s",
        flush=True,
    )


class Api:
    """One replica's HTTP API."""

    def __init__(self, http: httpx.AsyncClient, port: int) -> None:
        self._http, self._address = http, f"127.0.0.1:{port}"

    async def call(self, path: str, body: object = None):
        method = "GET" if body is None else "PUT"
        response = await self._http.request(method, f"http://{self._address}{path}", json=body)
        return response.raise_for_status().json()

    async def leads(self) -> bool:
        """Return whether this replica has loaded the state and has subscribed."""
        info = await self.call("/v2/info")
        return info["leader"] == self._address and bool(info["frameworkId"])

    async def gauge(self, name: str) -> int:
        return (await self.call("/metrics"))["gauges"][f"marathon.{name}.gauge"]["value"]

    async def is_idle(self) -> bool:
        return not await self.gauge("deployments.active")


async def deploy(api: Api, services: int, instances: int) -> None:
    numbers = iter(range(services))

    async def create() -> None:
        for number in numbers:
            app = {"id": f"/team-{number % 20}/app-{number}", "cmd": f"serve --shard {number}"}
            sizes = {"cpus": 0.1 * (1 + number % 5), "mem": 64 * (1 + number % 4)}
            body = app | sizes | {"instances": instances}
            await until(partial(api.call, f"/v2/apps{app['id']}", body), 0.1)

    await asyncio.gather(*(create() for _ in range(CLIENTS)))
    await until(api.is_idle, 0.5)


async def bench(directory: Path, agents: int, services: int, instances: int) -> None:
    cluster = EmbeddedCluster(3, 0, directory, settings=("connections_per_ip_max=16384",))
    ports, total = free_ports(2), services * instances
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(cluster.stop)
        await cluster.start()
        crowd = hosts(cluster.target, agents, do_tasks_stay=True, resources=RESOURCES)
        await until_registered([stack.enter_context(crowd)], agents, WAIT_S_MAX)
        http = await stack.enter_async_context(
            httpx.AsyncClient(timeout=WAIT_S_MAX, trust_env=False)
        )
        first, second = (Api(http, port) for port in ports)
        leader = stack.enter_context(replica(cluster, ports[0]))
        await until(first.leads, 0.1)

        began_s, used_s = time.monotonic(), cpu_s(leader)
        await deploy(first, services, instances)
        elapsed_s, used_s = time.monotonic() - began_s, cpu_s(leader) - used_s
        assert await first.gauge("instances.running") == total
        report(
            f"{services} services, {total} instances, {agents} agents",
            elapsed_s,
            DEPLOY_GOAL_S,
            used_s,
        )

        standby = stack.enter_context(replica(cluster, ports[1]))
        await until(lambda: second.call("/v2/info"), 0.1)
        began_s, used_s = time.monotonic(), cpu_s(standby)
        leader.kill()
        await until(second.leads, 0.02)
        report("takeover", time.monotonic() - began_s, TAKEOVER_GOAL_S, cpu_s(standby) - used_s)
        assert await second.gauge("instances.running") == total
        logged = (cluster.directory / f"services-{ports[0]}.log").read_text()
        print(f"the first leader stepped down {logged.count('stepping down')} times")
        print(f"the new leader uses {standby.memory_info().rss >> 20} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--agents", type=int, default=200)
    parser.add_argument("--services", type=int, default=1000)
    parser.add_argument("--instances", type=int, default=10, help="of each service")
    parser.add_argument("--quick", action="store_true", help="20 agents and 50 services")
    chosen = parser.parse_args()
    sizes = (20, 50, 10) if chosen.quick else (chosen.agents, chosen.services, chosen.instances)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with bench_directory() as place:
        uvloop.run(bench(place, *sizes))
    print(describe_place())


if __name__ == "__main__":
    main()
