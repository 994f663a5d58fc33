"""The service and cron schedulers apply the cluster's access rules to the submitting user."""

import asyncio
import re
import time
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from protocol.credentials import load_credentials
from protocol.messages.operator import (
    AuditRecords,
    CheckAccess,
    Done,
    IssueSchedulerToken,
    ListAudit,
    Permission,
    RemoveUser,
    RevokeAccess,
    SchedulerToken,
)
from protocol.messages.values import AccessRule
from quorate.cli.client import ask
from quorate.cli.commands.frameworks.client import ApiError
from schedulers.cron.api import ROUTES as CRON_ROUTES
from schedulers.identity import Framework
from schedulers.sdk.http.app import RECHECK_S
from schedulers.sdk.http.errors import HttpError
from schedulers.sdk.http.logins import Logins
from schedulers.services.api.routes import ROUTES as SERVICE_ROUTES
from tests.integration.frameworks.secured import Teams, trusting
from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, secure_cluster

SIZE = {"cpus": 0.1, "mem": 32}
MARK = "only-for-web-team"
APP = {"id": "/shop/web", "cmd": f"sleep 600 # {MARK}", "env": {"KEY": "hunter2"}, **SIZE}
POD = {
    "id": "/shop/pod",
    "environment": {"KEY": "hunter2"},
    "containers": [
        {
            "name": "main",
            "resources": SIZE,
            "exec": {"command": {"shell": f"sleep 600 # {MARK}"}},
            "environment": {"OTHER": "hunter2"},
        }
    ],
}
VOLUME = {"containerPath": "data", "persistent": {"size": 1}}
SET = APP | {"id": "/shop/db", "instances": 0, "container": {"volumes": [VOLUME]}}
SETS = "/v2/quorate/stateful"
JOB = {
    "name": "report",
    "command": f"true # {MARK}",
    "uris": ["https://web-team:hunter2@files.invalid/report.tar"],  # The job never runs.
    "schedule": "R/2999-01-01T00:00:00Z/P1D",
    "environmentVariables": [{"name": "KEY", "value": "hunter2"}],
}
JOBS = "/v1/scheduler"


@pytest.fixture(scope="module")
def teams(tmp_path_factory):
    with secure_cluster(tmp_path_factory.mktemp("rules")) as cluster:
        teams = Teams(cluster)
        with teams.http:
            teams.serve("service", "services")
            teams.serve("cron", "cron")
            teams.endpoint("services"), teams.endpoint("cron")
            teams.call("web-team", "POST", "/v2/apps", APP)
            teams.call("web-team", "POST", "/v2/pods", POD)
            teams.call("operator", "POST", SETS, SET)
            teams.call("web-team", "POST", f"{JOBS}/jobs", JOB)
            wait_for(lambda: not teams.call("web-team", "GET", "/v2/deployments"), "the tasks")
            # This deployment never finishes, so that requests can name it.
            stuck = APP | {"id": "/shop/stuck", "cpus": 1000}
            teams.stuck = teams.call("web-team", "PUT", "/v2/apps/shop/stuck?force=true", stuck)
            yield teams


def master(teams, request, answer=Done, user="operator"):
    return asyncio.run(ask(teams.users[user], request, answer))


def audit_trail(teams):
    records = master(teams, ListAudit(), AuditRecords).records
    return [(r.principal, r.action, r.role, r.text.partition(" (reported")[0]) for r in records]


def requests_for_web_team(teams):
    """Yield one request for each route of both schedulers, aimed at the objects of web-team."""
    app = teams.call("web-team", "GET", "/v2/apps/shop/web")["app"]
    status = teams.call("web-team", "GET", "/v2/pods/shop/pod::status")
    task, instance = app["tasks"][0]["id"], status["instances"][0]["id"]
    moved = {"role": "data"}
    bodies = {
        "/v2/apps": [APP | moved],
        "/v2/apps/{id}": moved,
        "/v2/tasks/delete": {"ids": [task]},
        "/v2/groups{id}": {"apps": []},
        "/v2/pods": POD | {"id": "/shop/new"},
        "/v2/pods/{id}": POD | moved,
        "/v2/pods/{id}::instances": [instance],
        "/v2/quorate/apply": APP | moved,
        "/v2/quorate/services/{id}/scale": {"instances": 3},
        SETS: SET | moved,
        f"{SETS}/{{id}}::scale": {"instances": 1},
        f"{SETS}/{{id}}::restart": {},
        f"{SETS}/{{id}}::replace": {"member": 0},
        f"{SETS}/{{id}}::run": {"command": "repair"},
        f"{JOBS}/iso8601": JOB | moved,
        f"{JOBS}/jobs": JOB | moved,
        f"{JOBS}/plan": JOB | moved,
        f"{JOBS}/dependency": {"name": "child", "command": "true", "parents": ["report"]} | moved,
        f"{JOBS}/job/{{name}}/task/{{task}}/progress": {"numAdditionalElementsProcessed": 1},
        "POST /v2/apps": APP | {"id": "/shop/new"},
        "POST /v2/groups{id}": {"id": "/shop/new", "apps": [APP | {"id": "web"}]},
    }
    cron = (each for each in CRON_ROUTES if each.path.startswith(JOBS))
    for route in (*SERVICE_ROUTES, *cron):
        pattern = re.sub(r":\w+}", "}", route.path)
        is_pod = "pods" in pattern
        service = "/shop" if "groups" in pattern else "shop/pod" if is_pod else "shop/web"
        path = pattern.format(
            id="shop/db" if pattern.startswith(SETS) else service,
            task=task,
            instance=instance,
            version=status["spec"]["version"] if is_pod else app["version"],
            deployment=teams.stuck["deploymentId"],
            name="report",
            statistic="mean",
        )
        body = bodies.get(f"{route.method} {pattern}", bodies.get(pattern))
        if pattern != "/v2/events":
            yield route.method, path, None if route.method == "GET" else body


