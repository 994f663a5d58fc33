"""Response times of the Mesos listings of a master's gateway in a full cluster."""

import argparse
import time

import httpx
import structlog
import uvloop

from master.config import MasterConfig
from master.gateway_process import running_gateway
from quorate.cli.dev.processes import free_ports
from tests.bench.cluster.bench_console import LOAD_S_MAX, gateway_mib, log_in
from tests.bench.cluster.bench_full import full_cluster
from tests.bench.measure import describe_place, median
from tests.bench.work_dirs import bench_directory

ROUNDS = 5
# A name that starts with a slash is a legacy endpoint, and any other is a v1 call in JSON.
LISTINGS = ("/state", "/state-summary", "/slaves", "/tasks", "/metrics/snapshot", "GET_STATE")


async def fetch(client, name):
    """Return the response, and the time until its last byte has arrived."""
    began_s = time.perf_counter()
    is_legacy = name.startswith("/")
    response = await (
        client.get(name) if is_legacy else client.post("/api/v1", json={"type": name})
    )
    return response.raise_for_status(), time.perf_counter() - began_s


async def measure(url, token):
    headers = {"authorization": f"Bearer {token}"}
    async with httpx.AsyncClient(base_url=url, headers=headers, timeout=LOAD_S_MAX) as client:
        print(f"{'listing':<20}{'MB':>8}{'median s':>10}{'longest s':>11}")
        for name in LISTINGS:
            times_s = []
            for _ in range(ROUNDS):
                response, elapsed_s = await fetch(client, name)
                times_s.append(elapsed_s)
            size = len(response.content) / 1e6
            print(f"{name:<20}{size:>8.1f}{median(times_s):>10.3f}{max(times_s):>11.3f}")
        state = (await fetch(client, "/state"))[0].json()
    tasks = sum(len(each["tasks"]) for each in state["frameworks"])
    print(f"/state lists {len(state['slaves'])} agents and {tasks} tasks")
    print(f"the gateway uses {gateway_mib():.0f} MiB")


async def bench(directory, agents, tasks):
    async with full_cluster(directory, agents, tasks, masters=1) as (cluster, _, _):
        config = MasterConfig(
            listen=cluster.addresses[0],
            credentials=cluster.target.credentials,
            http=f"127.0.0.1:{free_ports(1)[0]}",
            log_level="warning",
        )
        async with running_gateway(config):
            url = f"http://{config.http}/"
            await measure(url, await log_in(url, config.credentials))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--agents", type=int, default=10_000)
    parser.add_argument("--tasks", type=int, default=100_000)
    parser.add_argument("--quick", action="store_true", help="100 agents, 1000 tasks")
    chosen = parser.parse_args()
    sizes = (100, 1000) if chosen.quick else (chosen.agents, chosen.tasks)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with bench_directory() as place:
        uvloop.run(bench(place, *sizes))
    print(describe_place())


if __name__ == "__main__":
    main()
