"""Replicas under kills, pauses and partitions."""

import asyncio
import random
from collections import Counter

import pytest

from protocol.errors import Denied
from protocol.messages.operator import RemoveFramework
from quorate.testing import simulate
from schedulers.sdk import DeclarativeScheduler, LeadershipLostError, UpdatePolicy, persistence
from tests.support.effort import effort
from tests.unit.schedulers.sdk.harness import commands, reaches, scenario, serving, spec_of, started


@scenario()
async def test_standby_takes_over_without_touching_a_task(cluster):
    scheduler = await started(cluster, replicas=2)
    scheduler.replica_sets.apply("web", spec_of(), 5)
    await reaches(cluster, scheduler, "done")
    await scheduler.store.flush()
    cluster.kill((await cluster.leading_replica()).host)
    cluster.tasks[0].exit(1)  # while no replica leads
    killed_at = cluster.now()
    successor = await cluster.scheduler()
    assert cluster.now() - killed_at < 3
    await asyncio.sleep(10)
    assert (len(cluster.launches), len(cluster.tasks)) == (6, 5)
    assert successor.framework_id == scheduler.framework_id


@scenario()
async def test_deposed_replica_cannot_write_and_returns_to_standby(cluster):
    old = await started(cluster, replicas=2)
    paused = await cluster.leading_replica()
    cluster.pause(paused.host, 5)
    successor = await cluster.leading_replica()
    old.instances.declare("stale", spec_of())
    with pytest.raises(LeadershipLostError):
        await old.store.flush()
    cluster.kill(successor.host)
    assert await cluster.leading_replica() is paused
    assert not paused.scheduler.instances and not cluster.launches


@scenario(agents=0)
async def test_tables_survive_large_commits_and_snapshots(cluster, monkeypatch):
    monkeypatch.setattr(persistence, "SNAPSHOT_AFTER_BYTES", 500_000)
    expected, rng = {}, random.Random(1)
    for _ in range(4):
        scheduler = await started(cluster)
        table = scheduler.store.table("blobs", bytes)
        assert dict(table) == expected
        for size in (10, 300_000, 10):
            key = str(rng.randrange(4))
            table[key] = expected[key] = rng.randbytes(size)
            await scheduler.store.flush()
        del table[key], expected[key]
        await scheduler.store.flush()
        cluster.kill((await cluster.leading_replica()).host)


def test_teardown_by_an_operator_ends_the_replica():
    async def play(cluster):
        scheduler = await started(cluster)
        await cluster.ask(RemoveFramework(framework_id=scheduler.framework_id))
        await cluster.until(lambda: False)

    with pytest.raises(Denied):
        simulate(play)


async def disturb(cluster):
    rng = cluster.rng
    replica, master = (await cluster.leading_replica()).host, await cluster.leading_master()
    await asyncio.sleep(rng.choice([0.001, 0.01, 0.5]) * rng.random())
    match rng.choice(["kill", "kill", "pause", "isolate", "kill master"]):
        case "kill":
            cluster.kill(replica)
            cluster.start_replica(DeclarativeScheduler)
        case "pause":
            cluster.pause(rng.choice([replica, master]), rng.uniform(0.5, 4))
        case "isolate":
            cluster.isolate(rng.choice([replica, master]))
            await asyncio.sleep(rng.uniform(0.5, 4))
            cluster.heal()
        case "kill master":
            cluster.kill(master)
            await asyncio.sleep(1)
            cluster.start_master(master)


@pytest.mark.parametrize("seed", range(effort(4, 100)))
@scenario(masters=3)
async def test_faults_lose_no_availability_and_run_each_job_once(cluster, seed):
    scheduler = await started(cluster, replicas=2)
    scheduler.replica_sets.apply("web", spec_of("serve 0"), 4)
    await reaches(cluster, scheduler, "done")
    fewest = []

    async def watch():
        await cluster.until(lambda: fewest.append(serving(cluster)), timeout_s=10_000)

    cluster.spawn("watcher", watch())
    for number in range(1, 7):
        while True:
            scheduler = await cluster.scheduler()
            scheduler.replica_sets.apply("web", spec_of(f"serve {number}"), 4, UpdatePolicy(1, 0.5))
            scheduler.instances.declare(f"job-{number}", spec_of("true", checks=(), restarts=False))
            try:
                await scheduler.store.flush()
                break
            except LeadershipLostError:
                continue
        await disturb(cluster)
    await asyncio.sleep(20)
    scheduler = await cluster.scheduler()
    assert scheduler.replica_sets["web"].state == "done"
    assert commands(cluster) == ["serve 6"] * 4
    assert min(fewest) == 4
    jobs = Counter(task.task_id.split(".")[0] for task in cluster.launches if "job" in task.task_id)
    assert jobs == {f"job-{number}": 1 for number in range(1, 7)}
    assert all(
        each.last.status.state.name == "FINISHED" for each in scheduler.instances.in_group("")
    )


@scenario()
async def test_replica_registers_once_more_after_the_framework_was_removed(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of())
    await cluster.until(lambda: scheduler.instances["a"].is_available)
    cluster.kill("s1")
    await cluster.ask(RemoveFramework(framework_id=scheduler.framework_id))
    successor = await started(cluster)
    await cluster.until(lambda: len(cluster.launches) == 2)
    cluster.pause("s2", 5)
    assert (await cluster.scheduler()).framework_id == successor.framework_id
    await asyncio.sleep(10)
    assert (len(cluster.launches), len(cluster.tasks)) == (2, 1)
