"""Pods through Marathon's routes."""

from tests.unit.schedulers.services.harness import app_of, commands, scenario, started


def pod_of(version):
    resources = {"cpus": 0.1, "mem": 32}
    server = {
        "name": "server",
        "resources": resources,
        "exec": {"command": {"shell": f"serve {version}"}},
        "endpoints": [{"name": "http", "hostPort": 0}],
        "healthCheck": {"http": {"endpoint": "http", "path": "/ping"}},
    }
    sidecar = {"name": "sidecar", "resources": resources, "exec": {"command": {"argv": ["watch"]}}}
    return {
        "id": "/pod",
        "containers": [sidecar, server],
        "scaling": {"kind": "fixed", "instances": 2},
    }


@scenario()
async def test_a_pod_is_created_updated_and_deleted(cluster):
    api = await started(cluster)
    assert (await api.send("HEAD", "/v2/pods")).status_code == 200
    await api.deploy("POST", "/v2/pods", pod_of(1))
    await api.deploy("PUT", "/v2/pods/pod", pod_of(2))
    assert commands(cluster) == ["serve 2", "serve 2", "watch", "watch"]
    status = await api.get("/v2/pods/pod::status")
    assert [each["status"] for each in (status, *status["instances"])] == ["STABLE"] * 3
    (endpoint,) = (await cluster.scheduler()).endpoints.all()
    ports = {
        each["containers"][1]["endpoints"][0]["allocatedHostPort"] for each in status["instances"]
    }
    assert {each.port for each in endpoint.backends} == ports
    checked = [each.description for each in cluster.tasks if each.description.checks]
    assert {each.checks[0].port for each in checked} == ports
    assert {
        int(v.value) for each in checked for v in each.environment if v.name == "ENDPOINT_HTTP"
    } == ports

    oldest = (await api.get("/v2/pods/pod::versions"))[-1]
    assert "serve 1" in str(await api.get(f"/v2/pods/pod::versions/{oldest}"))
    await api.call("DELETE", f"/v2/pods/pod::instances/{status['instances'][0]['id']}")
    await cluster.until(lambda: (len(cluster.launches), len(cluster.tasks)) == (10, 4))
    assert (await api.deploy("PUT", "/v2/pods/pod", await api.get("/v2/pods/pod")))["steps"] == []
    await api.deploy("DELETE", "/v2/pods/pod")
    assert (cluster.tasks, await api.get("/v2/pods/::status")) == ([], [])


@scenario()
async def test_a_pod_is_not_an_app(cluster):
    api = await started(cluster)
    await api.apply(pod_of(1))
    assert (await api.get("/v2/apps"), await api.get("/v2/tasks")) == ({"apps": []}, {"tasks": []})
    await api.call("DELETE", "/v2/apps/pod", status=404)
    await api.call("PUT", "/v2/apps/pod", app_of("/pod"), status=409)
    await api.deploy("PUT", "/v2/groups", {"apps": [], "pods": []})
    await api.deploy("POST", "/v2/quorate/services/pod/scale", {"instances": 1})
    assert (
        len((await api.get("/v2/quorate/services/pod"))["members"][0]["taskIds"])
        == len(cluster.tasks)
        == 2
    )


@scenario(agents=0)
async def test_a_pod_whose_sizes_add_up_to_too_much_is_refused(cluster):
    api = await started(cluster)
    huge = pod_of(1)["containers"][0] | {"resources": {"cpus": 1, "mem": 10**9}}
    pod = {"id": "/pod", "containers": [huge | {"name": f"c{n}"} for n in range(9)]}
    await api.call("POST", "/v2/pods?force=true", pod, status=422)
    assert await api.get("/v2/pods") == []
