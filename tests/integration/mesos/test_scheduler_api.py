"""The v1 scheduler API of a real cluster with TLS and access rules."""

import http.client
import json
import os
import signal
import socket
from pathlib import Path

import pytest

from protocol.parsing.addresses import parse_address
from quorate.cli.dev.processes import stop_all
from tests.support.clusters import WAIT_S_MAX, wait_for
from tests.support.mesos import (
    SCHEDULER_PATH,
    Scheduler,
    basic,
    mesos_cluster,
    request,
    scalar,
    task_info,
    wait_until_ready,
)
from tests.support.secure_cluster import add_user

SLEEP = "exec sleep 600"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with mesos_cluster(tmp_path_factory.mktemp("scheduler"), is_secure=True) as running:
        yield running


@pytest.fixture
def scheduler(cluster):
    with Scheduler(cluster.gateways[0]) as subscribed:
        yield subscribed


def test_a_command_task_runs_and_reports_each_status_in_order(scheduler):
    assert scheduler.take(lambda event: True) == {"type": "HEARTBEAT"}
    offer = scheduler.offer()
    assert scalar("cpus", 4, role="*", allocation_info={"role": "*"}) in offer["resources"]
    command = 'test "$MESOS_SANDBOX" = "$PWD" && test "$MESOS_EXECUTOR_ID" = "a task/1"'
    scheduler.launch(offer, task_info(offer, "a task/1", command))
    running = scheduler.reach("a task/1", "TASK_RUNNING")
    assert running["agent_id"] == offer["agent_id"]
    assert running["executor_id"] == {"value": "a task/1"}
    assert scheduler.reach("a task/1", "TASK_FINISHED")["source"] == "SOURCE_EXECUTOR"


def test_an_update_waits_for_the_acknowledgement_of_the_one_before(cluster, scheduler):
    offer = scheduler.offer()
    scheduler.launch(offer, task_info(offer, "quick", "exit 3"))
    first = scheduler.status("quick")
    wait_for(lambda: cluster.task("quick")["state"] == "FAILED", "the task to fail")
    scheduler.call("RECONCILE", tasks=[{"task_id": {"value": "quick"}}])
    while "uuid" in (answer := scheduler.status("quick")):
        assert answer["uuid"] == first["uuid"]  # A retransmission.
    assert (answer["state"], answer["reason"]) == (first["state"], "REASON_RECONCILIATION")
    scheduler.acknowledge(first)
    scheduler.reach("quick", "TASK_FAILED")


def test_each_task_of_an_accept_fails_separately(scheduler):
    offer = scheduler.offer()
    no_command = task_info(offer, "no-command")
    del no_command["command"]
    privileged = {
        "type": "MESOS",
        "linux_info": {"capability_info": {"capabilities": ["SYS_ADMIN"]}},
    }
    scheduler.launch(
        offer,
        task_info(offer, "first"),
        task_info(offer, "large", cpus=4),
        task_info(offer, "nul", "echo \0"),
        no_command,
        task_info(offer, "forbidden", container=privileged),
        task_info(offer, "last"),
    )
    for name, text in (("large", "cpus:3.9"), ("nul", "NUL"), ("no-command", "command")):
        status = scheduler.status(name)
        assert (status["state"], status["reason"]) == ("TASK_ERROR", "REASON_TASK_INVALID")
        assert text in status["message"]
        assert "uuid" not in status
    assert scheduler.status("forbidden")["reason"] == "REASON_TASK_UNAUTHORIZED"
    scheduler.reach("first", "TASK_FINISHED")
    scheduler.reach("last", "TASK_FINISHED")
    scheduler.launch(offer, task_info(offer, "late"))
    status = scheduler.status("late")
    assert (status["state"], status["reason"]) == ("TASK_LOST", "REASON_INVALID_OFFERS")


