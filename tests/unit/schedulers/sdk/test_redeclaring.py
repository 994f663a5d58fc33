"""Instances that change while they run: new versions, removal, groups of tasks, and hooks."""

import asyncio
from dataclasses import replace

import pytest
from msgspec import structs

from protocol.messages.operator import ListReservations, SetQuota
from protocol.messages.values import Quantity, TaskReason, TaskState
from schedulers.sdk import DeclarativeScheduler, PlacementRule, UpdatePolicy, VolumeSpec, volumes
from tests.unit.schedulers.sdk.harness import commands, hosts, reaches, scenario, spec_of, started

DATA = (VolumeSpec("data", 1 << 30),)


def pod(**fields):
    return structs.replace(spec_of(**fields), tasks=spec_of().tasks * 2)


@pytest.mark.parametrize("is_removed", [False, True])
@scenario(agents=1)
async def test_new_declaration_of_a_running_job_runs_once(cluster, is_removed):
    instances = (await started(cluster)).instances
    instances.declare("a", spec_of("sleep 5", restarts=False))
    await cluster.until(lambda: instances["a"].is_available)
    if is_removed:
        instances.remove("a")
    instances.declare("a", spec_of("sleep 5" if is_removed else "true", restarts=False))
    await cluster.until(lambda: instances["a"].is_finished)
    assert instances["a"].last.status.state == TaskState.FINISHED
    assert len(cluster.launches) == 2


@scenario(agents=1)
async def test_removal_deletes_the_volumes_even_if_the_name_is_declared_again(cluster):
    instances = (await started(cluster)).instances
    instances.declare("db", spec_of(volumes=DATA))
    await cluster.until(lambda: instances["db"].is_available)
    old = set(cluster.agents[0].volumes)
    with pytest.raises(ValueError, match="cannot change"):
        instances.declare("db", spec_of())
    instances.remove("db")
    instances.declare("db", spec_of(volumes=DATA))
    await asyncio.sleep(15)
    assert instances["db"].is_available and old.isdisjoint(cluster.agents[0].volumes)
    assert len((await cluster.ask(ListReservations())).reservations) == 1


@scenario(agents=1)
async def test_release_of_volumes_that_are_already_gone_is_forgotten(cluster, monkeypatch):
    monkeypatch.setattr(volumes, "MISSING_S_MAX", 3)
    scheduler = await started(cluster)
    releases = scheduler.store.table("sdk.releases", volumes.Home)
    releases["old"] = volumes.Home("a1", "a1", "old", scheduler.term.framework.roles[0])
    scheduler.instances.declare("a", spec_of())
    await cluster.until(lambda: not releases, timeout_s=20)


@scenario(agents=1)
async def test_volumes_keep_their_role(cluster):
    cluster.start_replica(DeclarativeScheduler, cluster.framework(roles=("x", "y")))
    instances = (await cluster.scheduler()).instances
    for role in "xy":
        instances.declare("db", spec_of(f"serve {role}", volumes=DATA, role=role))
        instances.declare(role, spec_of("other", role=role))
        await cluster.until(lambda role=role: f"serve {role}" in commands(cluster), timeout_s=10)
    await cluster.until(lambda: len(cluster.tasks) == 3)


@scenario(agents=1)
async def test_instances_wait_for_quota_and_volumes_are_released_at_the_limit(cluster):
    cluster.start_replica(DeclarativeScheduler, cluster.framework(roles=("x",)))
    scheduler = await cluster.scheduler()
    await cluster.ask(SetQuota(role="x", limit=(Quantity("cpus", 1000),)))
    scheduler.replica_sets.apply("web", spec_of(volumes=DATA), 3)
    await asyncio.sleep(10)
    assert len(cluster.launches) == len(cluster.agents[0].volumes) == 2
    assert "quota" in scheduler.instances.why_pending("web.2")
    scheduler.replica_sets.remove("web")
    await cluster.until(lambda: not cluster.agents[0].volumes)


@scenario(agents=1)
async def test_refused_first_launch_leaves_no_volume(cluster):
    scheduler = await started(cluster)
    bad = replace(spec_of().tasks[0], kill_signal=999)
    scheduler.replica_sets.apply("web", structs.replace(spec_of(volumes=DATA), tasks=(bad,)), 2)
    await reaches(cluster, scheduler, "failed")
    scheduler.replica_sets.apply("web", spec_of(volumes=DATA), 2)
    await reaches(cluster, scheduler, "done")
    assert len(cluster.agents[0].volumes) == 2


@scenario(agents=2)
async def test_rules_count_instances_with_volumes_of_every_version(cluster):
    scheduler = await started(cluster)
    fields = {"volumes": DATA, "rules": (PlacementRule("max_per", limit=1),)}
    scheduler.replica_sets.apply("web", spec_of(**fields), 2)
    await reaches(cluster, scheduler, "done")
    scheduler.replica_sets.apply("web", spec_of("serve v2", **fields), 3, UpdatePolicy(0.3))
    await asyncio.sleep(10)
    assert hosts(cluster) == ["a1", "a2"]
    cluster.add_agent()
    await reaches(cluster, scheduler, "done")
    assert hosts(cluster) == ["a1", "a2", "a3"]


@scenario(agents=1)
async def test_any_task_of_a_group_decides_its_result(cluster):
    instances = (await started(cluster)).instances
    instances.declare("service", pod())
    await cluster.until(lambda: instances["service"].is_available)
    cluster.tasks[1].fail_health_check()
    await cluster.until(lambda: instances["service"].last)
    assert instances["service"].failures == 1
    instances.remove("service")
    instances.declare("job", pod(restarts=False))
    await cluster.until(lambda: instances["job"].is_available)
    cluster.tasks[0].exit(0)
    await asyncio.sleep(3)
    instances.stop("job")
    await cluster.until(lambda: instances["job"].is_finished)
    assert instances["job"].last.status.state == TaskState.KILLED


@scenario(agents=1)
async def test_launch_that_the_agent_rejects_backs_off(cluster):
    cluster.on_launch = lambda task: task.end(TaskState.DROPPED, TaskReason.LAUNCH_FAILED)
    (await started(cluster)).instances.declare("a", spec_of())
    await asyncio.sleep(5)
    assert len(cluster.launches) == 3


class RemovesFailedSets(DeclarativeScheduler):
    def replica_set_changed(self, before, after):
        if after is not None and after.state == "failed":
            self.replica_sets.remove(after.name)


class RemovesNewSets(DeclarativeScheduler):
    def instance_changed(self, before, after):
        if before is None:
            self.replica_sets.remove(after.group)


@pytest.mark.parametrize("kind", [RemovesFailedSets, RemovesNewSets])
@scenario(agents=1)
async def test_hook_may_remove_the_set_that_it_hears_about(cluster, kind):
    cluster.start_replica(kind)
    scheduler = await cluster.scheduler()
    scheduler.replica_sets.apply("web", spec_of("false"), 2, UpdatePolicy(max_failures=0))
    await asyncio.sleep(5)
    assert not (scheduler.replica_sets or scheduler.instances or cluster.tasks)


@scenario(agents=1)
async def test_own_timers_do_not_replace_those_of_the_sdk(cluster):
    scheduler = await started(cluster)
    scheduler.instances.declare("a", spec_of())
    scheduler.timers.cancel("request")
    await cluster.until(lambda: cluster.tasks, timeout_s=0.5)
