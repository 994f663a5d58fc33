"""Updates that meet drains, scaling, other updates and failovers."""

import asyncio
import random

import pytest

from protocol.messages.operator import ActivateAgent, DrainAgent
from schedulers.sdk import DeclarativeScheduler, UpdatePolicy, VolumeSpec
from tests.support.effort import effort
from tests.unit.schedulers.sdk.harness import (
    commands,
    hosts,
    reaches,
    scenario,
    serving,
    spec_of,
    started,
)
from tests.unit.schedulers.sdk.test_updates import deployed, extremes_until

CANARY = UpdatePolicy(canaries=1)
HOUR_NS = 3600 * 10**9


async def kill_leader(cluster):
    await (await cluster.scheduler()).store.flush()
    cluster.kill((await cluster.leading_replica()).host)


@scenario()
async def test_successor_scales_a_spec_with_an_int_in_a_float_field(cluster):
    await deployed(cluster, 1, unreachable_s=20)
    await kill_leader(cluster)
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of(unreachable_s=20), 2)
    await cluster.until(lambda: scheduler.replica_sets["web"].state == "done", timeout_s=5)
    assert len(cluster.launches) == 2


@scenario()
async def test_successor_does_not_trust_an_instance_that_failed_while_no_replica_led(cluster):
    scheduler = await deployed(cluster, 1)
    [old] = cluster.tasks
    scheduler.replica_sets.apply("web", spec_of("serve v2"), 1, UpdatePolicy(min_ready_s=5))
    await cluster.until(lambda: scheduler.instances.get("web.1") and serving(cluster) == 2)
    await asyncio.sleep(1)
    await kill_leader(cluster)
    cluster.launches[1].exit(1)
    await asyncio.sleep(6)
    await started(cluster)
    await asyncio.sleep(3)
    assert old.is_running


@scenario(agents=2)
async def test_successor_keeps_a_job_whose_agent_returned_while_no_replica_led(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of(restarts=False, unreachable_s=10))
    [task] = await cluster.until(lambda: cluster.tasks)
    cluster.isolate(task.agent.name)
    await cluster.until(lambda: scheduler.instances["a"].launch.unreachable_at)
    await kill_leader(cluster)
    cluster.heal()
    await asyncio.sleep(20)
    scheduler = await started(cluster)
    await asyncio.sleep(3)
    assert task.is_running and scheduler.instances["a"].is_available


@scenario(agents=2)
async def test_failover_during_a_drain_keeps_the_replacement(cluster):
    await deployed(cluster, 1)
    cluster.on_launch = lambda task: task.after(8, task.pass_checks)
    [drained] = hosts(cluster)
    await cluster.ask(DrainAgent(agent_id=drained, deadline_ns=HOUR_NS))
    await cluster.until(lambda: len(cluster.tasks) == 2)
    await kill_leader(cluster)
    await started(cluster)
    await cluster.until(lambda: drained not in hosts(cluster))
    assert len(cluster.launches) == 2


@pytest.mark.parametrize("version", ["v1", "v2"])
@scenario()
async def test_drain_during_the_canary_phase_keeps_the_versions(cluster, version):
    scheduler = await deployed(cluster, 4)
    scheduler.replica_sets.apply("web", spec_of("serve v2"), 4, CANARY)
    await reaches(cluster, scheduler, "canary")
    drained = next(e.agent.name for e in cluster.tasks if version in e.description.command)
    await cluster.ask(DrainAgent(agent_id=drained, deadline_ns=HOUR_NS))
    fewest, _ = await extremes_until(cluster, lambda: drained not in hosts(cluster))
    await asyncio.sleep(3)
    assert (fewest, commands(cluster)) == (4, ["serve v1"] * 3 + ["serve v2"])


@scenario()
async def test_drain_after_a_failed_update_moves_the_old_version(cluster):
    scheduler = await deployed(cluster, 2)
    scheduler.replica_sets.apply("web", spec_of("false"), 2, UpdatePolicy(rollback=False))
    await reaches(cluster, scheduler, "failed")
    await asyncio.sleep(1)
    drained = hosts(cluster)[0]
    await cluster.ask(DrainAgent(agent_id=drained, deadline_ns=HOUR_NS))
    await cluster.until(lambda: drained not in hosts(cluster), timeout_s=10)
    assert commands(cluster) == ["serve v1"] * 2