@pytest.mark.parametrize("name", ["again", "ü" * 200])
def test_the_id_of_an_ended_task_can_be_used_again(scheduler, name):
    for _ in range(2):
        offer = scheduler.offer()
        scheduler.launch(offer, task_info(offer, name, SLEEP))
        scheduler.call("KILL", task_id={"value": name})
        scheduler.reach(name, "TASK_KILLED")
    scheduler.call("KILL", task_id={"value": f"{name}?"})
    assert scheduler.status(f"{name}?")["state"] == "TASK_LOST"


def test_a_task_group_ends_together(scheduler):
    offer = scheduler.offer()
    executor = {
        "type": "DEFAULT",
        "executor_id": {"value": "pod"},
        "resources": [scalar("cpus", 1)],
    }
    tasks = [task_info(offer, "stays", SLEEP), task_info(offer, "fails", "exit 1")]
    group = {"executor": executor, "task_group": {"tasks": tasks}}
    scheduler.accept(offer, {"type": "LAUNCH_GROUP", "launch_group": group})
    assert scheduler.reach("fails", "TASK_FAILED")["executor_id"] == {"value": "pod"}
    scheduler.reach("stays", "TASK_KILLED")


def test_checks_report_their_results(scheduler):
    offer = scheduler.offer()
    timing = {"type": "COMMAND", "delay_seconds": 0, "interval_seconds": 0.1}
    health = {**timing, "command": {"value": "true"}}
    check = {**timing, "command": {"command": {"value": "true"}}}
    scheduler.launch(offer, task_info(offer, "checked", SLEEP, health_check=health, check=check))
    status = {}
    while not (status.get("healthy") and status["check_status"]["command"]):
        status = scheduler.reach("checked", "TASK_RUNNING")
    assert status["check_status"] == {"type": "COMMAND", "command": {"exit_code": 0}}


def test_a_framework_reserves_resources_and_keeps_data_in_a_volume(cluster):
    capabilities = [{"type": "MULTI_ROLE"}, {"type": "RESERVATION_REFINEMENT"}]
    labels = {"labels": [{"key": "shard", "value": "1"}]}
    stack = [{"type": "DYNAMIC", "role": "db", "principal": "data-team", "labels": labels}]
    cpus, mem, disk = (
        scalar(name, amount, reservations=stack, allocation_info={"role": "db"})
        for name, amount in (("cpus", 1), ("mem", 64), ("disk", 20))
    )
    mount = {"container_path": "data", "mode": "RW"}
    volume = disk | {"disk": {"persistence": {"id": "db#1"}, "volume": mount}}

    def volumes(offer):
        return [each for each in offer["resources"] if "disk" in each]

    def apply(offer, kind, **arguments):
        operation = {"type": kind, "id": {"value": f"{kind} 1"}, kind.lower(): arguments}
        scheduler.accept(offer, operation)
        status = scheduler.event("UPDATE_OPERATION_STATUS")["status"]
        assert status["operation_id"] == operation["id"]
        if "uuid" in status:
            fields = {"uuid": status["uuid"]["value"], "operation_id": operation["id"]}
            scheduler.call("ACKNOWLEDGE_OPERATION_STATUS", **fields)
        return status["state"]

    with Scheduler(cluster.gateways[0], roles=["db"], capabilities=capabilities) as scheduler:
        assert apply(scheduler.offer(), "CREATE", volumes=[volume]) == "OPERATION_ERROR"
        whole = scheduler.offer(lambda offer: len(offer["resources"]) == 4)
        assert apply(whole, "RESERVE", resources=[cpus, mem, disk]) == "OPERATION_FINISHED"
        offer = scheduler.offer(lambda offer: disk in offer["resources"])
        assert apply(offer, "CREATE", volumes=[volume]) == "OPERATION_FINISHED"
        for name, command in (("writer", "echo 42 > data/f"), ("reader", "grep 42 data/f")):
            offer = scheduler.offer(lambda offer: volumes(offer) and cpus in offer["resources"])
            assert volumes(offer)[0]["disk"]["volume"] == mount
            resources = [cpus, mem, *volumes(offer)]
            scheduler.launch(offer, task_info(offer, name, command, resources=resources))
            scheduler.reach(name, "TASK_FINISHED")
        offer, less = scheduler.offer(volumes), {"value": 5}
        assert apply(offer, "SHRINK_VOLUME", volume=volume, subtract=less) == "OPERATION_FINISHED"
        offer = scheduler.offer(volumes)
        assert volumes(offer)[0]["scalar"] == {"value": 15}
        assert apply(offer, "DESTROY", volumes=volumes(offer)) == "OPERATION_FINISHED"
        offer = scheduler.offer(lambda offer: all(r in offer["resources"] for r in (cpus, disk)))
        assert apply(offer, "UNRESERVE", resources=[cpus, mem, disk]) == "OPERATION_FINISHED"
    assert cluster.ask("reservation", "list") == []


