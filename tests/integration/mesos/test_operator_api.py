"""The master's operator API and legacy endpoints, on a cluster with TLS and access rules."""

import asyncio
import json
from contextlib import contextmanager

import httpx
import pytest

from protocol.credentials import load_credentials
from protocol.messages.operator import CompactLog, Done, LogCompacted, RemoveUser, SetWeight
from quorate import (
    ClusterSnapshot,
    EventStream,
    FrameworkChanged,
    TaskAdded,
    TaskChanged,
    TaskState,
)
from quorate.cli.client import ask
from quorate.gateway.mesos.operator.api import READS
from quorate.gateway.mesos.wire import codec, recordio
from tests.support.clusters import WAIT_S_MAX, wait_for
from tests.support.mesos import Scheduler, basic, mesos_cluster, scalar, task_info
from tests.support.secure_cluster import add_user

ADMIN = "operator"
HOUR_NS = 3600 * 10**9


class Operator(httpx.Client):
    def __init__(self, address, credentials, principal=ADMIN):
        self.login = basic(principal, load_credentials(credentials).secret_of(principal))
        super().__init__(base_url=f"http://{address}", headers=self.login, timeout=WAIT_S_MAX)

    def send_call(self, kind, **arguments):
        return self.post("/api/v1", json={"type": kind, kind.lower(): arguments})

    def call(self, kind, **arguments):
        response = self.send_call(kind, **arguments)
        assert response.is_success, response.text
        return response.json()[kind.lower()] if response.content else response.status_code

    def read(self, path, **query):
        return self.get(path, params=query).raise_for_status().json()

    @contextmanager
    def events(self):
        with self.stream("POST", "/api/v1", json={"type": "SUBSCRIBE"}) as response:
            decoder = recordio.Decoder(1 << 24)
            chunks = response.raise_for_status().iter_bytes()
            yield (json.loads(each) for chunk in chunks for each in decoder.feed(chunk))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with mesos_cluster(tmp_path_factory.mktemp("operator"), anonymous="", is_secure=True) as up:
        yield up


@pytest.fixture
def admin(cluster):
    with Operator(cluster.gateways[0], cluster.embedded.target.credentials) as client:
        yield client


@pytest.fixture
def agent(admin):
    return admin.read("/slaves")["slaves"][0]


@contextmanager
def running_task(address, headers, task_id, **info):
    with Scheduler(address, headers, **info) as scheduler:
        offer = scheduler.offer()
        labels = {"labels": [{"key": "team", "value": "web"}]}
        scheduler.launch(offer, task_info(offer, task_id, "sleep 600", labels=labels))
        scheduler.reach(task_id, "TASK_RUNNING")
        yield scheduler


def next_event(events, kind):
    return next(each for each in events if each["type"] == kind)[kind.lower()]


def test_task_appears_in_listings_and_in_the_stream(cluster, admin, agent):
    with admin.events() as events:
        assert len(next_event(events, "SUBSCRIBED")["get_state"]["get_agents"]["agents"]) == 1
        assert next(events) == {"type": "HEARTBEAT"}
        with running_task(cluster.gateways[0], admin.login, "web/1", name="shop") as scheduler:
            (task,) = admin.read("/master/tasks.json", task_id="web/1")["tasks"]
            assert (task["state"], task["slave_id"]) == ("TASK_RUNNING", agent["id"])
            assert task["labels"] == [{"key": "team", "value": "web"}]
            assert task["resources"] == {"cpus": 0.1, "mem": 32, "disk": 0, "gpus": 0}
            (framework,) = admin.read("/state")["frameworks"]
            assert (framework["name"], framework["tasks"]) == ("shop", [task])
            assert admin.read("/state-summary")["slaves"][0]["TASK_RUNNING"] == 1
            metrics = admin.read("/metrics/snapshot", timeout="5secs")
            assert (metrics["master/tasks_running"], metrics["master/cpus_used"]) == (1, 0.1)
            assert (metrics["master/elected"], metrics["master/mem_total"]) == (1, 2048)
            wait_for(lambda: admin.read("/frameworks")["frameworks"][0]["offers"], "an offer")
            for kind in (*READS, "GET_MASTER", "GET_FLAGS", "GET_VERSION", "GET_METRICS"):
                response = admin.post(
                    "/api/v1/operator",
                    content=codec.encode({"type": kind}, codec.PROTOBUF, "master.Call"),
                    headers={"content-type": codec.PROTOBUF, "accept": codec.PROTOBUF},
                )
                answer = codec.decode(response.content, codec.PROTOBUF, "master.Response")
                if kind in READS:
                    assert answer[kind.lower()] == admin.call(kind)
            form = {"frameworkId": scheduler.id["value"]}
            assert admin.post("/teardown", data=form).status_code == 200
        assert next_event(events, "FRAMEWORK_ADDED")["framework"]["connected"]
        assert next_event(events, "TASK_ADDED")["task"]["task_id"] == {"value": "web/1"}
        assert next_event(events, "FRAMEWORK_REMOVED")["framework_info"]["name"] == "shop"
        while next_event(events, "TASK_UPDATED")["state"] != "TASK_KILLED":
            pass
    (ended,) = admin.read("/frameworks")["completed_frameworks"][-1]["completed_tasks"]
    assert ended["id"] == "web/1"
    assert admin.post("/teardown", data={"frameworkId": "absent"}).status_code == 400


