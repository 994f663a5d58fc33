"""Delay scheduling and the manual's examples, with real masters and simulated agents of 4 CPUs."""

import asyncio
import re
from pathlib import Path

import pytest

from protocol.messages.framework import Offer
from quorate import Demand, Driver, TaskDescription, parse_resources, simulate
from schedulers.locality import Locality, LocalityQueue

PAGE = Path(__file__).parents[3] / "docs/frameworks/gangs.md"
SIZE = parse_resources("cpus:4;mem:64MiB")


def example(name):
    """Return a class that the manual defines."""
    names = {}
    for code in re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL):
        exec(code, names)
    return names[name]


def describe(placement):
    name = placement.demand.name
    command = ("sleep", name.partition("-")[2])
    return TaskDescription(name, command=command, resources=placement.resources)


def test_the_gang_of_the_manual_is_launched():
    async def scenario(cluster):
        size = parse_resources("cpus:1;mem:64MiB")
        gang = example("Gang")([Demand(f"{name}-10", size) for name in "xyz"], describe)
        cluster.spawn("scheduler", Driver(cluster.framework(), gang).run())
        await cluster.until(lambda: len({each.agent.name for each in cluster.tasks}) == 3)

    simulate(scenario)


@pytest.mark.parametrize(
    ("busy", "agent", "wait_s"),
    [
        ({}, "a1", 0),
        ({"a1": 2}, "a1", 2),
        ({"a1": 100}, "a2", 3),
        ({"a1": 100, "a2": 5}, "a2", 5),
        ({"a1": 5, "a2": 100}, "a1", 5),
        ({"a1": 100, "a2": 100}, "a3", 7),
    ],
)
def test_a_task_waits_for_its_agent_and_then_for_its_rack(busy, agent, wait_s):
    async def scenario(cluster):
        for rack in ("r1", "r1", "r2"):
            cluster.add_agent(attributes={"rack": rack})
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        scheduler, clock = example("Delaying")(describe), asyncio.get_running_loop().time
        for name, seconds in busy.items():
            scheduler.queue.add(Demand(f"{name}-{seconds}", SIZE), Locality((name,)), clock())
        driver = Driver(cluster.framework(), scheduler)
        cluster.spawn("scheduler", driver.run())
        await cluster.until(lambda: driver.is_subscribed and len(cluster.tasks) == len(busy))
        locality = Locality(("a1",), ("r1",), agent_wait_s=3, rack_wait_s=4)
        scheduler.submit(driver, Demand("task-100", SIZE), locality)
        added_at = cluster.now()
        (task,) = await cluster.until(lambda: cluster.launches[len(busy) :])
        assert task.agent.name == agent
        assert task.started_at - added_at == pytest.approx(wait_s, abs=0.3)

    simulate(scenario, agents=0)


def test_offers_go_first_to_the_tasks_with_the_fewest_choices():
    queue = LocalityQueue()
    for name, agents in (("any", ()), ("two", ("a1", "a2")), ("one", ("a1",))):
        queue.add(Demand(name, SIZE), Locality(agents), 0)
    offers = [Offer(name, name, resources=SIZE) for name in ("a1", "a2", "a3")]
    placements = queue.match(offers, 0).placements
    assert {agent: each.demand for agent, (each,) in placements.items()} == {
        "a1": Demand("one", SIZE),
        "a2": Demand("two", SIZE),
        "a3": Demand("any", SIZE),
    }
    assert [each.name for each in queue.match(offers[2:], 0).unserved] == ["two", "one"]


def test_a_request_stays_within_the_limit_and_includes_every_task_after_the_wait():
    queue = LocalityQueue()
    for number in range(100):
        queue.add(Demand(f"t{number}", SIZE), Locality((f"a{number}",)), 0)
    assert len(queue.wants(0)) == len(queue.wants(3)) == 64
    assert (queue.wants(3)[-1].count, queue.wants(3)[-1].constraints) == (100, ())
    assert (queue.next_change(0), queue.next_change(3)) == (3, None)


@pytest.mark.parametrize(
    "options", [{"agent_wait_s": -1}, {"rack_wait_s": float("inf")}, {"agents": "a1"}]
)
def test_an_unbounded_wait_or_a_bare_name_is_refused(options):
    with pytest.raises(ValueError, match=next(iter(options))):
        Locality(**options)
