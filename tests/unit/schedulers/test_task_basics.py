"""Every kind of workload launches the same task from the same basics."""

import pytest

from protocol.messages.values import HostPath, Image, SecretVariable, TaskFile, Variable
from quorate.testing import simulate
from schedulers.sdk.template import resources_of
from tests.compat.schedulers.client import Client

COMMAND = {"command": "serve"}
BASICS = {
    "image": "debian:12",
    "env": {"MODE": "test", "PASSWORD": {"secret": "team/db", "secretVersion": 3}},
    "user": "app",
    "cpus": 2,
    "mem": 512,
    "disk": 100,
    "gpus": 1,
    "limits": {"cpus": 8, "mem": 4096},
    "constraints": ["rack=r1", "generation>=3"],
    "secrets": ["ca"],
    "files": [{"path": "app.conf", "content": "a = 1", "mode": "0600"}],
    "hostPaths": ["/shared:/data:ro"],
    "devices": ["/dev/fuse"],
}
TASK = COMMAND | BASICS
VOLUME = {"containerPath": "data", "persistent": {"size": 10}}
CONTAINER = {name: value for name, value in TASK.items() if name != "constraints"}
POD = {"id": "a", "constraints": BASICS["constraints"], "containers": [CONTAINER | {"name": "c"}]}
JENKINS = {"url": "http://ci", "user": "admin", "token": "t"}
CLUSTER = {"name": "a", "kind": "jenkins", "settings": JENKINS, "scaling": {"min_nodes": 1}}
KINDS = {
    "app": ("services", "/v2/quorate/apply", TASK | {"id": "a"}),
    "pod": ("services", "/v2/quorate/apply", POD),
    "stateful": (
        "services",
        "/v2/quorate/stateful",
        TASK | {"id": "a", "container": {"volumes": [VOLUME]}},
    ),
    "cron": ("cron", "/v1/scheduler/jobs", TASK | {"name": "a", "schedule": "R1//PT1M"}),
    "batch": ("batch", "/v1/jobs", {"jobs": [TASK]}),
    "elastic": ("elastic", "/v1/clusters", BASICS | CLUSTER),
}
AGENTS = [("r2", "3"), ("r1", "2"), ("r1", "3")]  # Only the last one meets the constraints.


@pytest.mark.parametrize("kind", KINDS)
def test_the_same_basics_launch_the_same_task(kind):
    scheduler, path, definition = KINDS[kind]

    def launched(cluster):
        return [each for each in cluster.launches if "sleep" not in each.description.command[-1]]

    async def scenario(cluster):
        for rack, generation in AGENTS:
            resources = "cpus:16;mem:16GiB;disk:16GiB;gpus:1;ports:[31000-31100]"
            attributes = {"rack": rack, "generation": generation}
            cluster.add_agent(resources, attributes, ("path:/shared", "device:/dev/fuse"))
        client = await Client(cluster, scheduler).subscribed()
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        await client.call("POST", path, definition)
        await cluster.until(lambda: launched(cluster))
        (task,) = launched(cluster)
        assert task.agent is cluster.agents[-1]
        _check(task.description, has_own_program=kind == "elastic")

    simulate(scenario, agents=0)


def _check(task, *, has_own_program):
    container, scalars = task.container, task.resources.scalars
    wanted = resources_of(cpus=2, mem=512, disk=100, gpus=1).scalars
    if has_own_program:  # It adds its own CPUs and memory.
        assert (scalars["disk"], scalars["gpus"]) == (wanted["disk"], wanted["gpus"])
        assert scalars["cpus"] >= wanted["cpus"] and scalars["mem"] >= wanted["mem"]
    else:
        assert (task.command, scalars) == (("/bin/sh", "-c", "serve"), wanted)
    assert (task.user, task.limits) == ("app", resources_of(cpus=8, mem=4096))
    assert Variable("MODE", "test") in task.environment
    assert container.image == Image("debian:12", ignores_entrypoint=True)
    assert container.secrets == ("ca",)
    assert container.secret_variables == (SecretVariable("PASSWORD", "team/db", 3),)
    assert container.files == (TaskFile("app.conf", b"a = 1", mode=0o600),)
    assert container.isolation.host_paths == (HostPath("/shared", "/data", is_read_only=True),)
    assert container.isolation.devices == ("/dev/fuse",)
