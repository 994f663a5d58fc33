"""A job keeps its role, the cluster's acts use up no attempts, and a full store refuses jobs."""

import asyncio

import pytest

from protocol.messages.values import TaskReason, TaskState
from tests.unit.schedulers.aurora.harness import Aurora, job
from tests.unit.schedulers.sdk.harness import scenario

SHOP = "/v1/jobs/c/shop/prod/web"


async def restart_with(aurora, *roles, forgets_roles=False):
    if forgets_roles:  # Release 0.2.0 stores no roles.
        aurora.scheduler.store.table("roles", str).clear()
        await aurora.scheduler.store.flush()
    aurora.cluster.kill(aurora.leader.host)
    return await Aurora(aurora.cluster, roles=roles).start()


@pytest.mark.parametrize("is_from_release", [False, True])
@pytest.mark.parametrize("roles", [("data-team", "web-team"), ("web-team", "shop")])
@scenario()
async def test_a_job_keeps_its_role_when_the_flags_change(cluster, roles, is_from_release):
    aurora = await Aurora(cluster).start()
    await aurora.create(job(role="shop"))
    nightly = job("nightly", role="shop", service=False, cron_schedule="0 2 * * *")
    await aurora.call("POST", "/v1/cron", {"job": nightly})
    aurora = await restart_with(aurora, *roles, forgets_roles=is_from_release)
    await aurora.update(job(role="shop", command="new"))
    await cluster.until(lambda: aurora.running() == ["new 0"])
    assert (await aurora.call("GET", SHOP))["role"] == "web-team/preemptible"
    instances = aurora.scheduler.instances
    assert {instances.role_of(each.spec_id) for each in instances.values()} == {
        "web-team/preemptible"
    }
    if not (is_from_release and "shop" in roles):  # Without instances, the flags decide once.
        assert aurora.scheduler.jobs.role_of("c/shop/prod/nightly") == "web-team"


@scenario()
async def test_an_ended_job_is_created_again_in_its_own_new_role_without_its_history(cluster):
    aurora = await Aurora(cluster).start()
    await aurora.update(job(role="shop"))
    await cluster.until(lambda: not aurora.scheduler.updates.active)
    await aurora.call("POST", f"{SHOP}/kill", {})
    await cluster.until(lambda: not aurora.scheduler.instances)
    aurora = await restart_with(aurora, "web-team", "shop")
    await aurora.create(job(role="shop"))
    assert (await aurora.call("GET", SHOP))["role"] == "shop/preemptible"
    assert await aurora.call("GET", f"{SHOP}/updates") == []


@scenario()
async def test_a_schedule_in_a_removed_role_waits_and_can_be_removed(cluster):
    aurora = await Aurora(cluster).start()
    definition = job(service=False, cron_schedule="* * * * *")
    await aurora.call("POST", "/v1/cron", {"job": definition})
    aurora = await restart_with(aurora, "data-team")
    await asyncio.sleep(65)
    assert await aurora.states() == ["PENDING"]
    assert not cluster.launches
    assert (await aurora.call("GET", "/quorate/storage"))["lost_roles"] == ["web-team"]
    refusal = await aurora.call("POST", "/v1/cron", {"job": definition}, status=409)
    assert "--role web-team" in refusal["message"]
    await aurora.call("POST", "web/kill", {})
    assert await aurora.states() == []


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        (TaskState.FAILED, TaskReason.AGENT_RESTARTED),
        (TaskState.KILLED, TaskReason.PREEMPTED),
        (TaskState.DROPPED, TaskReason.LAUNCH_FAILED),
    ],
)
@scenario()
async def test_the_clusters_acts_use_up_no_attempt_of_a_batch_job(cluster, state, reason):
    aurora = await Aurora(cluster).start()
    await aurora.create(job(service=False, max_task_failures=1))
    cluster.tasks[0].end(state, reason)
    await cluster.until(lambda: len(cluster.launches) == 2)
    cluster.tasks[0].exit(1)
    await asyncio.sleep(5)
    assert await aurora.states() == ["FAILED"]


@scenario()
async def test_a_reboot_does_not_fail_an_update(cluster):
    aurora = await Aurora(cluster).start()
    await aurora.create(job())
    await aurora.update(job(command="new"))
    await cluster.until(lambda: aurora.running() == ["new 0"])
    cluster.tasks[0].end(TaskState.FAILED, TaskReason.AGENT_RESTARTED)
    assert (await aurora.finish_update())["status"] == "ROLLED_FORWARD"


def large(name, **fields):
    return job(name, command=f"{name} {'x' * 60_000}", **fields)


@scenario()
async def test_a_full_role_is_refused_until_it_kills_jobs_and_leaves_room_for_others(
    cluster, monkeypatch
):
    monkeypatch.setattr("schedulers.sdk.room.CAPACITY_BYTES", 1 << 20)
    aurora = await Aurora(cluster).start()
    for number in range(12):
        await aurora.create(large(f"job{number}"))
    refusal = await aurora.call("POST", "/v1/jobs", {"job": large("late")}, status=409)
    assert "remove workloads" in refusal["message"]
    await aurora.create(large("other", role="data-team"))
    for name in ("job0", "job1"):  # The other role's job has lowered this role's limit.
        await aurora.call("POST", f"{name}/kill", {})
    await cluster.until(lambda: len(aurora.scheduler.instances) == 11)
    await aurora.create(large("late"))


@scenario()
async def test_the_instances_of_schedules_count_before_they_exist(cluster, monkeypatch):
    monkeypatch.setattr("schedulers.sdk.room.CAPACITY_BYTES", 1 << 20)
    aurora = await Aurora(cluster).start()
    first, second = (
        {"job": job(name, service=False, instances=500, cron_schedule="0 2 * * *")}
        for name in ("first", "second")
    )
    await aurora.call("POST", "/v1/cron", first)
    await aurora.call("POST", "/v1/cron", second, status=409)
