"""The examples of docs/frameworks/sdk.md, and the transaction of writing.md."""

import re
import sys
import types
from pathlib import Path

import httpx

from protocol.messages.operator import SetPolicy
from quorate import DeclarativeScheduler, Driver, simulate
from schedulers.sdk.http import make_app

PAGE = Path(__file__).parents[4] / "docs/frameworks/sdk.md"


def block(text, page=PAGE):
    blocks = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
    (found,) = (each for each in blocks if text in each)
    return found


def load(text, page=PAGE):
    module = types.ModuleType("example")
    exec(block(text, page), vars(module))
    return module


def test_tutorial_fits_in_30_lines_and_passes_its_own_test():
    program, test = block("class KeepRunning"), block("def test_")
    assert program.count("\n") <= 30
    namespace = {"__name__": "tutorial"}
    exec(program + test, namespace)
    namespace["test_tasks_survive_a_failover"]()


def test_http_example_scales_the_servers(monkeypatch):
    monkeypatch.setitem(sys.modules, "keep", load("class KeepRunning"))
    routes = load("serve_replica").ROUTES

    async def scenario(cluster):
        replica = cluster.start_replica(DeclarativeScheduler).replica
        await cluster.scheduler()
        transport = httpx.ASGITransport(make_app(replica, routes))
        async with httpx.AsyncClient(transport=transport, base_url="http://s") as http:
            assert (await http.put("/count", json=101)).status_code == 400
            assert (await http.put("/count", json=2)).status_code == 204
        await cluster.until(lambda: len(cluster.tasks) == 2)

    simulate(scenario, masters=1, agents=1, seed=1)


def test_transaction_example_tries_again_after_a_conflict():
    example = load("class Optimistic", PAGE.with_name("writing.md"))
    conflicts = []

    class Watched(example.Optimistic):
        def transaction_result(self, driver, answer):
            conflicts.extend(answer.conflicts)
            super().transaction_result(driver, answer)

    async def scenario(cluster):
        await cluster.ask(SetPolicy(role=cluster.framework().roles[0], is_open=True))
        cluster.add_agent("cpus:1;mem:1GiB")
        drivers = {}
        for name in ("one", "other"):
            scheduler = Watched()
            scheduler.is_placed = True  # Both wait until they have seen the same free agent.
            drivers[scheduler] = Driver(cluster.framework(name), scheduler)
            cluster.spawn(name, drivers[scheduler].run())
        await cluster.until(lambda: all(each.agents for each in drivers))
        for scheduler, driver in drivers.items():
            scheduler.is_placed = False
            scheduler.place(driver)
        await cluster.until(lambda: conflicts)
        cluster.add_agent("cpus:1;mem:1GiB")
        await cluster.until(lambda: len(cluster.tasks) == 2)
        assert (len(cluster.launches), len(conflicts)) == (2, 1)

    simulate(scenario, masters=1, agents=0, seed=1)