def test_one_call_destroys_a_volume_and_unreserves_its_space(cluster):
    reserved = {"role": "cache", "reservation": {}}
    cpus, disk = scalar("cpus", 1, **reserved), scalar("disk", 20, **reserved)
    mount = {"container_path": "data", "mode": "RW"}
    volume = disk | {"disk": {"persistence": {"id": "cache"}, "volume": mount}}

    def has_volume_and_cpus(offer):
        return sum(each["role"] == "cache" for each in offer["resources"]) == 2

    with Scheduler(cluster.gateways[0], role="cache") as scheduler:
        scheduler.accept(
            scheduler.offer(lambda offer: len(offer["resources"]) == 4),
            {"type": "RESERVE", "reserve": {"resources": [cpus, disk]}},
            {"type": "CREATE", "create": {"volumes": [volume]}},
        )
        scheduler.accept(
            scheduler.offer(has_volume_and_cpus),
            {"type": "DESTROY", "destroy": {"volumes": [volume]}},
            {"type": "UNRESERVE", "id": {"value": "u"}, "unreserve": {"resources": [cpus, disk]}},
        )
        status = scheduler.event("UPDATE_OPERATION_STATUS")["status"]
        assert (status["operation_id"], status["state"]) == ({"value": "u"}, "OPERATION_FINISHED")
        assert cluster.ask("reservation", "list") == []


def test_roles_can_start_suppressed_and_be_changed(cluster):
    info = {"roles": ["a"], "capabilities": [{"type": "MULTI_ROLE"}]}
    with Scheduler(cluster.gateways[0], subscribe={"suppressed_roles": ["a"]}, **info) as scheduler:
        changed = scheduler.info | {"id": scheduler.id, "roles": ["a", "b"]}
        assert scheduler.send("UPDATE_FRAMEWORK", framework_info=changed | {"user": "x"})[0] == 400
        arguments = {"framework_info": changed, "suppressed_roles": ["a"]}
        assert scheduler.send("UPDATE_FRAMEWORK", **arguments) == (200, "")
        offer = scheduler.offer()
        assert offer["allocation_info"] == {"role": "b"}
        scheduler.call("SUPPRESS")
        scheduler.call("DECLINE", offer_ids=[offer["id"]], filters={"refuse_seconds": 2**32 - 1})
        scheduler.call("REVIVE", roles=["a"])
        scheduler.offer(lambda offer: offer["allocation_info"] == {"role": "a"})


def test_a_newer_scheduler_takes_over_the_tasks_and_their_updates(cluster):
    given = {"value": "0f2c7a9e-1b2c-4d5e-8f90-a1b2c3d4e5f6-0001"}  # As a Mesos master assigns it.
    old = Scheduler(cluster.gateways[0], id=given)
    offer = old.offer()
    assert old.id == offer["framework_id"] == given
    old.launch(offer, task_info(offer, "kept", SLEEP))
    unacknowledged = old.status("kept")
    with Scheduler(cluster.gateways[0], id=given) as new:
        assert old.event("ERROR") == {"message": "Framework failed over"}
        assert old.send("REVIVE")[0] == 400
        old.disconnect()
        assert new.status("kept") == unacknowledged
        new.acknowledge(unacknowledged)
        new.call("KILL", task_id={"value": "kept"})
        new.reach("kept", "TASK_KILLED")
    late = Scheduler(cluster.gateways[0], id=given)
    assert late.first["error"] == {"message": "Framework has been removed"}
    late.disconnect()


