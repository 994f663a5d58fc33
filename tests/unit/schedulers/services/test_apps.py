"""Apps through Marathon's routes: creation, updates, versions, tasks, ports and the queue."""

import asyncio

import pytest

from tests.unit.schedulers.services.harness import app_of, commands, scenario, started

VOLUME = {"type": "MESOS", "volumes": [{"containerPath": "data", "persistent": {"size": 10}}]}


def environment(task):
    return {each.name: each.value for each in task.description.environment}


@scenario()
async def test_an_app_is_created_updated_scaled_and_deleted(cluster):
    api = await started(cluster)
    await api.deploy("POST", "/v2/apps", app_of("web", instances=3))
    app = await api.app()
    assert (app["tasksRunning"], app["tasksHealthy"], app["deployments"]) == (3, 3, [])
    assert {each["id"] for each in app["tasks"]} == {each.task_id for each in cluster.tasks}
    await api.call("POST", "/v2/apps", app_of(), status=409)

    await api.deploy("PUT", "/v2/apps//web", {"cmd": "serve v2"})
    assert commands(cluster) == ["serve v2"] * 3
    await api.deploy("PATCH", "/v2/apps/web", {"instances": 1})
    assert (commands(cluster), len(cluster.launches)) == (["serve v2"], 6)

    await api.deploy("DELETE", "/v2/apps/web")
    assert not cluster.tasks
    await api.call("GET", "/v2/apps/web", status=404)
    await api.call("PATCH", "/v2/apps/web", {"instances": 1}, status=404)
    assert await api.get("/v2/apps/") == {"apps": []}


@pytest.mark.parametrize(
    "update",
    [
        {"labels": {"team": "shop", "QUORATE_STOP_DELAY_SECONDS": "9"}},
        {"backoffSeconds": 7, "killSelection": "OLDEST_FIRST", "dependencies": ["/db"]},
        {"unreachableStrategy": "disabled", "upgradeStrategy": {"minimumHealthCapacity": 0.5}},
        {"portDefinitions": [{"name": "default", "port": 12345, "labels": {"a": "b"}}]},
    ],
)
@scenario()
async def test_a_change_that_tasks_do_not_depend_on_restarts_nothing(cluster, update):
    api = await started(cluster)
    await api.apply(app_of(instances=2))
    outcome = await api.deploy("PUT", "/v2/apps/web", update)
    assert outcome["steps"][0][0]["action"] == "update"
    assert len(cluster.launches) == len(cluster.tasks) == 2


@scenario()
async def test_an_app_that_is_read_and_sent_back_changes_nothing(cluster):
    api = await started(cluster)
    await api.apply(app_of(uris=["http://files/a.tgz"], ports=[0, 0]))
    before = await api.app()
    for path in ("/v2/apps/web", "/v2/apps/web?partialUpdate=false"):
        assert (await api.deploy("PUT", path, before))["steps"] == []
    assert (await api.apply(app_of(uris=["http://files/a.tgz"], ports=[0, 0])))["steps"] == []
    assert await api.app() == before


@scenario()
async def test_restart_and_rollback_to_a_version(cluster):
    api = await started(cluster)
    await api.apply(app_of())
    await api.apply(app_of(cmd="serve v2", instances=2))
    await api.deploy("POST", "/v2/apps/web/restart")
    assert (commands(cluster), len(cluster.launches)) == (["serve v2"] * 2, 5)
    await api.deploy("POST", "/v2/quorate/services/web/rollback")
    assert commands(cluster) == ["serve v1"] * 2

    versions = (await api.get("/v2/apps/web/versions"))["versions"]
    assert len(versions) == 4
    assert (await api.get(f"/v2/apps/web/versions/{versions[1]}"))["cmd"] == "serve v2"
    await api.deploy("PUT", "/v2/apps/web", {"version": versions[-1]})
    assert commands(cluster) == ["serve v1"]
    await api.call("PUT", "/v2/apps/web", {"version": "2001-01-01T00:00:00.000Z"}, status=404)


