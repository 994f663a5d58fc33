"""An update whose new version does not become available keeps the old version running."""

import asyncio

import pytest

from protocol.messages.operator import DrainAgent
from protocol.messages.values import TaskReason, TaskState
from quorate.testing.agent import run_command
from schedulers.sdk import UpdatePolicy, VolumeSpec
from tests.unit.schedulers.sdk.harness import reaches, scenario, serving, spec_of, started

VOLUMES = (VolumeSpec("data", 1 << 20),)


def never_ready(task):
    if task.description.command[-1] == "bad":
        task.report(reason=TaskReason.CHECKED, message="check failed: HTTP status 404")
    else:
        run_command(task)


def tasks_of(cluster, version):
    return [task for task in cluster.tasks if task.description.command[-1] == version]


async def stuck(cluster, count, policy=None, **fields):
    cluster.on_launch = never_ready
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of("serve v1", **fields), count)
    await reaches(cluster, scheduler, "done")
    scheduler.replica_sets.apply("web", spec_of("serve bad", **fields), count, policy)
    await cluster.until(lambda: tasks_of(cluster, "bad"))
    await asyncio.sleep(2)
    return scheduler


@pytest.mark.parametrize(
    ("policy", "fields", "kept"),
    [
        (UpdatePolicy(), {}, 4),
        (UpdatePolicy(canaries=1), {}, 4),
        (UpdatePolicy(min_available=0.5, max_surge=0), {}, 2),
        (UpdatePolicy(), {"volumes": VOLUMES}, 3),
    ],
)
@scenario()
async def test_lost_old_instances_return_with_the_old_version(cluster, policy, fields, kept):
    scheduler = await stuck(cluster, 4, policy, **fields)
    for _ in range(2):
        assert serving(cluster) == kept
        for task in tasks_of(cluster, "v1"):
            task.exit(1)
        await asyncio.sleep(6)
    assert serving(cluster) == len(tasks_of(cluster, "v1")) == kept
    scheduler.replica_sets.apply("web", spec_of("serve v2", **fields), 4)
    await reaches(cluster, scheduler, "done")
    assert len(cluster.tasks) == len(tasks_of(cluster, "v2")) == 4


@scenario(agents=1)
async def test_waiting_new_instances_do_not_take_the_room_of_a_lost_old_one(cluster):
    await stuck(cluster, 3, cpus=1)
    tasks_of(cluster, "v1")[0].exit(1)
    await asyncio.sleep(8)
    assert (serving(cluster), len(tasks_of(cluster, "bad"))) == (3, 1)


@scenario()
async def test_drain_moves_old_instances_with_the_old_version(cluster):
    await stuck(cluster, 2)
    agent = tasks_of(cluster, "v1")[0].agent
    await cluster.ask(DrainAgent(agent_id=agent.name, deadline_ns=600 * 10**9))
    await cluster.until(lambda: not agent.tasks or serving(cluster) < 2)
    assert (agent.tasks, serving(cluster)) == ([], 2)


@scenario(agents=1)
async def test_correction_gets_the_room_of_old_instances_that_do_not_work(cluster):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of("serve v1", cpus=4), 1)
    await reaches(cluster, scheduler, "done")
    cluster.on_launch = lambda task: None
    cluster.tasks[0].exit(1)
    await asyncio.sleep(5)
    cluster.on_launch = run_command
    scheduler.replica_sets.apply("web", spec_of("serve v2", cpus=4), 1)
    await reaches(cluster, scheduler, "done")


@scenario()
async def test_update_without_progress_fails_with_the_result_of_the_check(cluster):
    scheduler = await stuck(cluster, 2, UpdatePolicy(progress_deadline_s=10))
    assert scheduler.replica_sets.why_waiting("web") == "check failed: HTTP status 404"
    await reaches(cluster, scheduler, "rolled_back")
    message = "the update made no progress for 10 s: check failed: HTTP status 404"
    assert scheduler.replica_sets["web"].message == message


@scenario()
async def test_long_update_that_makes_progress_meets_no_deadline(cluster):
    scheduler = await started(cluster)
    scheduler.replica_sets.apply("web", spec_of("serve v1"), 8)
    await reaches(cluster, scheduler, "done")
    began = cluster.now()
    policy = UpdatePolicy(batch_size=1, progress_deadline_s=3)
    scheduler.replica_sets.apply("web", spec_of("serve v2"), 8, policy)
    await reaches(cluster, scheduler, "done")
    assert cluster.now() - began > 6


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (TaskState.FAILED, TaskReason.AGENT_RESTARTED),
        (TaskState.KILLED, TaskReason.PREEMPTED),
        (TaskState.DROPPED, TaskReason.LAUNCH_FAILED),
    ],
)
@scenario()
async def test_acts_of_the_cluster_do_not_count_as_failures(cluster, state, reason):
    scheduler = await stuck(cluster, 1, UpdatePolicy(max_failures=0))
    tasks_of(cluster, "bad")[0].end(state, reason)
    await asyncio.sleep(3)
    web = scheduler.replica_sets["web"]
    assert (web.state, web.failures) == ("updating", 0)