def test_a_disconnect_without_a_failover_timeout_removes_the_framework(cluster):
    scheduler = Scheduler(cluster.gateways[0])
    scheduler.disconnect()
    wait_for(lambda: scheduler.send("REVIVE") == (400, "Framework cannot be found"), "the removal")
    (listed,) = (
        each
        for each in cluster.ask("framework", "list", "--all")
        if each["framework_id"] == scheduler.id["value"]
    )
    assert listed["failover_timeout_ns"] == 0


def test_a_drain_sends_an_inverse_offer(cluster, scheduler):
    offer = scheduler.offer()
    agent = offer["agent_id"]["value"]
    scheduler.launch(offer, task_info(offer, "in-the-way", SLEEP))
    scheduler.reach("in-the-way", "TASK_RUNNING")
    assert cluster.quorate("agent", "drain", agent, "--deadline", "1h", "--force").returncode == 0
    (inverse,) = scheduler.event("INVERSE_OFFERS")["inverse_offers"]
    assert inverse["agent_id"] == offer["agent_id"]
    scheduler.call("ACCEPT_INVERSE_OFFERS", inverse_offer_ids=[inverse["id"]])
    assert cluster.quorate("agent", "activate", agent).returncode == 0


def test_invalid_calls_get_the_status_that_mesos_gives(cluster, scheduler):
    def post(body, headers=scheduler.headers):
        return request(cluster.gateways[0], "POST", SCHEDULER_PATH, body, headers)[0]

    revive = {"type": "REVIVE", "framework_id": scheduler.id}
    subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": scheduler.info}}
    assert post(revive) == 202
    assert post(revive, {}) == post(revive, {"Mesos-Stream-Id": "other"}) == 400
    assert post(revive | {"framework_id": {"value": "fw-999"}}) == post({"type": "REVIVE"}) == 400
    assert post(revive | {"type": "KILL"}) == post("{") == post(subscribe) == 400
    assert post(subscribe | {"framework_id": scheduler.id}, {}) == 400
    assert post(subscribe, {"Accept": "text/html"}) == 406
    assert post("{}", {"Content-Type": "text/plain"}) == 415
    assert scheduler.send("ACCEPT", operations=[{"type": "CREATE_DISK"}]) == (
        501,
        "CREATE_DISK is not supported: Quorate has no storage resource providers",
    )
    invalid = Scheduler(cluster.gateways[0], roles=["a"])
    assert "MULTI_ROLE" in invalid.first["error"]["message"]
    invalid.disconnect()


def test_pipelined_calls_on_one_connection_are_answered_in_order(cluster, scheduler):
    def encode(kind, arguments, **headers):
        body = json.dumps({"type": kind, "framework_id": scheduler.id, kind.lower(): arguments})
        lines = {"Host": "127.0.0.1", "Content-Length": len(body), **scheduler.headers, **headers}
        head = "".join(f"{name}: {value}\r\n" for name, value in lines.items())
        return f"POST {SCHEDULER_PATH} HTTP/1.1\r\n{head}\r\n{body}".encode()

    decline = encode("DECLINE", {"offer_ids": [{"value": "o0"}]})
    short_uuid = {"agent_id": {"value": "a"}, "task_id": {"value": "t"}, "uuid": "AA=="}
    others = (
        (encode("ACKNOWLEDGE", short_uuid), 400),
        (encode("REVIVE", {}), 202),
        (encode("DECLINE", {}, Authorization=basic("operator", "wrong")["Authorization"]), 401),
    )
    calls = [each for other in others for each in (*[(decline, 202)] * 3, other)] * 3
    data = b"".join(call for call, _ in calls)
    with (
        socket.create_connection(parse_address(cluster.gateways[0]), WAIT_S_MAX) as connection,
        connection.makefile("rb") as responses,
    ):

        def read_status():
            status = int(responses.readline().split()[1])
            responses.read(int(http.client.parse_headers(responses)["Content-Length"]))
            return status

        for piece_bytes in (len(decline), len(data), 97):
            for start in range(0, len(data), piece_bytes):
                connection.sendall(data[start : start + piece_bytes])
            assert [read_status() for _ in calls] == [status for _, status in calls]


