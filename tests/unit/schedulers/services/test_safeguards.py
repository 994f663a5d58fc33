"""The safeguards of `/v2/quorate/`: confirmed deletions, kept counts, deadlines and rollbacks."""

import asyncio
from types import SimpleNamespace

import pytest

from protocol.messages.values import TaskReason
from quorate.gateway.api import services as console
from quorate.testing.agent import run_command
from schedulers.sdk.http import HttpError
from schedulers.services import default_deadline
from tests.unit.schedulers.services.harness import CHECK, app_of, commands, scenario, started
from tests.unit.schedulers.services.test_stateful_sets import SETS, VOLUME, set_of

API = "/v2/quorate"
ERROR = "check failed, last: HTTP status 404"
QUICK = [CHECK | {"gracePeriodSeconds": 1}]


@pytest.fixture(autouse=True)
def short_deadline(monkeypatch):
    monkeypatch.setattr(default_deadline, "PROGRESS_DEADLINE_S", 10.0)


def fail_checks(task):
    if task.description.command[-1] == "serve bad":
        task.report(reason=TaskReason.CHECKED, message=ERROR)
    else:
        run_command(task)


def volumes(cluster):
    return sum(len(agent.volumes) for agent in cluster.agents)


@scenario()
async def test_group_file_deletes_only_the_confirmed_number_of_volumes(cluster):
    api = await started(cluster)
    await api.apply({"id": "/team", "apps": [app_of("db", container=VOLUME, instances=2)]})
    second = {"id": "/team", "apps": [app_of("worker")]}
    steps = (await api.call("POST", f"{API}/apply?dryRun=true", second))["steps"]
    assert [(each["id"], each["deletedVolumes"]) for (each,) in steps] == [
        ("/team/worker", 0),
        ("/team/db", 2),
    ]
    refusal = await api.call("POST", f"{API}/apply?maxDeletedVolumes=1", second, 409)
    assert refusal["deletedVolumes"] == {"/team/db": 2}
    await api.call("POST", f"{API}/apply?maxDeletedVolumes=-1", second, 400)
    await api.call("DELETE", f"{API}/services/team?maxDeletedVolumes=0", None, 409)
    await api.deploy("POST", f"{API}/services/team/db/scale?maxDeletedVolumes=0", {"instances": 0})
    assert volumes(cluster) == 2
    await api.deploy("POST", f"{API}/apply?maxDeletedVolumes=2", second)
    await cluster.until(lambda: not volumes(cluster))


@scenario()
async def test_rollback_of_a_first_deployment_needs_confirmation(cluster):
    cluster.on_launch = fail_checks
    api = await started(cluster)
    await api.start("POST", f"{API}/apply", app_of("/db", "serve bad", container=VOLUME))
    await cluster.until(lambda: volumes(cluster))
    await api.call("POST", f"{API}/services/db/rollback?maxDeletedVolumes=0", None, 409)
    await api.deploy("POST", f"{API}/services/db/rollback?maxDeletedVolumes=1")
    await cluster.until(lambda: not volumes(cluster))


@scenario()
async def test_rollback_in_the_console_needs_confirmation(cluster, monkeypatch):
    async def ask_scheduler(call, framework_id, method, path, body):
        if not (response := await api.send(method, path, body)).is_success:
            raise HttpError(response.status_code, response.json()["message"])

    def roll_back(**fields):
        change = console.ServiceChange("services", "/db", **fields)
        monkeypatch.setattr(console, "read_json", lambda *_: change)
        request = SimpleNamespace(scope={"path": "/api/service/rollback"})
        return console.change_service(SimpleNamespace(request=request))

    monkeypatch.setattr(console, "ask_scheduler", ask_scheduler)
    cluster.on_launch = fail_checks
    api = await started(cluster)
    await api.start("POST", f"{API}/apply", app_of("/db", "serve bad", container=VOLUME))
    await cluster.until(lambda: volumes(cluster))
    with pytest.raises(HttpError, match=r"1 volume of /db.*allow the deletion of volumes"):
        await roll_back()
    await roll_back(delete_volumes=True)
    await cluster.until(lambda: not volumes(cluster))


@scenario()
async def test_automatic_rollback_keeps_the_volumes_of_a_reused_id(cluster):
    cluster.on_launch = fail_checks
    api = await started(cluster)
    await api.apply({"id": "/team", "apps": [app_of("db")]})
    cluster.isolate(cluster.tasks[0].agent.name)  # The deletion cannot finish.
    await api.start("DELETE", f"{API}/services/team/db")
    new = app_of("/team/db", "serve bad", container=VOLUME, healthChecks=QUICK)
    deployment = await api.start("POST", f"{API}/apply?force=true", new)
    cluster.heal()
    await cluster.until(lambda: volumes(cluster))
    assert (await api.outcome(deployment))["state"] == "failed"
    await asyncio.sleep(5)
    assert volumes(cluster) == 1


