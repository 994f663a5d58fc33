"""Deployments: order, locks, refusals, rollbacks, canaries and failovers."""

import asyncio

import pytest

from tests.support.effort import effort
from tests.unit.schedulers.services.harness import app_of, commands, scenario, started


def shop(version, **web):
    return {
        "id": "/shop",
        "groups": [
            {"id": "data", "apps": [app_of("db", f"db {version}")]},
            {
                "id": "front",
                "dependencies": ["data"],
                "apps": [app_of("web", f"web {version}", instances=3) | web],
            },
        ],
        "apps": [app_of("proxy", f"proxy {version}", dependencies=["front/web"])],
    }


def never_ready(cluster, command):
    default = cluster.on_launch
    cluster.on_launch = lambda task: task.description.command[-1] == command or default(task)


def steps(outcome):
    return [[f"{each['action']} {each['id']}" for each in step] for step in outcome["steps"]]


def serving(cluster, prefix):
    tasks = (each for each in cluster.tasks if each.description.command[-1].startswith(prefix))
    return sum(each.status.health.name == "PASSING" for each in tasks)


@scenario()
async def test_a_group_starts_in_the_order_of_its_dependencies(cluster):
    api = await started(cluster)
    outcome = await api.deploy("POST", "/v2/groups", shop(1))
    assert steps(outcome) == [
        ["start /shop/data/db"],
        ["start /shop/front/web"],
        ["start /shop/proxy"],
    ]
    db, *webs, proxy = cluster.launches
    assert db.started_at + 1 < webs[0].started_at < proxy.started_at - 1
    await api.call("POST", "/v2/groups", shop(1), status=409)

    # The unchanged app between them still orders the two others.
    outcome = await api.deploy("PUT", "/v2/groups/shop", shop(2, cmd="web 1"))
    assert steps(outcome) == [["restart /shop/data/db"], ["restart /shop/proxy"]]
    group = await api.get("/v2/groups/shop/front?embed=group.apps.counts")
    assert (group["dependencies"], group["apps"][0]["tasksRunning"]) == (["/shop/data"], 3)


@scenario()
async def test_a_group_is_scaled_pruned_rolled_back_and_deleted(cluster):
    api = await started(cluster)
    first = await api.apply(shop(1))
    await api.deploy("PUT", "/v2/groups/shop", {"scaleBy": 1.5})
    assert len(cluster.tasks) == 2 + 5 + 2
    update = {"apps": [app_of("cache", "cache")]}
    plan = await api.call("PUT", "/v2/groups/shop?dryRun=true", update)
    assert plan["steps"][0] == {"actions": [{"action": "StopApplication", "app": "/shop/proxy"}]}
    await api.deploy("PUT", "/v2/groups/shop", update)
    assert set(commands(cluster)) == {"cache", "db 1", "web 1"}

    assert (await api.get("/v2/groups/shop/versions"))[-1] == first["version"]
    assert (await api.get(f"/v2/groups/shop/versions/{first['version']}"))["apps"][0][
        "cmd"
    ] == "proxy 1"
    await api.deploy("PUT", "/v2/groups/shop", {"version": first["version"]})
    assert commands(cluster) == ["db 1", "proxy 1", "web 1", "web 1", "web 1"]
    await api.deploy("DELETE", "/v2/groups/shop")
    assert (cluster.tasks, (await api.get("/v2/groups/"))["groups"]) == ([], [])


@scenario()
async def test_a_deployment_locks_its_apps_until_it_is_overridden(cluster):
    api = await started(cluster)
    await api.apply(app_of())
    never_ready(cluster, "stuck")
    stuck = await api.start("PUT", "/v2/apps/web", {"cmd": "stuck"})
    assert await api.start("PUT", "/v2/apps/web", {"cmd": "stuck"}) == stuck
    refusal = await api.call("PUT", "/v2/apps/web", {"instances": 2}, status=409)
    assert refusal["deployments"] == [{"id": stuck}]
    (listed,) = await api.get("/v2/deployments")
    assert listed["currentActions"][0]["action"] == "RestartApplication"
    await api.apply(app_of("/other", instances=0))

    await api.deploy("PUT", "/v2/apps/web?force=true", {"cmd": "serve v1"})
    assert (await api.outcome(stuck))["state"] == "canceled"
    assert cluster.tasks == cluster.launches[:1]


@scenario()
async def test_a_deployment_continues_without_an_app_that_was_taken_from_it(cluster):
    api = await started(cluster)
    never_ready(cluster, "web 1")
    group = await api.start("POST", "/v2/groups", shop(1))
    await cluster.until(lambda: "web 1" in commands(cluster))
    await api.deploy("PUT", "/v2/apps/shop/front/web?force=true", {"cmd": "web 2"})
    assert (await api.outcome(group))["state"] == "succeeded"
    assert set(commands(cluster)) == {"db 1", "web 2", "proxy 1"}


