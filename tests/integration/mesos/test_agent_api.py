"""The Mesos API of a real agent, in a cluster that requires TLS and enforces access rules."""

import json
import os
import signal
import uuid
from pathlib import Path

import psutil
import pytest

from protocol.credentials import load_credentials
from quorate.gateway.mesos.agent.operator_api import CALLS, UNSUPPORTED
from quorate.gateway.mesos.wire import codec
from quorate.gateway.mesos.wire.codec import JSON, PROTOBUF
from quorate.gateway.mesos.wire.schema import enum_names
from tests.support.clusters import wait_for
from tests.support.mesos import Scheduler, basic, mesos_cluster, request, task_info
from tests.support.mesos_agent import AgentClient, collect
from tests.support.secure_cluster import add_user

TASK_ID = "web/1"  # It is not a valid native id.
COMMAND = "echo hello; mkdir data; seq 100000 > data/numbers; ln -s /etc/passwd link; sleep 600"
WAIT_FOR_EXIT = "while grep -qsa 'slee[p].601' /proc/[0-9]*/cmdline; do sleep 0.05; done; echo gone"


def log_in(cluster, target, name):
    secret = load_credentials(target.credentials).secret_of(name)
    return AgentClient(cluster.embedded.agent_gateways[0], basic(name, secret))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory, settings = tmp_path_factory.mktemp("agent-api"), ["agents.usage_interval_s=0.2"]
    with mesos_cluster(directory, settings=settings, is_secure=True, has_console=True) as running:
        yield running


@pytest.fixture(scope="module")
def scheduler(cluster):
    with Scheduler(cluster.gateways[0], name="web", role="web") as subscribed:
        yield subscribed


@pytest.fixture(scope="module")
def container(scheduler):
    """The container id of a running task."""
    offer, labels = scheduler.offer(), {"labels": [{"key": "tier", "value": "front"}]}
    scheduler.launch(offer, task_info(offer, TASK_ID, COMMAND, cpus=1, mem=128, labels=labels))
    return scheduler.reach(TASK_ID, "TASK_RUNNING")["container_status"]["container_id"]


@pytest.fixture(scope="module")
def admin(cluster, container):
    client = log_in(cluster, cluster.embedded.target, "operator")
    sandbox = Path(client.executor(TASK_ID)["directory"])
    wait_for((sandbox / "link").is_symlink, "the task's files")
    return client


@pytest.fixture
def nested(container):
    return {"value": str(uuid.uuid4()), "parent": container}


def test_masters_and_offers_name_the_address_of_the_gateway(cluster, scheduler, admin):
    (listed,) = json.loads(request(cluster.gateways[0], "GET", "/slaves")[2])["slaves"]
    assert listed["pid"] == admin.json("/slave(1)/state.json")["pid"] == f"slave(1)@{admin.address}"
    offer = scheduler.offer()
    scheduler.accept(offer)
    assert "{ip}:{port}".format(**offer["url"]["address"]) == admin.address


def test_state_lists_the_task_under_its_executor(admin, container):
    state = admin.json("/state")
    assert (state["resources"]["cpus"], state["unreserved_resources_allocated"]["cpus"]) == (4, 1)
    assert [(each["name"], each["role"]) for each in state["frameworks"]] == [("web", "web")]
    executor = admin.executor(TASK_ID)
    assert (executor["container"], executor["resources"]["mem"]) == (container["value"], 128)
    (task,) = executor["tasks"]
    assert (task["id"], task["state"], task["executor_id"]) == (TASK_ID, "TASK_RUNNING", "")
    assert task["labels"] == [{"key": "tier", "value": "front"}]
    assert task["statuses"][0]["container_status"]["container_id"] == container


def test_ended_task_is_listed_counted_and_readable(admin, scheduler):
    offer = scheduler.offer()
    scheduler.launch(offer, task_info(offer, "short", "echo broken >&2; exit 3"))
    scheduler.reach("short", "TASK_FAILED")
    executor = admin.executor("short", "completed_executors")
    assert [each["state"] for each in executor["completed_tasks"]] == ["TASK_FAILED"]
    path = f"{executor['directory']}/stderr"
    assert admin.json("/files/read", path=path, offset=0)["data"] == "broken\n"
    metrics = admin.json("/metrics/snapshot")
    expected = {"tasks_failed": 1, "tasks_running": 1, "registered": 1, "cpus_percent": 0.25}
    assert {name: metrics[f"slave/{name}"] for name in expected} == expected


def test_statistics_give_the_usage_and_the_limits(admin, container):
    def find():
        listed = admin.json("/monitor/statistics")
        return next((each for each in listed if each["executor_id"] == TASK_ID), None)

    statistics = wait_for(find, "a usage sample")["statistics"]
    assert (statistics["cpus_limit"], statistics["mem_limit_bytes"]) == (1, 128 << 20)
    assert statistics["mem_total_bytes"] > 0
    (listed,) = admin.json("/containers", container_id=container["value"])
    assert listed["status"]["container_id"] == container