@pytest.mark.parametrize("user", ["data-team", "auditor"])
def test_no_route_lets_another_team_or_a_viewer_change_or_read_too_much(teams, user):
    def state():
        paths = (
            "/v2/groups",
            "/v2/tasks",
            "/v2/deployments",
            SETS,
            f"{JOBS}/jobs",
            f"{JOBS}/runs/report",
        )
        return [teams.call("operator", "GET", path) for path in paths], audit_trail(teams)

    before = state()
    for method, path, body in requests_for_web_team(teams):
        response = teams.send(user, method, path, body)
        assert "hunter2" not in response.text, (method, path)
        if method == "GET" and user == "auditor":
            assert response.status_code == 200, (path, response.text)
        elif method == "GET":
            assert response.status_code in (200, 403), (path, response.text)
            assert MARK not in response.text, path
            assert response.status_code == 403 or not re.search("shop/|report", response.text), path
        elif (user, method, path) == ("data-team", "DELETE", f"{JOBS}/jobs"):
            assert response.status_code == 204  # It removes the visible jobs, and there are none.
        else:
            assert response.status_code == 403, (method, path, response.text)
            # A viewer may name the parent, but may not create its child in the role data.
            role = "data" if (user, path) == ("auditor", f"{JOBS}/dependency") else "web"
            assert re.search(f"`(view|run|kill)` in role {role}", response.text), response.text
    assert state() == before


def test_the_owner_sees_the_values_that_a_viewer_does_not(teams):
    for user, value in (("web-team", "hunter2"), ("auditor", "[hidden]")):
        assert teams.call(user, "GET", "/v2/apps/shop/web")["app"]["env"] == {"KEY": value}
        job = teams.call(user, "GET", f"{JOBS}/job/report")
        assert job["environmentVariables"] == [{"name": "KEY", "value": value}]