@scenario()
async def test_scaling_neither_adds_canaries_nor_undoes_a_promotion(cluster):
    scheduler = await deployed(cluster, 2)
    sets = scheduler.replica_sets
    sets.apply("web", spec_of("serve v2"), 5, CANARY)
    await reaches(cluster, scheduler, "canary")
    assert commands(cluster) == ["serve v1"] * 4 + ["serve v2"]
    sets.promote("web")
    sets.apply("web", spec_of("serve v2"), 6, CANARY)
    await reaches(cluster, scheduler, "done")


@pytest.mark.parametrize(("command", "policy"), [("serve v1", CANARY), ("serve v2", None)])
@scenario()
async def test_canary_phase_ends_with_the_old_spec_or_without_canaries(cluster, command, policy):
    scheduler = await deployed(cluster, 3)
    scheduler.replica_sets.apply("web", spec_of("serve v2"), 3, CANARY)
    await reaches(cluster, scheduler, "canary")
    scheduler.replica_sets.apply("web", spec_of(command), 3, policy)
    await reaches(cluster, scheduler, "done")
    assert commands(cluster) == [command] * 3


@scenario()
async def test_update_that_supersedes_a_rollback_can_roll_back(cluster):
    scheduler = await deployed(cluster, 2)
    sets = scheduler.replica_sets
    sets.apply("web", spec_of("serve v2"), 2)
    sets.roll_back("web")
    sets.roll_back("web")
    sets.apply("web", spec_of("false"), 2)
    await reaches(cluster, scheduler, "rolled_back")
    assert commands(cluster) == ["serve v1"] * 2
    with pytest.raises(ValueError, match="no earlier version"):
        sets.roll_back("web")


@scenario()
async def test_scaling_down_does_not_wait_for_an_unreachable_volume(cluster):
    data = (VolumeSpec("data", 1 << 20),)
    scheduler = await deployed(cluster, 1, volumes=data)
    cluster.isolate(hosts(cluster)[0])
    scheduler.replica_sets.apply("web", spec_of(volumes=data), 0)
    await reaches(cluster, scheduler, "done")
    assert scheduler.instances["web.0"].home is not None


@pytest.mark.parametrize("seed", range(effort(2, 60)))
@scenario()
async def test_random_changes_keep_the_minimum_and_converge(cluster, seed):
    rng = random.Random(seed)
    data = (VolumeSpec("data", 1 << 20),) if seed % 3 == 2 else ()
    fraction, command, lowest, drained = rng.choice([0.5, 1]), "serve v1", [], ""
    await deployed(cluster, 4, cpus=0.1, volumes=data)
    cluster.start_replica(DeclarativeScheduler)
    cluster.spawn("watcher", cluster.until(lambda: lowest.append(serving(cluster)), 10_000))
    for number in range(14):
        sets = (await cluster.scheduler()).replica_sets
        action = rng.choice(["update", "update", "scale", "fail", "steer", "drain", "failover"])
        if action in ("update", "scale", "fail"):
            command = {"update": f"serve {number}", "scale": command, "fail": "false"}[action]
            limits = (rng.choice([0, 0.5, 1]), rng.randrange(3), rng.randrange(3), rng.randrange(2))
            spec = spec_of(command, 0.1, volumes=data)
            sets.apply("web", spec, rng.randint(4, 6), UpdatePolicy(fraction, *limits))
        elif action == "steer" and sets["web"].state in ("updating", "canary", "paused"):
            rng.choice([sets.promote, sets.pause, sets.roll_back])("web")
        elif action == "drain" and drained:
            await cluster.ask(ActivateAgent(agent_id=drained))
            drained = ""
        elif action == "drain" and not data:
            drained = rng.choice(hosts(cluster))
            await cluster.ask(DrainAgent(agent_id=drained, deadline_ns=HOUR_NS))
        elif action == "failover":
            cluster.kill((await cluster.leading_replica()).host)
            cluster.start_replica(DeclarativeScheduler)
        await asyncio.sleep(rng.choice([0.01, 0.5, 3]) * rng.random())
    scheduler = await cluster.scheduler()
    scheduler.replica_sets.apply("web", spec_of("serve last", 0.1, volumes=data), 4)
    await reaches(cluster, scheduler, "done")
    assert commands(cluster) == ["serve last"] * 4 and drained not in hosts(cluster)
    assert min(lowest) >= min(4 * fraction, 3 if data else 4)
    homes = [each.home for each in scheduler.instances.values() if each.home]
    assert sum(len(agent.volumes) for agent in cluster.agents) == len(homes)