@pytest.mark.parametrize("kind", [each for each in CALLS if each.startswith("GET_")])
def test_read_call_has_a_valid_answer_in_both_encodings(admin, kind):
    answers = []
    for media_type in (JSON, PROTOBUF):
        body = codec.encode({"type": kind}, media_type, "agent.Call")
        headers = {"Content-Type": media_type, "Accept": media_type} | admin.login
        status, _, answer = request(admin.address, "POST", "/api/v1", body, headers)
        assert status == 200, answer
        answers.append(codec.decode(answer, media_type, "agent.Response")[kind.lower()])
    assert answers[0].keys() == answers[1].keys()
    assert answers[0] or kind == "GET_RESOURCE_PROVIDERS"


def test_every_other_call_gets_a_501_that_names_it(admin):
    assert {*CALLS, *UNSUPPORTED, "UNKNOWN"} == set(enum_names("agent.Call"))
    for kind in UNSUPPORTED:
        status, _, body = request(admin.address, "POST", "/api/v1", {"type": kind}, admin.login)
        assert (status, body.decode().split()[0]) == (501, kind)


def test_files_are_browsed_read_and_downloaded(admin, scheduler):
    top = admin.executor(TASK_ID)["directory"]
    files = {each["path"]: each for each in admin.json("/files/browse", path=f"{top}/")}
    assert files[f"{top}/data"]["mode"].startswith("drwx")
    assert (files[f"{top}/stdout"]["size"], files[f"{top}/stdout"]["nlink"]) == (6, 1)
    stdout, numbers = f"{top}/stdout", f"{top}/data/numbers"
    assert admin.json("/files/read", path=stdout, offset=-1) == {"data": "", "offset": 6}
    assert admin.json("/files/read", path=stdout, offset=1, length=3) == {
        "data": "ell",
        "offset": 1,
    }
    assert admin.json("/files/read", path=stdout, offset=1, length=0) == {"data": "", "offset": 1}
    assert len(admin.json("/files/read", path=numbers, offset=0, length=-1)["data"]) == 64 << 10
    assert admin.get("/files/download", path=numbers) == (200, Path(numbers).read_bytes())
    assert admin.call("READ_FILE", path=stdout, offset=0) == {"size": 6, "data": "aGVsbG8K"}
    (info,) = admin.call("LIST_FILES", path=f"{top}/data")["file_infos"]
    assert (info["path"], info["mode"]) == (numbers, os.stat(numbers).st_mode)
    virtual = f"/frameworks/{scheduler.id['value']}/executors/{TASK_ID}/runs/latest/stdout"
    assert admin.json("/files/read", path=virtual, offset=0)["data"] == "hello\n"


def test_sandbox_is_found_by_its_executor_id_and_container_id(admin, container):
    listed = admin.json("/files/debug")
    (path,) = (each for each in listed if TASK_ID in each and container["value"] in each)
    assert listed[path] == admin.executor(TASK_ID)["directory"]
    assert admin.json("/files/read", path=f"{path}/stdout", offset=0)["data"] == "hello\n"


@pytest.mark.parametrize(
    ("path", "offset", "status"),
    [
        ("", 0, 400),
        ("{top}/stdout", -2, 400),
        ("{top}/data", 0, 400),
        ("{top}/link", 0, 400),
        ("{top}/../../../lock", 0, 400),
        ("{top}/missing", 0, 404),
        ("{top}0/stdout", 0, 404),
        ("/slave/log", 0, 404),
    ],
)
def test_only_regular_files_inside_a_sandbox_are_read(admin, path, offset, status):
    path = path.format(top=admin.executor(TASK_ID)["directory"])
    assert admin.get("/files/read", path=path, offset=offset)[0] == status


@pytest.mark.parametrize("media_type", [JSON, PROTOBUF])
def test_session_runs_in_the_sandbox_and_reports_its_exit_status(admin, nested, media_type):
    variables = [{"name": "WORD", "value": "added"}]
    command = {
        "value": "cat stdout; echo $WORD >&2; exit 7",
        "environment": {"variables": variables},
    }
    with admin.session(nested, "", media_type, command=command) as output:
        assert collect(output) == {"STDOUT": b"hello\n", "STDERR": b"added\n"}
    assert admin.call("WAIT_CONTAINER", container_id=nested) == {"exit_status": 7 << 8}
    assert admin.send_input(nested) == 500
    admin.call("REMOVE_CONTAINER", container_id=nested)
    assert admin.send("WAIT_CONTAINER", container_id=nested)[0] == 404


def test_input_and_output_beyond_the_flow_control_window_arrive_whole(admin, nested):
    content = os.urandom(1 << 20)
    with admin.session(nested, "cat > copy; cat copy") as output:
        assert admin.send_input(nested) == 200  # The probe of `mesos task exec` leaves stdin open.
        assert admin.send_input(nested, content, {"type": "HEARTBEAT"}, b"") == 200
        assert collect(output) == {"STDOUT": content}