def test_operating_system_users_and_volumes_need_their_permissions(teams):
    idle = APP | {"id": "/idle", "instances": 0}
    as_root = teams.refusal("web-team", "POST", "/v2/apps", idle | {"user": "root"})
    assert "`run` as user root in role web" in as_root
    job = JOB | {"name": "other", "runAsUser": "root"}
    assert "as user root" in teams.refusal("web-team", "POST", f"{JOBS}/jobs", job)
    volumes = [{"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}]
    stateful = idle | {"container": {"type": "MESOS", "volumes": volumes}}
    assert "`reserve` in role web" in teams.refusal("web-team", "POST", "/v2/apps", stateful)
    teams.call("web-team", "POST", "/v2/apps", idle | {"user": "www-data"})
    teams.call("web-team", "DELETE", "/v2/apps/idle?force=true")


def test_scaling_down_needs_kill_but_scaling_up_does_not(teams):
    teams.users["starter"] = add_user(teams.cluster, "starter", "run", "data")
    app = APP | {"id": "/grows", "role": "data", "instances": 0, "cpus": 1000}
    teams.call("starter", "POST", "/v2/apps?force=true", app)
    teams.call("starter", "PUT", "/v2/apps/grows?force=true", {"instances": 1})
    refusal = teams.refusal("starter", "PUT", "/v2/apps/grows?force=true", {"instances": 0})
    assert "`kill` in role data" in refusal
    teams.call("data-team", "DELETE", "/v2/apps/grows?force=true")


def test_removing_a_job_does_not_remove_the_children_of_another_team(teams):
    teams.call("data-team", "POST", f"{JOBS}/jobs", JOB | {"name": "load", "role": "data"})
    child = {"name": "publish", "command": "true", "parents": ["load"], "role": "web"}
    teams.call("operator", "POST", f"{JOBS}/jobs", child)
    for children, action in (("delete", "kill"), ("reparent", "run")):
        refusal = teams.refusal("data-team", "DELETE", f"{JOBS}/job/load?children={children}")
        assert f"`{action}` in role web" in refusal
    assert "publish" not in teams.send("data-team", "DELETE", f"{JOBS}/job/load").text
    teams.call("data-team", "DELETE", f"{JOBS}/job/load?children=detach")
    assert teams.call("operator", "GET", f"{JOBS}/job/publish")["disabled"]
    teams.call("operator", "DELETE", f"{JOBS}/job/publish")


def test_commands_send_a_token_over_tls_and_changes_are_audited(teams):
    client = teams.client(teams.users["data-team"].credentials)
    client.request(
        "POST", "/v2/quorate/apply", APP | {"id": "/etl", "role": "data", "instances": 0}
    )
    assert client.url.startswith("https://") and client._token.is_required
    listed = client.get("/v2/quorate/services")["services"]
    assert [(each["id"], each["role"]) for each in listed] == [("/etl", "data")]
    with pytest.raises(ApiError, match="`view` in role web"):
        client.get("/v2/apps/shop/web")
    client._token = SchedulerToken(token="expired", is_required=True)
    client.request("DELETE", "/v2/quorate/services/etl", query={"force": "true"})
    trail = audit_trail(teams)
    assert ("data-team", "run", "data", "services: start /etl") in trail
    assert ("data-team", "kill", "data", "services: stop /etl") in trail
    assert ("web-team", "run", "web", "cron: create report") in trail


def test_the_published_certificate_verifies_and_a_token_cannot_be_altered(teams):
    endpoint = teams.endpoint("services")
    framework_id = teams.call("web-team", "GET", "/v2/info")["frameworkId"]
    request = IssueSchedulerToken(framework_id=framework_id)
    token = master(teams, request, SchedulerToken, "data-team").token
    with trusting(endpoint.certificate) as http:
        for sent, status in ((token, 200), (token.replace("data-team", "operator"), 401)):
            response = http.get(
                f"{endpoint.url}/v2/apps", headers={"authorization": f"Bearer {sent}"}
            )
            assert response.status_code == status
    with trusting(teams.endpoint("cron").certificate) as http, pytest.raises(httpx.ConnectError):
        http.get(f"{endpoint.url}/ping")


def test_an_event_stream_shows_only_visible_services_and_ends_with_the_rule(teams):
    teams.users["watcher"] = add_user(teams.cluster, "watcher", "viewer", "data")
    url = f"http://{teams.addresses['services']}/v2/events"
    with teams.http.stream("GET", url, auth=teams.login("watcher")) as response:
        lines = response.iter_lines()
        assert next(lines) == ":"
        teams.call("web-team", "POST", "/v2/apps", APP | {"id": "/hidden", "instances": 0})
        shown = APP | {"id": "/shown", "role": "data", "instances": 0}
        teams.call("data-team", "POST", "/v2/apps", shown)
        teams.call("data-team", "DELETE", "/v2/apps/shown?force=true")
        master(teams, RevokeAccess(rule=AccessRule("watcher", role="data")))
        events = "\n".join(lines)
    assert "/shown" in events and "/hidden" not in events and "hunter2" not in events
    assert "`view` in role web" in teams.refusal("watcher", "GET", "/v2/apps")


def test_an_event_stream_outlives_the_checks_of_unchanged_rules(teams):
    url = f"http://{teams.addresses['services']}/v2/events"
    with teams.http.stream("GET", url, auth=teams.login("operator")) as response:
        time.sleep(RECHECK_S + 1)
        teams.call("web-team", "POST", "/v2/apps", APP | {"id": "/later", "instances": 0})
        teams.call("web-team", "DELETE", "/v2/apps/later?force=true")
        assert any("/later" in line for line in response.iter_lines())


def test_a_removed_principal_is_refused_at_once(teams):
    teams.users["leaver"] = add_user(teams.cluster, "leaver", "viewer")
    teams.call("leaver", "GET", "/v2/apps")
    master(teams, RemoveUser(name="leaver"))
    assert teams.send("leaver", "GET", "/v2/apps").status_code in (401, 403)


def test_a_removal_that_interrupts_a_check_is_refused_like_a_wrong_secret(teams):
    teams.users["late"] = add_user(teams.cluster, "late", "viewer")
    credentials = load_credentials(teams.users["late"].credentials)
    logins = Logins(
        Framework("test", ",".join(teams.cluster.embedded.addresses), credentials=credentials)
    )
    login, question = teams.login("late"), CheckAccess(permissions=(Permission("view", ""),))

    async def ask_across_removal():
        try:
            assert (await logins.ask(*login, question)).verdicts[0].is_allowed
            # The event loop is blocked, so the link learns of its end only during the next check.
            with ThreadPoolExecutor() as pool:
                pool.submit(master, teams, RemoveUser(name="late")).result()
                pool.submit(audit_trail, teams).result()  # The master has now closed the link.
            await logins.ask(*login, question)
        finally:
            await logins.close()

    with pytest.raises(HttpError) as raised:
        asyncio.run(ask_across_removal())
    assert raised.value.status == 401
