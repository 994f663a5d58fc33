"""Rolling updates, canaries, rollback, drains and the feasibility check."""

import asyncio

import pytest

from protocol.messages.operator import DrainAgent
from schedulers.sdk import PlacementRule, UpdatePolicy, VolumeSpec
from tests.unit.schedulers.sdk.harness import (
    commands,
    hosts,
    reaches,
    scenario,
    serving,
    spec_of,
    started,
)


async def deployed(cluster, count, **fields):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(**fields), count)
    await reaches(cluster, scheduler, "done")
    return scheduler


async def extremes_until(cluster, condition):
    """Return the fewest ready tasks and the most running tasks until the condition holds."""
    seen = []
    await cluster.until(lambda: seen.append((serving(cluster), len(cluster.tasks))) or condition())
    return min(ready for ready, _ in seen), max(running for _, running in seen)


@pytest.mark.parametrize(
    ("policy", "volumes", "expected"),
    [
        (UpdatePolicy(), (), (6, 12)),
        (UpdatePolicy(1, 0), (), (6, 7)),
        (UpdatePolicy(0.5, 0), (), (3, 6)),
        (UpdatePolicy(0.8, 0.2), (), (5, 7)),
        (UpdatePolicy(0, 0), (), (0, 6)),
        (UpdatePolicy(0, 0, batch_size=2), (), (4, 6)),
        (UpdatePolicy(), (VolumeSpec("data", 1 << 20),), (5, 6)),
        (UpdatePolicy(0.5), (VolumeSpec("data", 1 << 20),), (3, 6)),
    ],
)
@scenario()
async def test_update_keeps_its_bounds(cluster, policy, volumes, expected):
    scheduler = await deployed(cluster, 6, volumes=volumes)
    sets = scheduler.replica_sets
    sets.apply("web", spec_of("serve v2", volumes=volumes), 6, policy)
    assert await extremes_until(cluster, lambda: sets["web"].state == "done") == expected
    assert commands(cluster) == ["serve v2"] * 6
    assert len(cluster.launches) == 12


@scenario()
async def test_scaling_and_a_change_within_a_version_restart_nothing(cluster):
    scheduler = await deployed(cluster, 2, version="1")
    first = set(cluster.tasks)
    for count in (5, 2):
        scheduler.replica_sets.apply("web", spec_of(version="1", unreachable_s=count), count)
        await reaches(cluster, scheduler, "done")
        assert len(cluster.tasks) == count
    assert set(cluster.tasks) == first


@scenario()
async def test_canaries_wait_for_promotion(cluster):
    scheduler = await deployed(cluster, 4)
    scheduler.replica_sets.apply("web", spec_of("serve v2"), 4, UpdatePolicy(canaries=1))
    await reaches(cluster, scheduler, "canary")
    await asyncio.sleep(30)
    assert commands(cluster) == ["serve v1"] * 3 + ["serve v2"]
    scheduler.replica_sets.promote("web")
    await reaches(cluster, scheduler, "done")
    assert commands(cluster) == ["serve v2"] * 4


@pytest.mark.parametrize(
    ("spec", "policy", "message"),
    [
        (spec_of("exit 7"), UpdatePolicy(), "4 launches failed; the last: exited with code 7"),
        (spec_of("sleep 3"), UpdatePolicy(min_ready_s=5), "4 launches failed"),
        (spec_of(cpus=9), UpdatePolicy(deadline_s=20), "within 20 s: no suitable agent has cpus:9"),
    ],
)
@scenario()
async def test_failed_update_rolls_back_without_touching_the_old_tasks(
    cluster, spec, policy, message
):
    scheduler = await deployed(cluster, 3)
    old = set(cluster.tasks)
    scheduler.replica_sets.apply("web", spec, 3, policy)
    await reaches(cluster, scheduler, "rolled_back")
    assert message in scheduler.replica_sets["web"].message
    assert set(cluster.tasks) == old


@scenario()
async def test_first_deployment_that_fails_is_marked_and_keeps_trying(cluster):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of("false"), 1)
    await reaches(cluster, scheduler, "failed")
    await cluster.until(lambda: len(cluster.launches) > 4)


@scenario()
async def test_stop_delay_passes_between_unpublishing_and_the_kill(cluster):
    scheduler = await deployed(cluster, 1, stop_delay_s=3)
    [task], began = cluster.tasks, cluster.now()
    scheduler.replica_sets.remove("web")
    assert not scheduler.instances["web.0"].is_available
    await cluster.until(lambda: not scheduler.replica_sets)
    assert 3 <= task.ended_at - began < 4


@scenario()
async def test_drain_moves_instances_without_a_loss_of_availability(cluster):
    scheduler = await deployed(cluster, 4, cpus=1.5)
    drained = hosts(cluster)[0]
    await cluster.ask(DrainAgent(agent_id=drained, deadline_ns=3600 * 10**9))
    fewest, _ = await extremes_until(cluster, lambda: drained not in hosts(cluster))
    assert fewest == 4
    await asyncio.sleep(5)
    assert len(cluster.tasks) == len(scheduler.instances) == 4


@scenario()
async def test_obstacle_names_a_change_that_cannot_finish(cluster):
    scheduler = await deployed(cluster, 3, cpus=3)
    await scheduler.agents.refresh()
    obstacle, unique = scheduler.replica_sets.obstacle, (PlacementRule("max_per", limit=1),)
    assert obstacle("web", spec_of(cpus=3), 3) == ""
    assert obstacle("web", spec_of(cpus=3), 4).startswith("only 3 of 4 instances fit")
    assert obstacle("web", spec_of("v2", cpus=3), 3).endswith("available fraction to 0.66")
    assert obstacle("web", spec_of("v2", cpus=3), 3, UpdatePolicy(0.66)) == ""
    assert "hostname!=a1,a2,a3" in obstacle("other", spec_of(rules=unique), 4)
    scheduler.replica_sets.apply("web", spec_of("v2", cpus=3), 3, UpdatePolicy(0.66))
    await reaches(cluster, scheduler, "done")