def test_rules_apply_to_reads_changes_and_streams(cluster, admin):
    refused = httpx.get(admin.base_url.join("/state"))
    assert refused.status_code == 401
    assert refused.headers["www-authenticate"].startswith("Basic")
    user = add_user(cluster, "data-team", "view", "data")
    with (
        running_task(cluster.gateways[0], admin.login, "private", role="web"),
        Operator(cluster.gateways[0], user.credentials, "data-team") as team,
        team.events() as events,
    ):
        assert "private" not in team.get("/state").text + json.dumps(next(events))
        assert team.call("GET_TASKS") == {}
        assert team.put("/weights", json=[{"role": "data", "weight": 9}]).status_code == 403
        assert team.get("/flags").status_code == 403
        asyncio.run(ask(cluster.embedded.target, RemoveUser(name="data-team"), Done))
        assert {each["type"] for each in events} == {"HEARTBEAT"}


def test_quotas_and_weights_are_visible_at_once(admin):
    request = {"role": "data/etl", "guarantee": [scalar("cpus", 1.5), scalar("mem", 256)]}
    form_type = {"content-type": "application/x-www-form-urlencoded"}  # As `curl -d` sends it.
    assert admin.post("/quota", content=json.dumps(request), headers=form_type).status_code == 200
    assert admin.post("/quota", json=request).status_code == 400
    (config,) = admin.read("/quota")["configs"]
    assert config["limits"] == {"cpus": {"value": 1.5}, "mem": {"value": 256}}
    too_much = [{"role": "web", "guarantees": {"cpus": {"value": 100}}}]
    assert admin.send_call("UPDATE_QUOTA", quota_configs=too_much).status_code == 409
    assert admin.put("/weights", json=[{"role": "data", "weight": 2.5}]).status_code == 200
    assert admin.put("/weights", json=[{"role": "data", "weight": -1}]).status_code == 400
    assert admin.read("/weights") == [{"role": "data", "weight": 2.5}]
    roles = {each["name"]: each for each in admin.read("/roles")["roles"]}
    assert roles["data"]["weight"] == 2.5
    assert roles["data/etl"]["quota"]["guarantee"] == {"cpus": 1.5, "mem": 256}
    assert admin.delete("/quota/data/etl").status_code == 200
    assert admin.read("/quota") == {}


def test_reservation_and_volume_are_created_resized_and_released(admin, agent):
    reserved = {"role": "db", "reservation": {"principal": ADMIN}}
    resources, agent_id = [scalar("disk", 100, **reserved)], {"value": agent["id"]}
    form = {"slaveId": agent["id"], "resources": json.dumps(resources)}
    assert admin.post("/reserve", data=form).status_code == 202
    disk = {"persistence": {"id": "data"}, "volume": {"container_path": "db", "mode": "RW"}}
    volume = scalar("disk", 40, disk=disk, **reserved)
    assert admin.call("CREATE_VOLUMES", agent_id=agent_id, volumes=[volume]) == 202
    growth = {"agent_id": agent_id, "volume": volume, "addition": scalar("disk", 20, **reserved)}
    assert admin.call("GROW_VOLUME", **growth) == 202
    listed = admin.read("/slaves")["slaves"][0]["reserved_resources_full"]["db"]
    assert [(each["scalar"]["value"], "disk" in each) for each in listed] == [(40, 0), (60, 1)]
    assert admin.post("/unreserve", data=form).status_code == 409
    removal = {"slaveId": agent["id"], "volumes": json.dumps(listed[1:])}
    assert admin.post("/destroy-volumes", data=removal).status_code == 202
    assert admin.post("/unreserve", data=form).status_code == 202
    assert admin.read("/state")["slaves"][0]["reserved_resources"] == {}


