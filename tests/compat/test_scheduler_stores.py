"""The current schedulers take over the stores that each release wrote in the middle of updates.

`schedulers/workloads.py` describes the state in which the release left each scheduler.
"""

import asyncio
import json
from collections import Counter
from typing import Any

import msgspec
import pytest

from . import releases_with
from .archives import extract
from .schedulers.client import SCHEDULERS, Client
from .schedulers.saved_cluster import continue_cluster
from .schedulers.workloads import AURORA, CRON, SERVICES
from .stored_state import find_differences

SETTLE_S = 60
# The time of the request and the leader's term differ, and a later release may explain more.
CHANGING = (".lastUpdated was", "discovery.index was", ".reason was '',")


@pytest.fixture(
    scope="module", params=releases_with("schedulers.tar.xz"), ids=lambda path: path.name
)
def saved(request, tmp_path_factory):
    return extract(request.param / "schedulers.tar.xz", tmp_path_factory.mktemp("schedulers"))


def running(cluster, name):
    return [task for task in cluster.tasks if task.description.name == name]


def versions(tasks):
    return Counter("v2" if " v2" in repr(task.description) else "v1" for task in tasks)


async def finish_services(cluster, client):
    assert versions(running(cluster, "/web")) == {"v1": 2, "v2": 3}
    assert versions(running(cluster, "/store")) == {"v1": 1, "v2": 2}
    await client.call("POST", f"{SERVICES}/services/canary/promote", {})
    await release_updates(cluster)
    for name, count in (("/web", 3), ("/store", 3), ("/canary", 2)):
        assert versions(running(cluster, name)) == {"v2": count}
    deployments = await client.call("GET", "/v2/deployments")
    assert [each["affectedApps"] for each in deployments] == [["/unplaced"]]
    await client.call("POST", f"{SERVICES}/services/web/rollback", {})
    await asyncio.sleep(SETTLE_S)
    assert [task.description.command[-1] for task in running(cluster, "/web")] == ["serve v1"] * 3
    return {"/web", "/store", "/canary"}


async def finish_cron(cluster, client):
    [task] = running(cluster, "extract")
    task.exit()
    await asyncio.sleep(SETTLE_S)
    for job in ("extract", "load"):
        runs = await client.call("GET", f"{CRON}/runs/{job}")
        assert [each["state"] for each in runs] == ["succeeded"] * 2
    return {"extract", "load"}


async def finish_batch(cluster, client):
    def launched(task):
        task.after(1, task.exit)

    cluster.on_launch = launched
    for task in running(cluster, "sweep"):
        task.exit()
    await asyncio.sleep(SETTLE_S)
    assert len(cluster.launches) == 3  # One element had succeeded, and two were running.
    assert (await client.call("GET", "/v1/jobs/1"))["state"] == "succeeded"
    return {"sweep"}


async def finish_aurora(cluster, client):
    name = "web-team.prod.web"
    assert versions(running(cluster, name)) == {"v1": 1, "v2": 2}
    await release_updates(cluster)
    assert versions(running(cluster, name)) == {"v2": 3}
    [update] = await client.call("GET", f"{AURORA}/web/updates")
    assert update["status"] == "ROLLED_FORWARD"
    return {name}


async def finish_elastic(cluster, client):
    assert len(running(cluster, "builds-node")) == 3
    client.ci_server.is_building = False
    await asyncio.sleep(SETTLE_S)
    nodes = (await client.call("GET", "/v1/clusters/builds"))["nodes"]
    assert sorted(each["profile"] for each in nodes) == ["double", "regular"]
    assert (len(running(cluster, "builds-node")), cluster.launches) == (2, [])
    return {"builds-node"}


async def release_updates(cluster):
    for task in cluster.tasks:
        task.pass_checks()
    await asyncio.sleep(SETTLE_S)


FINISH = {
    "services": finish_services,
    "cron": finish_cron,
    "batch": finish_batch,
    "aurora": finish_aurora,
    "elastic": finish_elastic,
}


@pytest.mark.parametrize("kind", SCHEDULERS)
def test_every_stored_field_is_loaded(saved, kind):
    recorded = msgspec.msgpack.decode((saved / "tables.msgpack").read_bytes())[kind]
    loaded = {}

    def on_load(scheduler):
        tables = {name: dict(scheduler.store.table(name, Any)) for name in recorded}
        loaded.update(msgspec.msgpack.decode(msgspec.msgpack.encode(tables)))

    continue_cluster(saved, lambda cluster: Client(cluster, kind, on_load=on_load).subscribed())
    assert find_differences(recorded, loaded) == []


@pytest.mark.parametrize("kind", SCHEDULERS)
def test_scheduler_keeps_its_tasks_and_finishes_its_update(saved, kind):
    recorded = json.loads((saved / "answers.json").read_text())[kind]

    async def scenario(cluster):
        tasks, volumes = cluster.tasks, [set(each.volumes) for each in cluster.agents]
        client = Client(cluster, kind)
        client.ci_server.is_building = True
        await client.subscribed()
        await asyncio.sleep(10)
        assert (cluster.tasks, cluster.launches) == (tasks, [])
        answers = {path: await client.call("GET", path) for path in recorded}
        differences = find_differences(recorded, answers)
        assert [each for each in differences if not any(key in each for key in CHANGING)] == []

        updated = await FINISH[kind](cluster, client)
        changed = [*cluster.launches, *(each for each in tasks if not each.is_running)]
        assert {each.description.name for each in changed} == updated
        assert [set(each.volumes) for each in cluster.agents] == volumes

    continue_cluster(saved, scenario)