def test_access_rules_apply_to_the_authenticated_principal(cluster):
    user = add_user(cluster, "web-team", "developer", "web")
    login = basic(*Path(user.credentials).read_text().split()[:2])
    address = cluster.gateways[0]
    subscribe = {"type": "SUBSCRIBE", "subscribe": {"framework_info": {"name": "n", "user": ""}}}

    def find_challenge():  # The principal is anonymous until the gateway has learned of it.
        status, headers, _ = request(address, "POST", SCHEDULER_PATH, {}, basic("web-team", "x"))
        return status == 401 and headers["WWW-Authenticate"]

    assert wait_for(find_challenge, "a 401") == 'Basic realm="mesos-master-scheduler"'
    refused = Scheduler(address, login, role="db")
    assert "web-team" in refused.first["error"]["message"]
    refused.disconnect()
    subscribe["subscribe"]["framework_info"]["principal"] = "admin"
    assert request(address, "POST", SCHEDULER_PATH, subscribe, login)[0] == 400
    with Scheduler(address, login, role="web", principal="web-team") as scheduler:
        offer = scheduler.offer()
        as_root = task_info(offer, "as-root") | {"command": {"value": "true", "user": "root"}}
        scheduler.launch(offer, as_root, task_info(offer, "allowed"))
        assert scheduler.status("as-root")["reason"] == "REASON_TASK_UNAUTHORIZED"
        scheduler.reach("allowed", "TASK_FINISHED")
        stolen = {"Mesos-Stream-Id": scheduler.headers["Mesos-Stream-Id"]}
        teardown = {"type": "TEARDOWN", "framework_id": scheduler.id}
        assert request(address, "POST", SCHEDULER_PATH, teardown, stolen)[0] == 403


def test_a_crash_of_the_gateway_kills_no_task(cluster):
    old = Scheduler(cluster.gateways[0])
    offer = old.offer()
    old.launch(offer, task_info(offer, "a survivor", SLEEP))
    pid = old.reach("a survivor", "TASK_RUNNING")["container_status"]["executor_pid"]
    os.kill(cluster.gateway_pid(), signal.SIGKILL)
    wait_for(lambda: old.has_ended, "the stream to end")
    old.disconnect()
    wait_until_ready(cluster.gateways[0])
    with Scheduler(cluster.gateways[0], id=old.id) as new:
        new.call("RECONCILE")
        status = new.reach("a survivor", "TASK_RUNNING")
        assert status["container_status"]["executor_pid"] == pid
        assert Path(f"/proc/{pid}").exists()


@pytest.mark.long
def test_a_restart_of_the_master_kills_no_task(cluster):
    old = Scheduler(cluster.gateways[0])
    offer = old.offer()
    old.launch(offer, task_info(offer, "restarted", SLEEP))
    old.reach("restarted", "TASK_RUNNING")
    stop_all(cluster.embedded.masters)
    old.disconnect()
    cluster.settle()
    wait_until_ready(cluster.gateways[0])
    with Scheduler(cluster.gateways[0], id=old.id) as new:
        new.call("RECONCILE", tasks=[{"task_id": {"value": "restarted"}}])
        new.reach("restarted", "TASK_RUNNING")


@pytest.mark.long
def test_a_lost_agent_is_reported_with_its_tasks(cluster, scheduler):
    offer = scheduler.offer()
    scheduler.launch(offer, task_info(offer, "cut-off", SLEEP))
    scheduler.reach("cut-off", "TASK_RUNNING")
    cluster.embedded.agents[0].kill()
    gone = ("agent", "gone", offer["agent_id"]["value"], "--force")
    wait_for(lambda: cluster.quorate(*gone).returncode == 0, "the agent to be declared gone")
    assert scheduler.reach("cut-off", "TASK_LOST")["source"] == "SOURCE_MASTER"
    assert scheduler.event("FAILURE") == {"agent_id": offer["agent_id"]}