@scenario()
async def test_killed_tasks_are_replaced_unless_the_app_is_scaled(cluster):
    api = await started(cluster)
    await api.apply(app_of(instances=3))
    first, second, third = cluster.tasks
    assert (await api.call("DELETE", f"/v2/apps/web/tasks/{first.task_id}"))["task"]
    await cluster.until(lambda: not first.is_running and len(cluster.tasks) == 3)
    await api.deploy("POST", "/v2/tasks/delete?scale=True", {"ids": [second.task_id]})
    assert (second.is_running, third.is_running) == (False, True)
    assert (await api.app())["instances"] == len(cluster.tasks) == 2
    await api.call("DELETE", "/v2/apps/web/tasks/other", status=404)


@scenario()
async def test_ports_reach_the_task_its_checks_and_discovery(cluster):
    api = await started(cluster)
    ports = [{"name": "admin"}, {"name": "http", "port": 8000, "labels": {"b": "2"}}]
    checks = {"healthChecks": [{"portIndex": 1}], "readinessChecks": [{"portName": "admin"}]}
    deployment = await api.start(
        "POST", "/v2/apps", app_of(portDefinitions=ports, labels={"a": "1"}, **checks)
    )
    endpoints = (await cluster.scheduler()).endpoints
    (task,) = await cluster.until(lambda: cluster.tasks)
    assert [each.backends for each in endpoints.all()] == [(), ()]
    await endpoints.changed(endpoints.revision)
    admin, http = endpoints.all()
    assert (admin.service_port, http.service_port, http.labels) == (
        10000,
        8000,
        {"a": "1", "b": "2"},
    )
    variables = environment(task)
    numbers = [int(variables[name]) for name in ("PORT_HTTP", "PORT0")]
    assert [each.port for each in task.description.checks] == numbers
    assert [http.backends[0].port, admin.backends[0].port] == numbers
    assert (variables["MARATHON_APP_ID"], variables["MARATHON_APP_LABEL_A"]) == ("/web", "1")
    assert variables["MESOS_TASK_ID"] == task.task_id
    text = (await api.send("GET", "/v2/tasks", headers={"accept": "text/plain"})).text
    assert f"web\t8000\t{task.agent.name}:{numbers[0]}\n" in text

    await api.outcome(deployment)
    refusal = await api.call("POST", "/v2/apps", app_of("/other", ports=[8000]), status=422)
    assert "belongs to /web" in refusal["message"]
    await api.apply([app_of("/a"), app_of("/b", ports=[10001])])
    assert (await api.app("/a"))["portDefinitions"][0]["port"] == 10002


@scenario()
async def test_a_docker_app_in_the_old_format_gets_an_image_and_a_bridge(cluster):
    api = await started(cluster)
    mappings = [{"containerPort": 80, "hostPort": 0, "protocol": "udp,tcp"}]
    docker = {"image": "nginx:1", "network": "BRIDGE", "portMappings": mappings}
    await api.apply(app_of(cmd=None, container={"type": "DOCKER", "docker": docker}))
    (task,) = cluster.tasks
    container, host_port = task.description.container, int(environment(task)["PORT_80"])
    assert (container.image.name, task.description.command) == ("nginx:1", ())
    published = [
        (each.number, each.host_port, each.protocol) for each in container.network.published
    ]
    assert published == [(80, host_port, "udp"), (80, host_port, "tcp")]
    assert task.description.checks[0].port == 80
    assert (await api.app())["container"]["portMappings"][0]["servicePort"] == 10000


