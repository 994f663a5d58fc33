"""Response times of the console's pages in a full cluster, and their effect on commit latency.

The gateway belongs to the leader. Commit latency is measured without a gateway, then while several
users open one page after the other, and then again without a gateway.
"""

import argparse
import asyncio
import contextlib
import multiprocessing
import os
import shutil
import time
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor

import httpx
import psutil
import structlog
import uvloop

from master.config import MasterConfig
from master.gateway_process import running_gateway
from protocol.credentials import load_credentials
from quorate.cli.dev.processes import free_ports
from schedulers.keeper import StateClient
from tests.bench.cluster.bench_full import full_cluster
from tests.bench.cluster.launches import framework
from tests.bench.measure import describe_place, median, percentile
from tests.bench.work_dirs import bench_directory
from tests.support.browser import running_browser

USERS = 3
THINK_S = 3.0  # The console refreshes a page at this interval.
COMMIT_PAUSE_S = 0.01
BROWSER_ROUNDS = 3
LOAD_S_MAX = 300.0
# The location of each page, and the routes that it requests besides `session`.
PAGES = {
    "overview": ["overview"],
    "topology": ["topology"],
    "topology?measure=cpus-used": ["topology?measure=cpus-used"],
    "agents": ["agents"],
    "agents?search=99": ["agents?search=99"],
    "agent?agent={agent}": ["agent?agent={agent}", "tasks?agent={agent}"],
    "roles": ["roles"],
    "frameworks": ["frameworks"],
    "framework?framework={framework}": [
        "framework?framework={framework}",
        "tasks?framework={framework}",
        "explain?framework={framework}",
    ],
    "tasks": ["tasks"],
    "tasks?search=absent": ["tasks?search=absent"],
    "tasks?state=failed": ["tasks?state=failed"],
    "reservations": ["reservations", "volumes", "bookings", "windows", "drains"],
    "masters": ["masters", "events"],
}
# Opens a page, and resolves when its content has been drawn.
NAVIGATE = """async (page) => {
  const start = performance.now(), frame = () => new Promise(requestAnimationFrame);
  const changed = new Promise((resolve) => addEventListener("hashchange", resolve, {once: true}));
  location.hash = `#/${page}`;
  await changed;
  while (document.querySelector("main[aria-busy]")) await frame();
  await frame();
  await frame();
  return (performance.now() - start) / 1000;
}"""


def open_client(url, token):
    headers = {"authorization": f"Bearer {token}"}
    return httpx.AsyncClient(base_url=f"{url}api/", headers=headers, timeout=LOAD_S_MAX)


async def time_routes(client, routes):
    began_s = time.perf_counter()
    for response in await asyncio.gather(*map(client.get, ("session", *routes))):
        assert response.is_success, response.text
    return time.perf_counter() - began_s


def browse(url, token, names, seconds):
    """Return the response times by page, of users who start at different pages."""
    times_s, end_s = defaultdict(list), time.monotonic() + seconds

    async def user(number):
        await asyncio.sleep(number * THINK_S / USERS)
        position = number * len(PAGES) // USERS
        async with open_client(url, token) as client:
            while time.monotonic() < end_s:
                page = list(PAGES)[position % len(PAGES)]
                routes = [each.format_map(names) for each in PAGES[page]]
                times_s[page].append(await time_routes(client, routes))
                position += 1
                await asyncio.sleep(THINK_S)

    async def users():
        await asyncio.gather(*map(user, range(USERS)))

    asyncio.run(users())
    return dict(times_s)


def draw(url, token, names):
    """Return the times by page from a click to the drawn page in Chromium."""
    times_s = defaultdict(list)
    with running_browser() as browser:
        tab = browser.new_page()
        tab.add_init_script(f"localStorage.setItem('quorate.session', '{token}')")
        tab.goto(f"{url}#/roles")
        tab.wait_for_selector("main")
        for page in list(PAGES) * BROWSER_ROUNDS:
            times_s[page].append(tab.evaluate(NAVIGATE, page.format_map(names)))
            assert not tab.locator("main [role=alert]").count(), tab.inner_text("main")
    return dict(times_s)


async def time_commits(store, seconds):
    times_s, end_s = [], time.monotonic() + seconds
    while time.monotonic() < end_s:
        began_s = time.perf_counter()
        await store.store("key", b"value")
        times_s.append(time.perf_counter() - began_s)
        await asyncio.sleep(COMMIT_PAUSE_S)
    return times_s


