"""The routing, admission and listings of a master's Mesos API, on a state without a master."""

import asyncio
import json
import socket
from dataclasses import replace

import httpx
import pytest
from starlette.requests import Request
from starlette.responses import Response

from master.config import MasterConfig
from master.core.events import AgentAdmitted, AgentRemoved, AgentUnreachable
from protocol.errors import Denied
from protocol.messages.link import LinkRole
from protocol.messages.operator import OfferList
from protocol.messages.values import Execution
from protocol.support.private_files import replace_private
from quorate.gateway.app import App
from quorate.gateway.call import Call
from quorate.gateway.gateway import Gateway
from quorate.gateway.mesos.operator.subscription import subscribe
from quorate.gateway.mesos.wire import codec
from schedulers.sdk.http import server
from schedulers.sdk.http.errors import HttpError
from tests.support.mesos import basic
from tests.unit.gateway.test_lists import fill

SECRETS = {"master": "one", "admin": "two", "data-team": "three", "spark": "four"}
ROLES = {"master": "replica", "admin": "operator", "data-team": "operator", "spark": "framework"}


class Master:
    """A gateway whose master accepts the secrets above and has no offers."""

    def __init__(self, directory, http="127.0.0.1:5050", **settings):
        path = directory / "credentials"
        replace_private(path, "".join(f"{n} {SECRETS[n]} {ROLES[n]}\n" for n in SECRETS))
        self.gateway = gateway = Gateway(MasterConfig(credentials=str(path), http=http, **settings))
        self.state = gateway.mirror.state
        fill(self.state, 12, 120)
        gateway.mirror.loaded.set()
        gateway.mirror.catch_up = lambda: asyncio.sleep(0)
        gateway.agent_reports.current = lambda: asyncio.sleep(0, {})
        gateway.connections.leader = lambda principal: asyncio.sleep(0, self)
        gateway.connections.verify = self.verify

    async def ask(self, request):
        return OfferList()

    async def verify(self, principal, secret):
        if SECRETS.get(principal) != secret:
            raise Denied("WRONG_SECRET")
        if ROLES[principal] != "operator":
            raise Denied("WRONG_ROLE")

    def send(self, path, principal="admin", method="GET", headers=None, **options):
        async def request():
            transport = httpx.ASGITransport(App(self.gateway))
            login = basic(principal, SECRETS[principal]) if principal else {}
            async with httpx.AsyncClient(
                transport=transport, base_url="http://127.0.0.1"
            ) as client:
                return await client.request(
                    method, path, headers=login | (headers or {}), **options
                )

        return asyncio.run(request())

    def call(self, kind, principal="admin"):
        headers = {"accept": codec.PROTOBUF}
        response = self.send("/api/v1", principal, "POST", headers, json={"type": kind})
        assert response.is_success, response.text
        return codec.decode(response.content, codec.PROTOBUF, "master.Response")[kind.lower()]

    def change_task(self, name, **fields):
        task = next(each for each in self.state.tasks.values() if each.task_id == name)
        task.description = replace(task.description, **fields)
        return task


@pytest.fixture
def master(tmp_path):
    return Master(tmp_path)


@pytest.mark.parametrize("path", ["/slaves", "/master/slaves", "/master/slaves/", "/slaves.json"])
def test_route_has_several_spellings(master, path):
    assert len(master.send(path).json()["slaves"]) == 12


def test_errors_are_plain_text_and_jsonp_takes_only_a_name(master):
    assert master.send("/version?jsonp=a.b_1", "").text.startswith('a.b_1({"version":"1.11.0"')
    for path, status in (("/version?jsonp=alert(1)", 400), ("/master/x", 404), ("/api/v1", 405)):
        response = master.send(path)
        assert (response.status_code, response.headers["content-type"][:10]) == (
            status,
            "text/plain",
        )
    assert master.send("/files/read").status_code == 400
    assert master.send("/files/read?path=/master/log").status_code == 404
    assert master.send("/logging/toggle").text.startswith("/logging/toggle is not supported")


def test_anonymous_clients_get_the_rules_of_their_principal(tmp_path):
    master = Master(tmp_path, http_anonymous="data-team")
    for headers in ({}, basic("unknown", "ignored")):
        tasks = master.send("/tasks?limit=-1", "", headers=headers).json()["tasks"]
        assert {each["role"] for each in tasks} == {"data/etl"}
    assert master.send("/tasks", "", headers=basic("admin", "wrong")).status_code == 401
    assert master.send("/api/overview", "").status_code == 401
    assert Master(tmp_path, http_anonymous="master").send("/tasks", "").status_code == 403


def test_other_sites_are_refused_but_programs_may_use_any_name(tmp_path):
    master, name = Master(tmp_path, http_anonymous="admin"), {"host": "leader.mesos:5050"}
    assert master.send("/tasks", "", headers=name).is_success
    assert master.send("/tasks", "", headers=name | {"accept-language": "en"}).status_code == 403
    origin = {"origin": "http://other.example"}
    assert (
        master.send("/teardown", "", "POST", origin, data={"frameworkId": "x"}).status_code == 403
    )