@scenario()
async def test_deleting_a_deployment_reverses_it(cluster):
    api = await started(cluster)
    await api.apply(shop(1))
    never_ready(cluster, "web 2")
    update = await api.start("POST", "/v2/quorate/apply", [shop(2), app_of("/new")])
    await cluster.until(lambda: "web 2" in commands(cluster))
    await api.deploy("DELETE", f"/v2/deployments/{update}")
    assert commands(cluster) == ["db 1", "proxy 1", "web 1", "web 1", "web 1"]
    await api.call("GET", "/v2/apps/new", status=404)
    await api.call("DELETE", f"/v2/deployments/{update}", status=404)


@scenario()
async def test_a_canceled_deployment_keeps_its_state_and_can_be_resumed(cluster):
    api = await started(cluster)
    await api.apply(shop(1))
    canary = shop(2, labels={"QUORATE_CANARIES": "1"})
    update = await api.start("POST", "/v2/quorate/apply", canary)
    await asyncio.sleep(30)
    await api.call("DELETE", f"/v2/deployments/{update}?force=true", status=202)
    await asyncio.sleep(30)
    assert commands(cluster) == ["db 2", "proxy 1", "web 1", "web 1", "web 2"]
    assert (await api.app("/shop/proxy"))["cmd"] == "proxy 1"
    await api.apply(shop(2))
    assert commands(cluster) == ["db 2", "proxy 2", "web 2", "web 2", "web 2"]


@scenario()
async def test_a_failing_deployment_rolls_all_its_apps_back(cluster):
    api = await started(cluster)
    await api.apply(shop(1))
    webs = [each for each in cluster.tasks if each.description.command[-1] == "web 1"]
    failed = await api.outcome(await api.start("PUT", "/v2/groups/shop", shop(2, cmd="exit 3")))
    assert failed["state"] == "failed"
    assert failed["reason"] == "/shop/front/web: 4 launches failed; the last: exited with code 3"
    assert (await api.outcome(failed["rollbackId"]))["state"] == "succeeded"
    assert commands(cluster) == ["db 1", "proxy 1", "web 1", "web 1", "web 1"]
    assert all(each.is_running for each in webs)
    assert (await api.app("/shop/front/web"))["cmd"] == "web 1"


@scenario()
async def test_a_manual_rollback_skips_a_version_that_failed(cluster):
    api = await started(cluster)
    await api.apply(app_of(cmd="serve v1"))
    await api.apply(app_of(cmd="serve v2"))
    failed = await api.outcome(await api.start("PUT", "/v2/apps/web", {"cmd": "exit 3"}))
    await api.outcome(failed["rollbackId"])
    await api.deploy("POST", "/v2/quorate/services/web/rollback")
    assert commands(cluster) == ["serve v1"]


@scenario()
async def test_a_failing_new_app_stays_for_inspection(cluster):
    api = await started(cluster)
    apps = [app_of(cmd="false", healthChecks=[]), app_of("/later", dependencies=["/web"])]
    failed = await api.outcome(await api.start("PUT", "/v2/apps", apps))
    assert (failed["state"], failed["rollbackId"]) == ("failed", None)
    assert [
        (each["id"], each["state"]) for each in (await api.get("/v2/quorate/services"))["services"]
    ] == [("/web", "failed")]
    await api.apply(app_of())
    assert commands(cluster) == ["serve v1"]


@pytest.mark.parametrize(("rollback", "command"), [("true", "serve v1"), ("false", "stuck")])
@scenario()
async def test_a_deadline_fails_a_deployment(cluster, rollback, command):
    api = await started(cluster)
    await api.apply(app_of())
    never_ready(cluster, "stuck")
    labels = {"QUORATE_DEADLINE_SECONDS": "20", "QUORATE_ROLLBACK": rollback}
    failed = await api.outcome(
        await api.start("PUT", "/v2/apps/web", app_of(cmd="stuck", labels=labels))
    )
    assert "did not finish within 20 s" in failed["reason"]
    assert (await api.app())["cmd"] == command
    assert cluster.launches[0].is_running


@scenario()
async def test_canaries_wait_for_promotion(cluster):
    api = await started(cluster)
    labels = {"QUORATE_CANARIES": "1"}
    await api.apply(app_of(instances=3, labels=labels))
    await api.call("POST", "/v2/quorate/services/web/promote", status=409)
    update = await api.start("PUT", "/v2/apps/web", {"cmd": "serve v2"})
    await asyncio.sleep(60)
    status = await api.get(f"/v2/quorate/deployments/{update}")
    assert (status["state"], status["steps"][0][0]["updated"]) == ("canary", 1)
    assert commands(cluster) == ["serve v1", "serve v1", "serve v2"]
    await api.deploy("POST", f"/v2/quorate/deployments/{update}/promote")
    assert commands(cluster) == ["serve v2"] * 3


