"""Submits a definition to its scheduler, and lists the digests of the specs that result."""

import asyncio

import msgspec
from msgspec.structs import replace

from quorate.testing import simulate
from schedulers.sdk import InstanceSpec

from .client import ROLES, Client

# The scheduler's roles, and the role that the definition names.
SETUPS = {
    "only-role": (ROLES[:1], None),
    "first-role": (ROLES, ROLES[0]),
    "second-role": (ROLES, ROLES[1]),
}
RESOURCES = "cpus:64;mem:256GiB;disk:1024GiB;gpus:4;ports:[1024-40000]"
# The virtual time in which a definition declares all of its specs. Members start one at a time.
SETTLE_S, STATEFUL_SETTLE_S = 8, 60


def describe_digests(definition, setup, seed=1):
    """Return `DIGEST/VERSION` for each spec. An instance restarts when its version changes."""
    roles, role = SETUPS[setup]
    found = set()

    def watch(scheduler):
        hook = scheduler.instance_changed

        def instance_changed(before, after):
            if after is not None and (before is None or before.spec_id != after.spec_id):
                found.add(_describe(definition, scheduler.instances, after))
            hook(before, after)

        scheduler.instance_changed = instance_changed

    async def scenario(cluster):
        cluster.on_launch = lambda task: task.after(0.1, task.pass_checks)
        for number in range(3):
            cluster.add_agent(RESOURCES, {"rack": f"r{number}"})
        client = await Client(cluster, definition["scheduler"], roles, watch).subscribed()
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        await _submit(client, definition["kind"], definition["bodies"], role)
        await asyncio.sleep(STATEFUL_SETTLE_S if definition["kind"] == "stateful" else SETTLE_S)

    simulate(scenario, agents=0, seed=seed)
    return sorted(found)


async def _submit(client, kind, bodies, role):
    bodies = [_with_role(each, role) for each in bodies]
    if kind == "batch":
        await client.call("POST", "/v1/jobs", {"jobs": bodies})
    elif kind == "cron":
        await client.call("POST", "/v1/scheduler/jobs", bodies)
    for body in bodies:
        if kind == "services":
            await client.call("POST", "/v2/quorate/apply", body)
        elif kind == "stateful":
            await client.call("POST", "/v2/quorate/stateful", body)
        elif kind == "cron":
            await client.call("PUT", f"/v1/scheduler/job/{body['name']}")
        elif kind == "aurora" and body.get("cron_schedule"):
            key = (await client.call("POST", "/v1/cron", {"job": body}))["key"]
            await client.call("POST", f"/v1/jobs/{key}/cron/start", {})
        elif kind == "aurora":
            await client.call("POST", "/v1/jobs", {"job": body})
        elif kind == "elastic":
            await client.call("POST", "/v1/clusters", body)
            await client.call("PUT", "/api/cluster/flexup", {"instances": 1})


def _with_role(body, role):
    if role is None:
        return body
    if "apps" in body:
        return body | {"apps": [_with_role(each, role) for each in body["apps"]]}
    return body | {"role": role}


def _describe(definition, instances, instance):
    """Leave out the values that are chosen at run time."""
    spec, version = instances.spec_of(instance.spec_id), instance.version
    assert instance.spec_id == spec.digest()
    if definition["kind"] == "services":  # The version is the time of the request.
        spec, version = _replace_text(spec, version, "time"), "time"
    elif definition["kind"] == "stateful":  # A member has its own ports and knows those of others.
        version = version.partition(".")[0]
        ports = tuple(replace(each, number=0) for each in spec.ports)
        spec = replace(spec, ports=ports, version=version)
    elif definition["kind"] == "elastic" and not spec.restarts:  # A node has a random name.
        spec = _replace_text(spec, instance.name, "node")
    return f"{spec.digest()}/{version}"


def _replace_text(spec, old, new):
    text = msgspec.json.encode(spec).decode()
    return msgspec.json.decode(text.replace(old, new), type=InstanceSpec)
