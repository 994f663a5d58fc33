"""Forms that are common in existing Marathon definitions."""

from tests.unit.schedulers.services.harness import app_of, scenario, started

DATA = {"containerPath": "data", "persistent": {"size": 10}}
IMAGE = {"image": "postgres"}


def database(*targets, docker=IMAGE, **fields):
    mounts = [{"containerPath": each, "hostPath": "data"} for each in targets]
    return app_of(container={"docker": docker, "volumes": [*mounts, DATA]}, **fields)


@scenario()
async def test_persistent_volume_is_mounted_at_an_absolute_path_of_the_image(cluster):
    api = await started(cluster)
    for bad in (
        database("/var/db", docker=None),
        database("/"),
        database("/proc/sys"),
        database("/var/../dev"),
        database("relative"),
        database("/a", "/b"),
    ):
        refusal = await api.call("POST", "/v2/apps", bad, status=422)
        assert refusal["details"][0]["path"].startswith("/container/volumes("), bad
    await api.apply(database("/var/lib/db/", cmd=None))
    (task,) = cluster.tasks
    assert [each.path for each in task.description.volumes] == ["/var/lib/db"]
    assert not task.description.container.isolation.host_paths


@scenario()
async def test_exported_and_older_spellings_are_accepted(cluster):
    api = await started(cluster)
    mappings = [{"containerPort": 80}, {"containerPort": 443}]
    docker = IMAGE | {"network": "BRIDGE", "portMappings": mappings}
    checks = [{"protocol": "HTTP", "ignoreHttp1xx": False}]
    await api.apply(app_of(container={"docker": docker}, ports=[0], healthChecks=checks))
    assert (await api.app())["healthChecks"][0]["ignoreHttp1xx"] is False

    container = {"name": "a", "resources": {"cpus": 0.1}, "exec": {"command": {"shell": "serve"}}}
    container["endpoints"] = [{"name": "web", "protocol": ["http"]}]
    await api.apply({"id": "/pod", "containers": [container]})
    endpoints = (await api.get("/v2/quorate/discovery"))["endpoints"]
    assert [each["protocol"] for each in endpoints if each["service"] == "/pod"] == ["tcp"]
