"""The paging, filters and totals of the console's routes, on a state without a master."""

import asyncio
from urllib.parse import urlencode

import httpx
import pytest
from starlette.requests import Request

from master.config import MasterConfig
from master.core.records import Agent, Framework, Task
from master.core.state import charge
from protocol.messages.operator import AgentView
from protocol.messages.values import AccessRule, Attribute, TaskDescription, TaskState, TaskStatus
from protocol.resources import parse_resources
from protocol.security.delegation import SKEW_S_MAX, sign_request, verify_request
from protocol.support.private_files import replace_private
from quorate.gateway.api.jobs import find_connected
from quorate.gateway.api.routes import ROUTES
from quorate.gateway.app import App
from quorate.gateway.call import Call
from quorate.gateway.gateway import Gateway
from schedulers.sdk.http.errors import HttpError

TOTAL, TASK = parse_resources("cpus:20;mem:64GiB"), parse_resources("cpus:1;mem:1GiB")
ROLES = ("web", "data/etl")


def fill(state, agents, tasks):
    """Add agents in racks of five, and tasks in alternating roles, of which each tenth failed."""
    owner = Framework("fw-1", "", "services", "admin", "", "", ROLES, 0, (), 0)
    state.frameworks[owner.id] = owner
    for number in range(agents):
        name, rack = f"node{number}", (Attribute("rack", f"r{number // 5}"),)
        state.agents[name] = Agent(name, name, "", "", TOTAL, rack, "", "", (), 0)
    for launch in range(1, tasks + 1):
        name, agent, role = f"t{launch}", state.agents[f"node{launch % agents}"], ROLES[launch % 2]
        has_failed = launch % 10 == 0
        status = TaskStatus(
            owner.id,
            name,
            agent.id,
            launch,
            1,
            TaskState.FAILED if has_failed else TaskState.RUNNING,
        )
        description = TaskDescription(task_id=name, name=role, resources=TASK)
        task = Task(name, owner.id, agent.id, role, launch, description, status, launch)
        if has_failed:
            task.ended_ns, owner.history[name] = launch, task
        else:
            state.tasks[task.key], agent.tasks[task.key], owner.tasks[name] = task, launch, launch
            agent.allocated += TASK
            owner.live += 1
            charge(owner.allocated.setdefault(role, {}), TASK.scalars)
    state.access.is_enforced = True
    for principal, role in (("admin", ""), ("data-team", "data")):
        state.access.rules[principal] = {role: AccessRule(principal, ("admin",), role)}


class Console:
    def __init__(self, directory, agents=12, tasks=120):
        path = directory / "credentials"
        replace_private(path, "master one replica\nadmin two operator\ndata-team three operator\n")
        self.gateway, self.reports = Gateway(MasterConfig(credentials=str(path))), {}
        self.state = self.gateway.mirror.state
        fill(self.state, agents, tasks)
        self.gateway.agent_reports.current = lambda: asyncio.sleep(0, self.reports)

    def get(self, route, principal="admin", **query):
        request = Request({"type": "http", "query_string": urlencode(query).encode()})
        return asyncio.run(ROUTES["GET", route](Call(self.gateway, request, principal)))

    def launches(self, principal="admin", **query):
        """Return the launch numbers on all pages of the list of tasks."""
        found, before = [], ""
        while before is not None:
            page = self.get("tasks", principal, before=before, **query)
            found += [each["launch"] for each in page["items"]]
            before = page["next"]
        return found


@pytest.fixture
def console(tmp_path):
    return Console(tmp_path)


@pytest.mark.parametrize(
    ("query", "is_listed"),
    [
        ({}, lambda launch: launch % 10),
        ({"state": "all"}, lambda launch: True),
        ({"state": "failed"}, lambda launch: launch % 10 == 0),
        ({"state": "all", "agent": "node2"}, lambda launch: launch % 12 == 2),
        ({"role": "data"}, lambda launch: launch % 2),
        ({"role": "dat"}, lambda launch: False),
        ({"search": " T11"}, lambda launch: launch == 11 or 110 < launch < 120),
    ],
)
def test_pages_hold_each_matching_task_once_and_the_newest_first(console, query, is_listed):
    assert console.launches(**query) == list(filter(is_listed, range(120, 0, -1)))