@scenario()
async def test_definition_without_a_number_keeps_the_current_one(cluster):
    api = await started(cluster)
    pod = {
        "id": "pod",
        "containers": [
            {
                "name": "main",
                "exec": {"command": {"shell": "serve"}},
                "resources": {"cpus": 0.1, "mem": 32},
            }
        ],
    }
    group = {"id": "/team", "apps": [app_of("web")], "pods": [pod]}
    await api.apply([group, app_of("/other")])
    for name in ("team/web", "team/pod", "other"):
        await api.deploy("POST", f"{API}/services/{name}/scale", {"instances": 2})
    await api.apply([group, app_of("/other", instances=1)])
    services = (await api.get(f"{API}/services"))["services"]
    counts = {each["id"]: each["instances"] for each in services}
    assert counts == {"/team/web": 2, "/team/pod": 2, "/other": 1}
    await api.deploy("PUT", "/v2/groups/team", group)
    assert (await api.app("/team/web"))["instances"] == 1  # as in Marathon

    await api.call("POST", SETS, set_of(quorum=2))
    (kept,) = (await api.call("POST", SETS, set_of(quorum=2, instances=None)))["sets"]
    assert kept["instances"] == 3


@scenario()
async def test_stuck_deployment_says_why_and_rolls_back_at_the_default_deadline(cluster):
    cluster.on_launch = fail_checks
    api = await started(cluster)
    await api.apply(app_of(healthChecks=QUICK))
    stuck = await api.start("POST", f"{API}/apply", app_of(cmd="serve bad", healthChecks=QUICK))
    await asyncio.sleep(2)
    service = await api.get(f"{API}/services/web")
    assert [service["reason"], service["members"][1]["reason"]] == [ERROR, ERROR]
    assert (await api.get(f"{API}/deployments"))["deployments"][0]["reason"] == f"/web: {ERROR}"
    outcome = await api.outcome(stuck)
    assert outcome["reason"] == f"/web: the update made no progress for 10 s: {ERROR}"
    await api.outcome(outcome["rollbackId"])
    assert commands(cluster) == ["serve v1"]


@scenario()
async def test_marathon_route_and_label_turn_the_default_deadline_off(cluster):
    cluster.on_launch = fail_checks
    api = await started(cluster)
    bad = app_of(cmd="serve bad", healthChecks=QUICK)
    await api.start("POST", "/v2/apps", bad)
    labelled = bad | {"id": "/patient", "labels": {"QUORATE_DEADLINE_SECONDS": "0"}}
    await api.start("POST", f"{API}/apply", labelled)
    await asyncio.sleep(15)
    assert len(await api.get("/v2/deployments")) == 2


@scenario()
async def test_rollback_after_a_finished_update_skips_the_canaries(cluster):
    api = await started(cluster)
    fields = {"instances": 3, "labels": {"QUORATE_CANARIES": "1"}}
    await api.apply(app_of(**fields))
    update = await api.start("POST", f"{API}/apply", app_of(cmd="serve v2", **fields))
    await api.call("POST", f"{API}/services/web/promote")
    await api.outcome(update)
    await api.deploy("POST", f"{API}/services/web/rollback")
    assert commands(cluster) == ["serve v1"] * 3


@scenario()
async def test_stuck_stateful_update_says_why_stalls_and_keeps_the_old_version(cluster):
    cluster.on_launch = fail_checks
    api = await started(cluster)
    await api.call("POST", SETS, set_of(healthChecks=QUICK, startOrder="parallel"))
    await asyncio.sleep(8)
    await api.call("POST", SETS, set_of(cmd="serve bad", healthChecks=QUICK))
    await cluster.until(lambda: "serve bad" in commands(cluster))
    next(each for each in cluster.tasks if each.description.command[-1] == "serve v1").exit(1)
    await asyncio.sleep(1)
    status = await api.get(f"{SETS}/db")
    assert (status["state"], status["reason"].endswith(ERROR)) == ("updating", True)
    await asyncio.sleep(11)
    assert (await api.get(f"{SETS}/db"))["state"] == "stalled"
    assert commands(cluster) == ["serve bad", "serve v1", "serve v1"]