@scenario(agents=0)
async def test_constraints_place_instances(cluster):
    for rack in "aabbc":
        cluster.add_agent(attributes={"rack": rack})
    await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
    api = await started(cluster)
    constraints = [["hostname", "UNIQUE"], ["rack", "UNLIKE", "c|d"], ["rack", "GROUP_BY"]]
    await api.apply(app_of(instances=4, constraints=constraints))
    assert sorted(each.agent.name for each in cluster.tasks) == ["a1", "a2", "a3", "a4"]


@scenario()
async def test_the_queue_gives_reasons_and_back_off_can_be_reset(cluster):
    api = await started(cluster)
    await api.start("POST", "/v2/apps?force=true", app_of("/big", cpus=64))
    await api.start("POST", "/v2/apps", app_of("/crash", "false", backoffSeconds=200))
    await asyncio.sleep(5)
    big, crash = (await api.get("/v2/queue"))["queue"]
    assert (
        big["processedOffersSummary"]["rejectSummaryLastOffers"][0]["reason"] == "InsufficientCpus"
    )
    assert "cpus:64" in (await api.get("/v2/quorate/services/big"))["reason"]
    assert 190 < crash["delay"]["timeLeftSeconds"] <= 200
    assert (await api.app("/crash"))["lastTaskFailure"]["state"] == "TASK_FAILED"
    await api.call("DELETE", "/v2/queue/crash/delay", status=204)
    await cluster.until(lambda: len(cluster.launches) == 2, 10)


@scenario()
async def test_an_unreachable_task_is_replaced_after_its_delay(cluster):
    api = await started(cluster)
    await api.apply(
        app_of(unreachableStrategy={"inactiveAfterSeconds": 100, "expungeAfterSeconds": 100})
    )
    (lost,) = cluster.tasks
    cluster.isolate(lost.agent.name)
    isolated_at = cluster.now()
    await cluster.until(lambda: len(cluster.launches) == 2, 600)
    assert cluster.now() - isolated_at > 100
    cluster.heal()
    await cluster.until(lambda: cluster.tasks == cluster.launches[1:])


@scenario()
async def test_a_persistent_volume_outlives_updates_and_is_deleted_with_its_app(cluster):
    api = await started(cluster)
    await api.apply(app_of(container=VOLUME))
    await api.apply(app_of(cmd="serve v2", container=VOLUME))
    await api.deploy("PUT", "/v2/apps/web", {"instances": 0})
    await api.deploy("PUT", "/v2/apps/web", {"instances": 1})
    assert len({each.description.volumes for each in cluster.launches}) == 1
    refusal = await api.call("PUT", "/v2/apps/web?partialUpdate=false", app_of(), status=422)
    assert refusal["details"][0]["path"] == "/container/volumes"

    await api.call("DELETE", "/v2/apps/web/tasks?wipe=true")
    await cluster.until(lambda: len(cluster.launches) == 4)
    assert cluster.launches[3].description.volumes != cluster.launches[0].description.volumes
    await api.deploy("DELETE", "/v2/apps/web")
    await cluster.until(lambda: not any(each.volumes for each in cluster.agents))


@scenario()
async def test_apps_are_filtered_by_id_command_and_labels(cluster):
    api = await started(cluster)
    labels = {"/a/x": {"tier": "web", "env": "prod"}, "/a/y": {"tier": "db"}, "/z": {}}
    await api.apply(
        [app_of(name, f"run {name}", instances=0, labels=each) for name, each in labels.items()]
    )
    for query, expected in {
        "id=/a": ["/a/x", "/a/y"],
        "cmd=RUN /z": ["/z"],
        "label=tier": ["/a/x", "/a/y"],
        "label=tier!=web": ["/a/y"],
        "label=tier in (web, db),env==prod": ["/a/x"],
        "label=tier notin (web)": ["/a/y"],
    }.items():
        assert [each["id"] for each in (await api.get(f"/v2/apps?{query}"))["apps"]] == expected
    await api.call("GET", "/v2/apps?label=a=(", status=422)
    assert len((await api.get("/v2/apps/a/*"))["*"]) == 2
