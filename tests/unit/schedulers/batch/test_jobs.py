"""The life cycle of batch jobs: arrays, priorities, retries, cancellation and failover."""

import asyncio
import random

from protocol.messages.values import TaskReason, TaskState
from schedulers.batch import history, outcomes
from schedulers.batch import job as job_module
from tests.unit.schedulers.batch.harness import scenario, variable


@scenario()
async def test_array_runs_each_index_once_and_names_the_failed_ones(cluster, batch):
    def behave(task):
        assert len(cluster.tasks) <= 2
        task.after(1, lambda: task.exit(3 * (variable(task, "BATCH_INDEX") in ("7", "8", "20"))))

    cluster.on_launch = behave
    job = await batch.ended(await batch.submit(array="20,0-4:2,7-9", maxParallel=2))
    assert sorted(int(variable(t, "BATCH_INDEX")) for t in cluster.launches) == [
        0,
        2,
        4,
        7,
        8,
        9,
        20,
    ]
    assert (job["state"], job["failedIndexes"], job["counts"]["succeeded"]) == (
        "failed",
        "7-8,20",
        4,
    )
    assert (await batch.status("1.20"))["elements"][0]["attempts"][0]["exitCode"] == 3
    assert (await batch.status("1.9"))["state"] == "succeeded"


@scenario()
async def test_jobs_start_by_priority_and_then_by_submission(cluster, batch):
    blocker = await batch.submit(cpus=4)
    await batch.until_running(web=1)
    for name, priority, cpus in (
        ("low", 1, 4),
        ("first", 50, 3),
        ("second", 50, 4),
        ("high", 99, 4),
    ):
        await batch.submit(command="sleep 0.5", name=name, priority=priority, cpus=cpus)
    assert "earlier jobs of web: 3" in (await batch.status(2))["reason"]
    await batch.cancel(blocker)
    await batch.ended(2)
    assert [t.description.name for t in cluster.launches[1:]] == ["high", "first", "second", "low"]


@scenario()
async def test_job_that_fits_no_agent_blocks_nothing_and_starts_on_a_new_one(cluster, batch):
    await asyncio.sleep(3)
    for cpus in range(5, 30):
        await batch.submit(command="true", cpus=cpus, priority=100)
    assert (await batch.ended(await batch.submit(command="true")))["state"] == "succeeded"
    assert "would not fit an empty cluster" in (await batch.status(1))["reason"]
    cluster.add_agent("cpus:5;mem:1GiB")
    assert (await batch.ended(1))["state"] == "succeeded"


@scenario()
async def test_own_failures_use_up_the_retries_with_growing_delays(cluster, batch):
    job_id = await batch.submit(command="exit 7", retries=2, retryDelaySeconds=5)
    await cluster.until(lambda: batch.scheduler.jobs[1].state.name == "RETRYING")
    await batch.fail_over()
    job = await batch.ended(job_id)
    first, second, third = (task.started_at for task in cluster.launches)
    assert second - first >= 5
    assert third - second >= 10
    assert [variable(task, "BATCH_ATTEMPT") for task in cluster.launches] == ["1", "2", "3"]
    assert (job["state"], job["elements"][0]["failures"]) == ("failed", 3)


@scenario()
async def test_time_limit_is_a_failure_of_the_job(cluster, batch):
    job = await batch.ended(await batch.submit(maxRuntimeSeconds=2))
    assert (job["state"], len(cluster.launches)) == ("failed", 1)


@scenario(agents=3)
async def test_faults_of_the_cluster_use_up_no_retries(cluster, batch):
    job_id = await batch.submit(retries=0)
    faults = (
        lambda task: task.end(TaskState.KILLED, TaskReason.PREEMPTED),
        lambda task: task.end(TaskState.KILLED, TaskReason.AGENT_DRAINING),
        lambda task: task.end(TaskState.FAILED, TaskReason.SUPERVISOR_LOST),
        lambda task: cluster.kill(task.agent.name),
        lambda task: task.exit(0),
    )
    for fault in faults:
        (task,) = await cluster.until(lambda: cluster.tasks, 600)
        fault(task)
    job = await batch.ended(job_id)
    (element,) = job["elements"]
    assert job["state"] == "succeeded"
    assert (element["failures"], element["preemptions"], element["losses"]) == (0, 2, 2)


def test_job_that_is_lost_again_and_again_fails(monkeypatch):
    monkeypatch.setattr(outcomes, "LOSSES_MAX", 3)

    @scenario()
    async def play(cluster, batch):
        cluster.on_launch = lambda task: task.end(TaskState.FAILED, TaskReason.SUPERVISOR_LOST)
        job = await batch.ended(await batch.submit())
        assert (job["state"], len(cluster.launches)) == ("failed", 3)

    play()


def test_array_with_many_elements_in_their_retry_delay_starts_no_others(monkeypatch):
    monkeypatch.setattr(job_module, "RETRYING_MAX", 4)

    @scenario()
    async def play(cluster, batch):
        await batch.submit(command="false", array="1-100", cpus=4, retries=1, retryDelaySeconds=60)
        await asyncio.sleep(10)
        assert len(cluster.launches) == 4

    play()


@scenario()
async def test_cancellation_covers_queued_retrying_and_running_elements(cluster, batch):
    job_id = await batch.submit(array="1-3000", retries=5, retryDelaySeconds=5)
    await batch.until_running(web=4)
    assert await batch.cancel("1.2", "1.5") == ["1.2", "1.5"]
    cluster.tasks[0].exit(1)
    await cluster.until(lambda: len(cluster.launches) == 6)
    assert sorted(variable(task, "BATCH_INDEX") for task in cluster.tasks) == ["3", "4", "6", "7"]
    await batch.cancel(job_id)
    await batch.fail_over()
    job = await batch.ended(job_id)
    await asyncio.sleep(10)
    assert (job["state"], job["counts"]["cancelled"]) == ("cancelled", 3000)
    assert (cluster.tasks, len(cluster.launches)) == ([], 6)
    assert await batch.cancel(job_id) == []
    assert await batch.call("GET", "/v1/users") == []


@scenario(agents=2)
async def test_failovers_neither_lose_nor_repeat_an_element(cluster, batch):
    rng = random.Random(1)
    cluster.on_launch = lambda task: task.after(rng.uniform(0.01, 1), task.exit)
    ids = [await batch.submit(owner, array="1-60") for owner in ("web", "data")]
    for _ in range(6):
        await asyncio.sleep(rng.uniform(0, 0.5))
        await batch.fail_over()
    for job_id in ids:
        assert (await batch.ended(job_id))["counts"]["succeeded"] == 60
    ran = [(task.description.name, variable(task, "BATCH_INDEX")) for task in cluster.launches]
    assert len(ran) == len(set(ran)) == 120


def test_history_is_bounded_and_ids_are_not_reused(monkeypatch):
    monkeypatch.setattr(history, "ENDED_JOBS_MAX", 2)
    monkeypatch.setattr(history, "ENDED_RUNS_MAX", 3)

    @scenario()
    async def play(cluster, batch):
        for number in range(4):
            await batch.ended(await batch.submit(command="true", array="1-2", key=f"k{number}"))
        await asyncio.sleep(3)
        await batch.fail_over()
        assert (list(batch.scheduler.jobs), len(batch.scheduler.jobs.runs)) == ([3, 4], 3)
        assert (await batch.status(3))["counts"]["succeeded"] == 2
        assert (await batch.http.get("/v1/jobs/1")).status_code == 404
        assert await batch.submit(key="k0") == "5"

    play()