def test_team_gets_only_its_part_of_a_shared_framework(console):
    assert console.launches("data-team", state="all") == list(range(119, 0, -2))
    overview = console.get("overview", "data-team")
    assert (overview["tasks"], overview["failures"]) == ({"RUNNING": 60}, [])
    framework = console.get("framework", "data-team", framework="fw-1")
    assert (framework["roles"], framework["tasks"]) == (["data/etl"], 60)
    assert framework["allocated"]["cpus_milli"] == 60_000
    workloads = console.get("workloads", "data-team", scheduler="fw-1")["items"]
    assert [(each["role"], each["tasks"]) for each in workloads] == [("data/etl", 60)]
    with pytest.raises(HttpError, match="no task fw-1/t2 is visible to you"):
        console.get("task", "data-team", framework="fw-1", task="t2")


def test_overview_leaves_out_capacity_that_cannot_be_used(console):
    console.state.agents["node1"].is_unreachable = True
    console.state.agents["node3"].is_deactivated = True
    console.reports["node5"] = AgentView(state="disconnected")
    overview = console.get("overview")
    assert overview["agents"] == {
        "active": 9,
        "unreachable": 1,
        "deactivated": 1,
        "disconnected": 1,
    }
    assert overview["capacity"]["cpus_milli"] == (10 * 20 + 10) * 1000
    assert overview["allocated"]["cpus_milli"] == (108 - 10) * 1000
    assert [each["launch"] for each in overview["failures"]] == [120, 110, 100, 90, 80, 70]


def test_map_orders_names_by_number_and_invents_no_usage(console):
    console.reports["node1"] = AgentView(state="connected", used=parse_resources("cpus:5"))
    topology = console.get("topology", measure="cpus-used")
    cells = topology["agents"]["items"]
    assert [each["hostname"] for each in cells] == [f"node{number}" for number in range(12)]
    assert [each["share"] for each in cells] == [None, 0.25, *[None] * 10]
    assert topology["groups"][0] == {"name": "r0", "agents": 5, "value": 5000, "total": 20_000}


def test_large_cluster_is_explained_only_on_request(tmp_path):
    assert Console(tmp_path, agents=201).get("explain", role="web") == {"findings": None}


def test_graph_holds_the_jobs_that_are_connected_to_a_match():
    parents = {"a": [], "b": ["a"], "c": ["b", "hidden"], "alone": [], "x": [], "y": ["x"]}
    jobs = {name: {"parents": each} for name, each in parents.items()}
    assert find_connected(jobs, ["alone", "c"]) == ["c", "b", "a"]


@pytest.mark.parametrize(("host", "status"), [("127.0.0.1", 200), ("other.example", 403)])
def test_insecure_gateway_refuses_a_foreign_host_name(host, status):
    async def request():
        gateway = Gateway(MasterConfig(insecure=True, http="127.0.0.1:5050"))
        gateway.mirror.loaded.set()
        async with httpx.AsyncClient(transport=httpx.ASGITransport(App(gateway))) as client:
            return await client.get(f"http://{host}:5050/api/tasks")

    assert asyncio.run(request()).status_code == status


def test_signature_holds_for_one_key_request_and_time():
    header = sign_request(b"key", "größe:1", "POST", b"/scale", 1000)
    assert verify_request(b"key", header, "POST", b"/scale", 1000 + SKEW_S_MAX) == "größe:1"
    for arguments in (
        (b"other", header, "POST", b"/scale", 1000),
        (b"key", header, "GET", b"/scale", 1000),
        (b"key", header, "POST", b"/scale?force=true", 1000),
        (b"key", header, "POST", b"/scale", 1001 + SKEW_S_MAX),
        (b"key", header.replace("gr", "admin", 1), "POST", b"/scale", 1000),
        (b"key", "quorate-gateway ä", "POST", b"/scale", 1000),
    ):
        assert verify_request(*arguments) is None
