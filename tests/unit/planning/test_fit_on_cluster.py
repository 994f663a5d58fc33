"""`fit` against a running cluster: that many tasks launch, and one more does not."""

import asyncio

import pytest

from protocol.messages.operator import (
    ActivateAgent,
    ChangeVolume,
    DeactivateAgent,
    ReserveByOperator,
)
from protocol.resources import parse_resources
from quorate.planning.fit import fit
from quorate.planning.scenario import parse_scenario
from quorate.planning.shape import parse_shape
from tests.support.recording_cluster import Batch, add_agents, change, placement_of, play, set_quota

AGENTS = (
    ("cpus:8;mem:16GiB;disk:10GiB;ports:[31000-31004]", "r1"),
    ("cpus:7;mem:6GiB;disk:10GiB;ports:[31000-31999]", "r1"),
    ("cpus:5;mem:32GiB;disk:10GiB;ports:[31000-31999]", "r2"),
    ("cpus:12;mem:24GiB;disk:10GiB;ports:[31000-31002]", "r3"),
)


async def start(cluster):
    await add_agents(cluster, *AGENTS)
    for agent, count, size in (("a1", 3, "cpus:1;mem:1GiB"), ("a4", 1, "cpus:2.5;mem:9GiB")):
        Batch(cluster, f"base-{agent}", "data").submit(count, size, constraint=f"agent={agent}")
    await cluster.until(lambda: len(cluster.tasks) == 4)


async def launch_one_too_many(cluster, count, resources, **options):
    """Return the number of tasks that launch when `count` and one more are requested."""
    batch = Batch(cluster, "more", "eng/web").submit(count + 1, resources, **options)
    await asyncio.sleep(40)
    assert len(batch.waiting) == count + 1 - batch.launched
    return sum(task.task_id.startswith("more") for task in cluster.tasks)


async def reserve(cluster, agent, role, resources):
    request = ReserveByOperator(0, agent, "kept", role, parse_resources(resources))
    await change(cluster, request)


async def nothing(cluster):
    return


async def limit_of_parent(cluster):
    await set_quota(cluster, "eng", limit="cpus:7")


async def guarantee_of_other(cluster):
    await set_quota(cluster, "ops", guarantee="cpus:19;mem:8GiB")


async def reservations(cluster):
    await reserve(cluster, "a3", "ops", "cpus:4;mem:1GiB")
    await reserve(cluster, "a4", "eng", "cpus:6;mem:2GiB")


async def reservation_above_limit(cluster):
    await reserve(cluster, "a4", "eng", "cpus:6;mem:12GiB")
    await set_quota(cluster, "eng", limit="cpus:9")


async def volume(cluster):
    await reserve(cluster, "a3", "eng", "disk:10GiB")
    await change(cluster, ChangeVolume(0, "a3", "db", "create", "kept", 7 << 30))


async def deactivated_agent(cluster):
    await change(cluster, DeactivateAgent(0, "a4", force=True))


@pytest.mark.parametrize(
    ("prepare", "resources", "options", "expected", "binding"),
    [
        (nothing, "cpus:2;mem:3GiB", {}, 10, "cpus"),
        (nothing, "cpus:0.5;mem:5GiB", {}, 12, "mem"),
        (nothing, "cpus:1;mem:1GiB", {"ports": 2}, 14, "ports"),
        (nothing, "cpus:2;mem:3GiB", {"constraint": "rack!=r1"}, 6, "cpus"),
        (nothing, "cpus:10;mem:1GiB", {}, 0, "cpus"),
        (limit_of_parent, "cpus:2;mem:3GiB", {}, 3, "quota"),
        (guarantee_of_other, "cpus:2;mem:3GiB", {}, 3, "guarantees"),
        (reservations, "cpus:2;mem:3GiB", {}, 8, "cpus"),
        (reservation_above_limit, "cpus:2;mem:3GiB", {}, 4, "quota"),
        (volume, "cpus:0.1;mem:1GiB;disk:3GiB", {}, 10, "disk"),
        (deactivated_agent, "cpus:2;mem:3GiB", {}, 6, "cpus"),
    ],
)
def test_that_many_tasks_launch_and_one_more_does_not(
    prepare, resources, options, expected, binding
):
    constraints = [options["constraint"]] if "constraint" in options else []
    shape = parse_shape(
        resources=resources, role="eng/web", ports=options.get("ports", 0), constraints=constraints
    )

    async def scenario(cluster):
        await start(cluster)
        await prepare(cluster)
        result = fit(await placement_of(cluster), shape)
        launched = await launch_one_too_many(cluster, result.fits, resources, **options)
        return result, launched, fit(await placement_of(cluster), shape)

    result, launched, afterwards = play(scenario)
    assert (result.fits, launched, result.binding) == (expected, expected, binding)
    assert afterwards.fits == 0
    assert "already waiting to launch 1 task" in afterwards.reasons[-1]


def test_answer_without_a_rack_holds_after_the_rack_is_lost():
    async def scenario(cluster):
        await add_agents(cluster, *AGENTS)
        await change(cluster, DeactivateAgent(0, "a4", force=True))
        base = Batch(cluster, "base", "data").submit(9, "cpus:1;mem:1GiB")
        await cluster.until(lambda: len(cluster.tasks) == 9)
        await change(cluster, ActivateAgent(0, "a4"))
        shape = parse_shape(cpus="1", mem="1GiB", role="eng/web")
        result = fit(await placement_of(cluster), shape, parse_scenario(without=["rack=r1"]))
        cluster.kill("a1")
        cluster.kill("a2")
        lost = 9 - len(cluster.tasks)
        await change(cluster, DeactivateAgent(0, "a1", force=True))
        await change(cluster, DeactivateAgent(0, "a2", force=True))
        base.submit(lost, "cpus:1;mem:1GiB")
        await cluster.until(lambda: len(cluster.tasks) == 9)
        return result, lost, await launch_one_too_many(cluster, result.fits, "cpus:1;mem:1GiB")

    result, lost, launched = play(scenario)
    assert result.displaced.tasks == result.displaced.placed == lost > 0
    assert result.fits == launched == 5 + 12 - 9


def test_placement_is_complete_across_pages(monkeypatch):
    monkeypatch.setattr("master.history.handler.PAGE_RECORDS_MAX", 2)

    async def scenario(cluster):
        await start(cluster)
        for role in ("a", "b", "c"):
            await set_quota(cluster, role, limit="cpus:1")
        return await placement_of(cluster)

    names = [getattr(each, "hostname", None) or each.role for each in play(scenario).records]
    assert " ".join(names) == "a b c a1 data data data a2 a3 a4 data"