@scenario()
async def test_a_deployment_that_cannot_finish_is_refused_with_the_reason(cluster):
    api = await started(cluster)
    fixed = app_of(instances=3, ports=[31080], requirePorts=True)
    await api.apply(fixed)
    before = await api.get("/v2/groups")
    for body, reason in [
        (fixed | {"instances": 4}, "only 3 of 4 instances fit"),
        (fixed | {"cmd": "serve v2"}, "lower minimumHealthCapacity to 0.66"),
        (app_of("/big", mem=100_000), "no suitable agent has mem:"),
        (app_of("/gpu", constraints=[["gpu", "IS", "yes"]]), "constraint gpu=yes"),
        ([app_of(name, cpus=3, instances=2) for name in ("/a", "/b")], "together the services"),
    ]:
        plan = await api.call("POST", "/v2/quorate/apply?dryRun=true", body)
        assert reason in plan["obstacles"][0]["reason"]
        assert reason in (await api.call("POST", "/v2/quorate/apply", body, status=422))["message"]
    assert await api.get("/v2/groups") == before
    await api.apply(fixed | {"cmd": "serve v2", "upgradeStrategy": {"minimumHealthCapacity": 0.66}})

    forced = await api.start("PUT", "/v2/apps/web?force=true", {"instances": 4})
    cluster.add_agent()
    assert (await api.outcome(forced))["state"] == "succeeded"


@scenario()
async def test_the_resources_of_a_removed_app_count_as_free(cluster):
    api = await started(cluster)
    for name in ("old", "new"):
        await api.apply({"id": "/g", "apps": [app_of(name, name, cpus=4, instances=3)]})
    assert commands(cluster) == ["new"] * 3


@scenario()
async def test_a_plan_lists_the_changed_fields(cluster):
    api = await started(cluster)
    await api.apply(app_of())
    update = app_of(instances=2, env={"A": "1"}, dependencies=["/db"])
    plan = await api.call("POST", "/v2/quorate/apply?dryRun=true", update)
    ((action,),) = plan["steps"]
    assert (action["action"], action["instances"]) == ("restart", {"from": 1, "to": 2})
    assert {"path": "/env/A", "from": None, "to": "1"} in action["changes"]
    assert plan["warnings"] == ["/web depends on /db, which does not exist"]
    assert (await api.app())["instances"] == 1


@pytest.mark.parametrize("seed", range(effort(3, 40)))
@scenario(masters=3)
async def test_a_deployment_survives_the_death_of_both_leaders(cluster, seed):
    api = await started(cluster, replicas=2)
    policy = {"upgradeStrategy": {"maximumOverCapacity": 0.34}}
    await api.apply(shop(1, **policy))
    update = await api.start("PUT", "/v2/groups/shop", shop(2, **policy))
    fewest = []

    async def watch():
        while True:
            fewest.append(serving(cluster, "web"))
            await asyncio.sleep(0.05)

    watching = asyncio.create_task(watch())
    await asyncio.sleep(cluster.rng.uniform(0, 12))
    leader = await cluster.leading_replica()
    assert update in leader.scheduler.deployments.running
    cluster.kill(await cluster.leading_master())
    cluster.kill(leader.host)
    assert (await api.outcome(update))["state"] == "succeeded"
    watching.cancel()
    assert commands(cluster) == ["db 2", "proxy 2", "web 2", "web 2", "web 2"]
    assert (min(fewest), len(cluster.launches)) == (3, 10)
    assert [len(each.backends) for each in (await cluster.scheduler()).endpoints.all()] == [1, 3, 1]


@scenario()
async def test_a_new_leader_can_roll_back_and_knows_earlier_outcomes(cluster):
    api = await started(cluster, replicas=2)
    first = await api.apply(app_of())
    never_ready(cluster, "stuck")
    update = await api.start("PUT", "/v2/apps/web", {"cmd": "stuck"})
    cluster.kill((await cluster.leading_replica()).host)
    await api.call("PUT", "/v2/apps/web", {"instances": 2}, status=409)
    await api.deploy("DELETE", f"/v2/deployments/{update}")
    assert cluster.tasks == cluster.launches[:1]
    assert (await api.outcome(first["id"]))["state"] == "succeeded"
    assert len((await api.get("/v2/apps/web/versions"))["versions"]) == 3