async def log_in(url, credentials):
    """Return a session's token once the gateway has loaded the state."""
    login = {"principal": "operator", "secret": load_credentials(credentials).secret_of("operator")}
    async with httpx.AsyncClient(timeout=LOAD_S_MAX) as client, asyncio.timeout(LOAD_S_MAX):
        while (response := await client.post(f"{url}api/login", json=login)).status_code == 503:
            pass
    return response.raise_for_status().json()["token"]


async def measure_gateway(config, store, seconds):
    """Print the times of the pages, and return the commit latencies during their use."""
    url, began_s = f"http://{config.http}/", time.monotonic()
    token = await log_in(url, config.credentials)
    print(f"the gateway was ready after {time.monotonic() - began_s:.1f} s")
    async with open_client(url, token) as client:
        task = (await client.get("tasks")).json()["items"][0]
        names = {"agent": task["agent_id"], "framework": task["framework_id"]}
        run, moment_ms = asyncio.get_running_loop().run_in_executor, time.time_ns() // 10**6
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            await run(pool, os.getpid)  # The worker starts before the measurement.
            answered, commits_s = await asyncio.gather(
                run(pool, browse, url, token, names, seconds), time_commits(store, seconds)
            )
            drawn = await run(pool, draw, url, token, names) if shutil.which("chromium") else {}
        print(f"{'page':<34}{'median s':>10}{'longest s':>11}{'in Chromium s':>15}")
        for page in PAGES:
            times_s = answered.get(page)
            figures = f"{median(times_s):>10.3f}{max(times_s):>11.3f}" if times_s else " " * 21
            print(f"{page:<34}{figures}{f'{median(drawn[page]):>15.3f}' if drawn else ''}")
        print(f"the gateway uses {gateway_mib():.0f} MiB")
        for label, step_ms in (("the first past moment", 0), ("a moment 1 s later", 1000)):
            elapsed_s = await time_routes(client, [f"overview?at={moment_ms + step_ms}"])
            print(f"{label} takes {elapsed_s:.2f} s")
    return commits_s


def gateway_mib():
    children = psutil.Process(os.getpid()).children()
    gateway = next(each for each in children if "quorate.gateway" in each.cmdline())
    return gateway.memory_info().rss / (1 << 20)


async def bench(directory, masters, agents, tasks, seconds):
    async with contextlib.AsyncExitStack() as stack:
        filled = full_cluster(directory, agents, tasks, masters=masters)
        cluster, _, _ = await stack.enter_async_context(filled)
        store = await stack.enter_async_context(StateClient(framework(cluster.target), "bench"))
        config = MasterConfig(
            listen=cluster.addresses[await cluster.leader()],
            credentials=cluster.target.credentials,
            http=f"127.0.0.1:{free_ports(1)[0]}",
            log_level="warning",
        )
        await time_commits(store, seconds / 4)  # The last launches are acknowledged meanwhile.
        alone_s = await time_commits(store, seconds / 2)
        async with running_gateway(config):
            loaded_s = await measure_gateway(config, store, seconds)
        alone_s += await time_commits(store, seconds / 2)
    print(f"{'commit latency':<16}{'no gateway ms':>15}{f'{USERS} users ms':>13}{'change':>9}")
    for label, share in (("median", 0.5), ("p90", 0.9), ("p99", 0.99)):
        alone, loaded = (1000 * percentile(each, share) for each in (alone_s, loaded_s))
        print(f"{label:<16}{alone:>15.2f}{loaded:>13.2f}{loaded / alone - 1:>+9.0%}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", type=int, default=1, help="three need more than two CPUs")
    parser.add_argument("--agents", type=int, default=10_000)
    parser.add_argument("--tasks", type=int, default=100_000)
    parser.add_argument("--seconds", type=float, default=60, help="the duration of the page load")
    parser.add_argument("--quick", action="store_true", help="100 agents, 1000 tasks, 4 s")
    chosen = parser.parse_args()
    sizes = (100, 1000, 4) if chosen.quick else (chosen.agents, chosen.tasks, chosen.seconds)
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(40))
    with bench_directory() as place:
        uvloop.run(bench(place, chosen.masters, *sizes))
    print(describe_place())


if __name__ == "__main__":
    main()
