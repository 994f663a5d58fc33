"""The rows that the schedulers supply for `GET /quorate/workloads`, in a simulated cluster."""

import asyncio

from protocol.messages.values import TaskReason, TaskState
from quorate.testing import simulate
from schedulers.sdk.http import workloads
from schedulers.sdk.workloads import WORKLOADS_PATH
from tests.unit.schedulers.aurora.harness import Aurora, job
from tests.unit.schedulers.batch.harness import scenario
from tests.unit.schedulers.elastic.harness import Elastic
from tests.unit.schedulers.services.harness import app_of, started


async def rows(client, query=""):
    response = await client.http.get(f"{WORKLOADS_PATH}?{query}")
    assert response.is_success, response.text
    return response.json()["workloads"]


def crash(task):
    task.end(TaskState.FAILED, TaskReason.COMMAND_EXITED, exit_code=1)
    return task.task_id


def counts(row):
    return row["state"], row["running"], row["wanted"]


@scenario()
async def test_long_batch_queue_is_cut_after_the_running_jobs(cluster, batch):
    waiting = [{"command": "run", "cpus": 4, "constraints": ["rack=r9"]}] * workloads.ROWS_MAX
    await batch.call("POST", "/v1/jobs", {"jobs": waiting})
    array = await batch.submit(array="1-6", cpus=1)
    await batch.until_running(web=4)
    listed = await batch.call("GET", WORKLOADS_PATH)
    first, second, *_ = listed["workloads"]
    assert (len(listed["workloads"]), listed["omitted"]) == (workloads.ROWS_MAX, 1)
    assert (first["name"], counts(first), first["taskIds"]) == (array, ("running", 4, 6), [])
    assert "rack=r9" in second["reason"]
    [named] = await rows(batch, "name=web")
    assert sorted(named["taskIds"]) == sorted(each.task_id for each in cluster.tasks)
    assert await rows(batch, "name=") == await rows(batch, "role=other") == []


def test_aurora_jobs():
    async def play(cluster):
        aurora = await Aurora(cluster).start()
        await aurora.create(job(instances=2))
        [row] = await rows(aurora, "name=web")
        assert (row["name"], row["role"]) == ("c/web-team/prod/web", "web-team")
        assert counts(row) == ("running", 2, 2)
        assert sorted(row["taskIds"]) == sorted(each.task_id for each in cluster.tasks)
        failed = crash(cluster.tasks[0])
        await cluster.until(lambda: len(cluster.tasks) == 2)
        [row] = await rows(aurora)
        assert (row["restarts"], row["failedTaskId"]) == (1, failed)
        await aurora.create(job("large", cpu=4), waits=False)
        [row] = await rows(aurora, "name=large")
        assert counts(row) == ("pending", 0, 1)
        assert row["reason"]

    simulate(play, agents=1)


def test_elastic_cluster_counts_its_head_and_its_nodes():
    async def play(cluster):
        elastic = await Elastic(cluster).start()
        await elastic.create()
        await elastic.flex("up", profile="one")
        await asyncio.sleep(10)
        [row] = await rows(elastic, "name=pool")
        assert counts(row) == ("running", len(cluster.tasks), len(cluster.tasks))
        assert row["taskIds"][0] == elastic.scheduler.clusters["pool"].head.launch.task_ids[0]
        failed = crash(elastic.nodes()[0])
        await asyncio.sleep(1)
        [row] = await rows(elastic)
        assert (row["restarts"], row["failedTaskId"]) == (1, failed)

    simulate(play, agents=1)


def test_stateful_set_is_listed_apart_from_services():
    async def play(cluster):
        api = await started(cluster)
        await api.apply(app_of("/web", instances=1))
        volumes = [{"containerPath": "data", "persistent": {"size": 100}}]
        definition = app_of("/db", "serve db", instances=2, container={"volumes": volumes})
        await api.call("POST", "/v2/quorate/stateful", definition)
        await asyncio.sleep(60)
        failed = crash(next(each for each in cluster.tasks if "db" in each.task_id))
        await asyncio.sleep(60)
        [row] = (await api.get(f"{WORKLOADS_PATH}?kind=stateful"))["workloads"]
        assert (row["name"], row["alias"], counts(row)) == ("/db", "db", ("running", 2, 2))
        assert (row["restarts"], row["failedTaskId"]) == (1, failed)

    simulate(play, agents=2)