def test_schedule_only_announces_maintenance_until_a_machine_goes_down(cluster, admin, agent):
    machine, absent = {"hostname": agent["hostname"]}, {"hostname": "absent", "ip": "192.0.2.1"}
    past = {"start": {"nanoseconds": HOUR_NS}, "duration": {"nanoseconds": HOUR_NS}}
    schedule = {"windows": [{"machine_ids": [machine, absent], "unavailability": past}]}
    assert admin.post("/machine/down", json=[machine]).status_code == 400
    with running_task(cluster.gateways[0], admin.login, "victim") as scheduler:
        for _ in range(2):
            assert admin.post("/maintenance/schedule", json=schedule).status_code == 200
        assert admin.read("/maintenance/schedule") == schedule
        assert scheduler.event("INVERSE_OFFERS")["inverse_offers"][0]["unavailability"] == past
        assert len(admin.read("/maintenance/status")["draining_machines"]) == 2
        assert admin.read("/slaves")["slaves"][0]["active"]
        assert admin.post("/machine/down", json=[machine]).status_code == 200
        scheduler.reach("victim", "TASK_KILLED")
    assert admin.read("/maintenance/status")["down_machines"] == [machine]
    assert admin.post("/maintenance/schedule", json={}).status_code == 400
    assert admin.post("/machine/up", json=[machine]).status_code == 200
    assert admin.read("/maintenance/status") == {"draining_machines": [{"id": absent}]}
    assert admin.call("UPDATE_MAINTENANCE_SCHEDULE", schedule={}) == 200
    assert admin.read("/maintenance/schedule") == {}


def test_agent_is_drained_and_reactivated(admin, agent):
    agent_id = {"value": agent["id"]}
    admin.call("DRAIN_AGENT", agent_id=agent_id, max_grace_period={"seconds": 3})
    (listed,) = admin.call("GET_AGENTS")["agents"]
    assert listed["deactivated"]
    assert listed["drain_info"]["config"]["max_grace_period"] == {"nanoseconds": 3 * 10**9}
    admin.call("REACTIVATE_AGENT", agent_id=agent_id)
    assert admin.call("GET_AGENTS")["agents"][0]["active"]
    assert admin.send_call("MARK_AGENT_GONE", agent_id={"value": "absent"}).status_code == 404
    refused = admin.send_call("GET_OPERATIONS")
    assert (refused.status_code, refused.text.split()[0]) == (501, "GET_OPERATIONS")


def open_stream(cluster, **options):
    target = cluster.embedded.target
    credentials = load_credentials(target.credentials)
    return EventStream(",".join(target.masters), credentials=credentials, **options)


async def read_until(stream, matches):
    items = []
    async with asyncio.timeout(WAIT_S_MAX):
        async for item in stream:
            items.append(item)
            if matches(item):
                break
    return items


def run_task(address, headers, task_id):
    with running_task(address, headers, task_id):
        pass


def is_killed(item, task_id):
    status = item.status if isinstance(item, TaskChanged) else None
    return status and (status.task_id, status.state) == (task_id, TaskState.KILLED)


def test_native_stream_has_a_snapshot_and_resumes_behind_an_entry(cluster, admin):
    async def follow():
        async with open_stream(cluster) as stream:
            snapshot = await anext(stream)
            await asyncio.to_thread(run_task, cluster.gateways[0], admin.login, "native")
            items = await read_until(stream, lambda item: is_killed(item, "native"))
        async with open_stream(cluster, after=snapshot.index) as stream:
            assert await read_until(stream, lambda item: is_killed(item, "native")) == items
        await ask(cluster.embedded.target, CompactLog(), LogCompacted)
        async with open_stream(cluster, after=snapshot.index) as stream:
            assert isinstance(await anext(stream), ClusterSnapshot)
        return snapshot, items

    snapshot, items = asyncio.run(follow())
    assert len(snapshot.agents) == 1
    assert [each.description.task_id for each in items if isinstance(each, TaskAdded)] == ["native"]
    states = [each.state for each in items if isinstance(each, FrameworkChanged)]
    assert states == ["connected", "removed"]


@pytest.mark.long
def test_streams_and_listings_of_a_follower_survive_the_leader(tmp_path):
    async def follow(cluster, client, address, leader):
        async with open_stream(cluster) as stream:
            await anext(stream)
            cluster.embedded.masters[leader].kill()
            await ask(cluster.embedded.target, SetWeight(role="web", weight_milli=2000), Done)
            await asyncio.to_thread(run_task, address, client.login, "later")
            return await read_until(stream, lambda item: is_killed(item, "later"))

    with mesos_cluster(tmp_path, masters=3, anonymous="", is_secure=True) as cluster:
        leader = cluster.leader()
        address = cluster.gateways[(leader + 1) % 3]
        with Operator(address, cluster.embedded.target.credentials) as client:
            with client.events() as events:
                items = asyncio.run(follow(cluster, client, address, leader))
                assert next_event(events, "TASK_ADDED")["task"]["task_id"] == {"value": "later"}
            assert sum(isinstance(each, TaskAdded) for each in items) == 1
            assert client.read("/weights") == [{"role": "web", "weight": 2}]
            assert client.get("/redirect").headers["location"] == f"//{address}"
