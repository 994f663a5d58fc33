"""A cluster keeps its role, and a role's clusters and nodes stay within its room."""

import asyncio

import pytest

from protocol.messages.values import TaskReason, TaskState
from tests.unit.schedulers.elastic.harness import PROFILES, Elastic
from tests.unit.schedulers.sdk.harness import scenario

LARGE = {"DATA": "x" * 5_000}


@scenario()
async def test_a_cluster_without_a_role_keeps_its_first_one(cluster):
    elastic = await Elastic(cluster, roles=("web", "data")).start()
    await elastic.create()
    cluster.kill(elastic.leader.host)
    elastic = await Elastic(cluster, roles=("data", "web")).start()
    await elastic.create(environment={"MODE": "new"})
    await elastic.create(role="web")
    await elastic.flex("up")
    await cluster.until(elastic.nodes)
    assert {task.role for task in cluster.tasks} == {"web"}


@scenario()
async def test_one_role_cannot_take_all_clusters(cluster, monkeypatch):
    monkeypatch.setattr("schedulers.elastic.api.clusters.CLUSTERS_MAX", 1)
    elastic = await Elastic(cluster, roles=("web", "data")).start()
    await elastic.create("first")
    body = {"name": "second", "kind": "model", "profiles": PROFILES}
    assert (await elastic.http.post("/v1/clusters", json=body)).status_code == 409
    await elastic.create("second", role="data")


@scenario()
async def test_nodes_stay_within_the_room_of_their_role(cluster, monkeypatch):
    monkeypatch.setattr("schedulers.sdk.room.CAPACITY_BYTES", 64 << 10)
    elastic = await Elastic(cluster).start()
    await elastic.create(environment=LARGE)
    refusal = await elastic.http.put("/api/cluster/flexup", json={"instances": 50})
    assert (refusal.status_code, len(elastic.scheduler.clusters["pool"].nodes)) == (409, 0)
    with pytest.raises(AssertionError, match="storage is full for the role default"):
        await elastic.create(scaling={"min_nodes": 500, "max_nodes": 500}, environment=LARGE)
    await elastic.create(scaling={"max_nodes": 500}, environment=LARGE, one_per_agent=False)
    elastic.system.waiting = 500
    await asyncio.sleep(10)
    assert 0 < len(elastic.scheduler.clusters["pool"].nodes) < 500
    assert "storage is full" in (await elastic.status())["problems"][-1]
    assert elastic.scheduler.store.free_bytes("default") >= 0
    await elastic.call("DELETE", "/v1/clusters/pool")
    await cluster.until(lambda: not elastic.scheduler.clusters)


@scenario()
async def test_lost_node_is_replaced_although_the_room_is_full(cluster, monkeypatch):
    monkeypatch.setattr("schedulers.sdk.room.CAPACITY_BYTES", 64 << 10)
    elastic = await Elastic(cluster).start()
    await elastic.create(scaling={"min_nodes": 1})
    (node,) = await cluster.until(elastic.nodes)
    store = elastic.scheduler.store
    filler = store.table("filler", bytes, role_of=lambda *_: "default")
    filler["all"] = bytes(store.free_bytes("default"))
    node.end(TaskState.FAILED, TaskReason.AGENT_RESTARTED)
    await cluster.until(elastic.nodes)


@scenario()
async def test_a_reboot_is_no_failure_of_a_node(cluster):
    elastic = await Elastic(cluster).start()
    await elastic.create()
    await elastic.flex("up")
    (node,) = await cluster.until(elastic.nodes)
    node.end(TaskState.FAILED, TaskReason.AGENT_RESTARTED)
    await cluster.until(elastic.nodes)
    assert elastic.scheduler.clusters["pool"].record.failure is None