def test_plain_http_on_a_network_needs_the_setting(tmp_path):
    master = Master(tmp_path, "192.0.2.1:5050")
    assert "http_allow_plaintext" in master.send("/state").text
    assert master.send("/version", "").is_success
    master = Master(tmp_path, "192.0.2.1:5050", http_allow_plaintext=True)
    assert master.send("/state").json()["leader"] == "master@192.0.2.1:5050"
    assert master.send("/api/overview").status_code == 400


def test_framework_principal_gets_only_the_routes_of_frameworks(master):
    header = basic("spark", "four")["Authorization"].encode()
    request = Request({"type": "http", "headers": [(b"authorization", header)]})
    authenticate = master.gateway.authenticator.authenticate
    assert asyncio.run(authenticate(request, LinkRole.FRAMEWORK)) == "spark"
    with pytest.raises(HttpError, match="lacks the role operator"):
        asyncio.run(authenticate(request))


def test_tasks_are_paged_and_executors_are_listed_apart(master):
    master.change_task("t1", execution=Execution(is_executor=True))
    master.change_task("t3", execution=Execution(executor="t1"))
    assert len(master.send("/tasks").json()["tasks"]) == 100
    page = master.send("/tasks?order=asc&offset=1&limit=2").json()["tasks"]
    assert [(each["id"], each["executor_id"]) for each in page] == [("t3", "t1"), ("t4", "")]
    assert page[0]["statuses"][0]["container_status"]["container_id"] == {"value": "launch-1"}
    assert master.send("/tasks?limit=many").status_code == 400
    (framework,) = master.send("/state").json()["frameworks"]
    counts = [len(framework[name]) for name in ("tasks", "completed_tasks", "executors")]
    assert counts == [107, 12, 1]
    assert len(master.call("GET_EXECUTORS")["executors"]) == 1


def test_team_sees_only_its_part_of_a_shared_framework(master):
    state = master.send("/state", "data-team").json()
    (framework,) = state["frameworks"]
    assert (framework["roles"], framework["used_resources"]["cpus"]) == (["data/etl"], 60)
    assert state["flags"] == {}
    assert '"web"' not in json.dumps(master.call("GET_STATE", "data-team"))


def test_viewer_gets_no_container_details(master):
    info = {"task_id": {"value": "t1"}, "container": {"type": "MESOS", "hostname": "private"}}
    master.change_task("t1", opaque=json.dumps(info).encode())
    rules = master.state.access.rules["data-team"]
    assert "private" in master.send("/state", "data-team").text
    rules["data"] = replace(rules["data"], actions=("view",))
    assert "private" not in master.send("/state", "data-team").text


def test_invalid_stored_messages_do_not_break_listings(master):
    junk = b'{"task_id": 1, "executor_id": 2, "name": [], "labels": 3, "state": [], "healthy": 4}'
    task = master.change_task("t1", opaque=junk)
    task.status = replace(task.status, opaque=junk)
    master.change_task("t2", opaque=junk, execution=Execution(is_executor=True))
    master.state.frameworks["fw-1"].opaque = junk
    assert len(master.call("GET_STATE")["get_tasks"]["tasks"]) == 107
    assert master.send("/state").json()["frameworks"][0]["name"] == "services"
    assert master.send("/state-summary").json()["frameworks"][0]["TASK_RUNNING"] == 107


@pytest.mark.parametrize("is_kept", [True, False])
def test_only_a_kept_connection_outlives_the_idle_limit(monkeypatch, is_kept):
    monkeypatch.setattr(server, "IDLE_S_MAX", 0.3)

    async def app(scope, receive, send):
        if is_kept:
            server.keep_connection_open(Request(scope))
        await Response()(scope, receive, send)

    async def is_open_later():
        listener = socket.create_server(("127.0.0.1", 0))
        async with server.serving(app, listener, None):
            reader, writer = await asyncio.open_connection(*listener.getsockname())
            writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
            await reader.readuntil(b"\r\n\r\n")
            reading = asyncio.ensure_future(reader.read())
            closed, _ = await asyncio.wait([reading], timeout=0.7 if is_kept else 30)
            writer.close()
            await asyncio.gather(reading, return_exceptions=True)
            return not closed

    assert asyncio.run(is_open_later()) == is_kept


def test_stream_reports_an_agent_once_per_absence_and_ends_at_a_gap(master):
    async def follow():
        call = Call(master.gateway, Request({"type": "http", "query_string": b""}), "admin")
        stream, sent = await subscribe(call, codec.JSON), []
        stream.send = lambda message: sent.append(message["type"])
        (observer,) = master.gateway.mirror.observers
        for event in (
            AgentAdmitted,
            AgentUnreachable,
            AgentAdmitted,
            AgentUnreachable,
            AgentRemoved,
        ):
            observer.on_event(event("node1"))
        assert stream.is_open
        observer.on_gap()
        return sent, stream.is_open

    assert asyncio.run(follow()) == (["AGENT_REMOVED", "AGENT_ADDED", "AGENT_REMOVED"], False)
