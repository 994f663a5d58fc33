"""An agent's gateway with anonymous clients, HTTPS, custom executors and a failover."""

import contextlib
import http.client
import json
import ssl
import subprocess
import sys

import pytest

from quorate.cli.dev.processes import free_ports
from tests.support.clusters import COMMAND_S_MAX, WAIT_S_MAX, running_cluster, wait_for
from tests.support.mesos import Scheduler, basic, mesos_cluster, request, scalar, task_info
from tests.support.mesos_agent import AgentClient, collect
from tests.support.netns import run_apart

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"anonymous": "scheduler", "has_console": True}
    directory, settings = tmp_path_factory.mktemp("gateway"), ["agents.http_anonymous=operator"]
    with mesos_cluster(directory, masters=3, settings=settings, **options) as running:
        yield running


@pytest.fixture
def client(cluster):
    return AgentClient(cluster.embedded.agent_gateways[0], {})


@pytest.fixture
def scheduler(cluster):
    with Scheduler(cluster.gateways[0]) as subscribed:
        yield subscribed


def test_unknown_login_acts_as_the_anonymous_principal(client):
    assert AgentClient(client.address, basic("other", "secret")).json("/state")["hostname"] == "a1"


def test_page_of_another_site_is_refused(client):
    foreign = AgentClient(client.address, {"Origin": "http://other.test"})
    assert foreign.send("GET_STATE")[0] == 403
    rebound = {"Host": "other.test", "Accept-Language": "en"}
    assert request(client.address, "GET", "/state", None, rebound)[0] == 403


def test_custom_executor_is_listed_with_its_tasks_and_runs_sessions(client, scheduler):
    executor = {"executor_id": {"value": "own"}, "source": "job", "resources": [scalar("mem", 200)]}
    executor["command"] = {"value": "echo ready; sleep 600"}
    offer = scheduler.offer()
    scheduler.launch(offer, task_info(offer, "inner", cpus=1, mem=32, executor=executor))
    listed = wait_for(lambda: client.executor("own"), "the executor")
    assert (listed["source"], listed["resources"]["mem"]) == ("job", 232)
    assert [(each["id"], each["executor_id"]) for each in listed["queued_tasks"]] == [
        ("inner", "own")
    ]
    stdout = f"{listed['directory']}/stdout"
    wait_for(lambda: b"ready" in client.get("/files/read", path=stdout, offset=0)[1], "its output")
    nested = {"value": "session", "parent": {"value": listed["container"]}}
    with client.session(nested, "cat stdout") as output:
        assert collect(output) == {"STDOUT": b"ready\n"}


def test_client_attaches_to_a_task_with_a_terminal(client, scheduler):
    offer, terminal = scheduler.offer(), {"type": "MESOS", "tty_info": {}}
    scheduler.launch(offer, task_info(offer, "shell", "read a; echo got $a", container=terminal))
    container = scheduler.reach("shell", "TASK_RUNNING")["container_status"]["container_id"]
    with client.output("ATTACH_CONTAINER_OUTPUT", container_id=container) as output:
        assert client.send_input(container, b"text\n") == 200
        assert b"got text" in collect(output)["STDOUT"]
    scheduler.reach("shell", "TASK_FINISHED")


def test_gateway_follows_a_new_leader(cluster, client):
    agent_id = client.json("/state")["id"]
    cluster.embedded.masters[cluster.leader()].kill()
    wait_for(lambda: client.get("/state")[0] == 200, "an answer from the new leader")
    assert client.json("/state")["id"] == agent_id


def test_gateway_beyond_loopback_requires_https(tmp_path):
    def run(outside):
        (port,) = free_ports(1)
        with running_cluster(1, 1, tmp_path, [f"agents.http=0.0.0.0:{port}"]):
            status, _, body = request(f"127.0.0.1:{port}", "GET", "/state")
            assert (status, b"only HTTPS" in body) == (400, True)
            context = ssl.create_default_context(cafile=tmp_path / "a1/identity/http.pem")
            secure = http.client.HTTPSConnection(
                "127.0.0.1", port, timeout=WAIT_S_MAX, context=context
            )
            with contextlib.closing(secure):
                secure.request("GET", "/version")
                assert json.load(secure.getresponse())["version"] == "1.11.0"

    run_apart(run)


def test_anonymous_principal_without_a_secret_is_refused_at_the_start(cluster, tmp_path):
    flags = ["--credentials", cluster.embedded.target.credentials, "--work-dir", tmp_path]
    flags += ["--masters", cluster.embedded.addresses[0], "--listen", "127.0.0.1:0"]
    flags += ["--http", "127.0.0.1:0", "--http-anonymous", "web-team"]
    command = [sys.executable, "-m", "agent", *flags]
    ran = subprocess.run(
        command, capture_output=True, text=True, timeout=COMMAND_S_MAX, check=False
    )
    assert ran.returncode != 0
    assert "the gateway needs the secret of web-team" in ran.stderr