def test_session_with_a_terminal_follows_the_window_size(admin, nested):
    terminal = {"type": "MESOS", "tty_info": {}}
    resize = {"type": "TTY_INFO", "tty_info": {"window_size": {"rows": 33, "columns": 111}}}
    with admin.session(nested, "read line; stty size", container=terminal) as output:
        assert admin.send_input(nested, resize, b"\n") == 200
        assert collect(output)["STDOUT"].split() == [b"33", b"111"]


def test_command_ends_when_its_client_disconnects(admin, nested):
    with admin.session(nested, "echo started; exec sleep 601") as output:
        assert next(output) == ("STDOUT", b"started\n")
    assert admin.call("WAIT_NESTED_CONTAINER", container_id=nested) == {"exit_status": 9}
    with admin.session({**nested, "value": "check"}, WAIT_FOR_EXIT) as output:
        assert collect(output) == {"STDOUT": b"gone\n"}


def test_nested_container_is_attached_to_and_signalled(admin, nested):
    launch = {"container_id": nested, "command": {"value": "exec cat"}}
    admin.call("LAUNCH_NESTED_CONTAINER", **launch)
    assert admin.send("LAUNCH_NESTED_CONTAINER", **launch)[0] == 400
    assert admin.send("REMOVE_NESTED_CONTAINER", container_id=nested)[0] == 409
    assert {"container_id": nested} in admin.call("GET_CONTAINERS", show_nested=True)["containers"]
    with admin.output("ATTACH_CONTAINER_OUTPUT", container_id=nested) as output:
        assert admin.send_input(nested, b"ping") == 200
        assert next(output) == ("STDOUT", b"ping")
        admin.call("KILL_NESTED_CONTAINER", container_id=nested, signal=signal.SIGTERM)
        assert collect(output) == {}
    assert admin.call("WAIT_CONTAINER", container_id=nested) == {"exit_status": signal.SIGTERM}


def test_missing_program_exits_with_127(admin, nested):
    with admin.session(nested, "", command={"value": "/missing", "shell": False}) as output:
        assert b"/missing" in collect(output)["STDERR"]
    assert admin.call("WAIT_CONTAINER", container_id=nested) == {"exit_status": 127 << 8}


@pytest.mark.parametrize(
    ("change", "status", "text"),
    [
        ({"container_id": {"value": "x"}}, 501, "LAUNCH_CONTAINER without a parent"),
        ({"container_id": {"value": "x", "parent": {"value": "y"}}}, 404, "container y is not"),
        ({"command": {}}, 400, "command.value"),
        ({"command": {"value": "a\0"}}, 400, "NUL"),
        ({"command": {"value": "id", "user": "daemon"}}, 501, "with `user`"),
        ({"limits": {"cpus": {"value": 1}}}, 501, "with `limits`"),
    ],
)
def test_launch_that_cannot_be_honoured_is_refused(admin, nested, change, status, text):
    arguments = {"container_id": nested, "command": {"value": "true"}} | change
    answer = admin.send("LAUNCH_CONTAINER", **arguments)
    assert answer[0] == status
    assert text in answer[1]


def test_login_is_required_except_for_health_and_version(admin):
    status, headers, _ = request(admin.address, "GET", "/state")
    assert (status, headers["WWW-Authenticate"]) == (401, 'Basic realm="mesos-agent"')
    assert AgentClient(admin.address, basic("operator", "wrong")).get("/flags")[0] == 401
    assert [request(admin.address, "GET", each)[0] for each in ("/health", "/version")] == [200] * 2


def test_access_rules_apply(cluster, admin, nested):
    stdout = admin.executor(TASK_ID)["directory"] + "/stdout"
    launch = {"container_id": nested, "command": {"value": "true"}}
    viewer = log_in(cluster, add_user(cluster, "web-team", "view", "web"), "web-team")
    assert viewer.executor(TASK_ID) is not None
    assert viewer.get("/files/read", path=stdout)[0] == 403
    assert viewer.get("/metrics/snapshot")[0] == 403
    assert viewer.send("LAUNCH_NESTED_CONTAINER_SESSION", **launch)[0] == 403
    other = log_in(cluster, add_user(cluster, "data-team", "developer", "data"), "data-team")
    assert (other.json("/state")["frameworks"], other.json("/monitor/statistics")) == ([], [])
    assert other.get("/files/read", path=stdout)[0] == 404
    assert other.json("/files/debug") == {}
    assert other.send("LAUNCH_NESTED_CONTAINER_SESSION", **launch)[0] == 404
    with admin.session(nested, "cat"):
        assert other.send_input(nested, b"text") == 404
        assert viewer.send("KILL_CONTAINER", container_id=nested)[0] == 404


@pytest.mark.long
def test_gateway_is_restarted_and_its_crash_kills_no_task(cluster, admin):
    children = psutil.Process(cluster.embedded.agents[0].pid).children()
    (gateway,) = (each for each in children if "quorate.gateway.mesos.agent" in each.cmdline())
    gateway.kill()
    wait_for(lambda: not gateway.is_running(), "the gateway's end")
    assert [each["state"] for each in admin.executor(TASK_ID)["tasks"]] == ["TASK_RUNNING"]
