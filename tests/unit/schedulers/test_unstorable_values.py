"""An extreme value in any field of a definition never causes a 500, a failover or a crash."""

import asyncio
import itertools
import json
import pkgutil
import random
from types import SimpleNamespace

import httpx
import pytest
from msgspec import inspect

from quorate.testing import simulate
from schedulers.sdk.http import HttpError, make_app, read_json
from tests.compat import releases_with
from tests.compat.schedulers.client import Client, routes_of
from tests.support.effort import effort

RECORDED = json.loads((releases_with("definitions.json")[-1] / "definitions.json").read_text())
# The type of each kind of definition, and where a valid example is recorded.
KINDS = {
    "app": ("services.definitions.app:App", "further/services", 2),
    "pod": ("services.definitions.pod:Pod", "further/services", 0),
    "stateful": ("services.stateful.definition:SetDefinition", "docs/guide/stateful-sets.md#1", 0),
    "cron": ("cron.api.changes:Job", "further/cron", 0),
    "batch": ("batch.api.changes:Submission", "further/batch", 0),
    "aurora": ("aurora.validation:Job", "examples/aurora/hello.aurora", 0),
    "elastic": ("elastic.definition:Definition", "examples/elastic/yarn.yaml", 0),
}
# No table can hold these values, so the response must be a 400.
UNSTORABLE = (
    str(2**64),
    str(-(2**63) - 1),
    "9" * 5000,
    "1e300",
    "1e999",
    "NaN",
    '"\\ud800"',
    "[" * 100 + "]" * 100,
    "[" * 5000 + "]" * 5000,
)
# These values fit, but a number that is derived from them may not.
EXTREME = (
    str(2**64 - 1),
    str(2**63 - 1),
    str(2**53),
    str(2**32),
    str(-(2**63)),
    "1.8e19",
    "1e-300",
    '"NaN"',
    '"inf"',
    '"\\u0000"',
    f'"{2**64}"',
    f'"{"9" * 5000}"',
    f'"{"9" * 30}s"',
    f'"{"9" * 30}GiB"',
    f'"PT{"9" * 30}S"',
    f'"R{"9" * 30}/2100-01-01T00:00:00Z/PT{"9" * 30}S"',
    f'"1-{"9" * 30}"',
    "[" * 40 + "]" * 40,
)
HOLE = "<value>"


def paths_of(kind, path=(), outer=()):
    """Yield the path of every field of a type. A list has the index 0, and a map the key `k`."""
    if path:
        yield path
    for each in kind.types if isinstance(kind, inspect.UnionType) else [kind]:
        if isinstance(each, inspect.StructType) and each.cls not in outer:
            for field in each.fields:
                yield from paths_of(field.type, (*path, field.encode_name), (*outer, each.cls))
        elif isinstance(each, inspect.CollectionType):
            yield from paths_of(each.item_type, (*path, 0), outer)
        elif isinstance(each, inspect.DictType):
            yield from paths_of(each.value_type, (*path, "k"), outer)


def paths_in(value, path=()):
    """Yield the paths in an example, which also has the fields that no type describes."""
    if path:
        yield path
    if isinstance(value, (dict, list)):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from paths_in(child, (*path, key))


def with_hole(value, path):
    if not path:
        return HOLE
    if isinstance(path[0], int):
        items = list(value) if isinstance(value, list) and value else [None]
        items[path[0]] = with_hole(items[path[0]], path[1:])
        return items
    fields = value if isinstance(value, dict) else {}
    return fields | {path[0]: with_hole(fields.get(path[0]), path[1:])}


def requests_of(kind, body, name):
    """Return the requests that store a definition, start it, show it and remove it."""
    if kind == "batch":
        cancel = ("POST", "/v1/cancel", '{"owner": "web"}')
        return [("POST", "/v1/jobs", body), ("GET", "/v1/jobs"), cancel]
    if kind == "cron":
        jobs, job = "/v1/scheduler/jobs", f"/v1/scheduler/job/{name}"
        return [("POST", jobs, f"[{body}]"), ("PUT", job), ("GET", jobs), ("DELETE", job)]
    if kind == "aurora":
        job = f"/v1/jobs/devcluster/web-team/prod/{name}"
        create = ("POST", "/v1/jobs", f'{{"job": {body}}}')
        return [create, ("GET", job), ("POST", f"{job}/kill", "{}")]
    paths = {"elastic": "/v1/clusters", "stateful": "/v2/quorate/stateful"}
    path = paths.get(kind, f"/v2/{kind}s")
    own = f"{path}/{name}"
    return [("POST", path, body), ("GET", own), ("DELETE", f"{own}?force=true")]


def example_of(kind):
    """Return a valid definition, in which `<name>` stands for its name."""
    _, source, index = KINDS[kind]
    example = RECORDED[source]["bodies"][index]
    if kind == "batch":
        return {"owner": "web", "jobs": [example | {"gpus": 0}]}
    example = json.loads(json.dumps(example).replace('"servicePort": 10081', '"servicePort": 0'))
    return example | ({"id": "/<name>"} if "id" in example else {"name": "<name>"})


@pytest.mark.parametrize("kind", KINDS)
def test_extreme_value_in_any_field_is_refused_or_stored(kind):
    example, rng, numbers = example_of(kind), random.Random(1), itertools.count()
    described = inspect.type_info(pkgutil.resolve_name(f"schedulers.{KINDS[kind][0]}"))
    paths = list(dict.fromkeys([*paths_of(described), *paths_in(example)]))
    unstorable = [(p, v) for p in paths for v in rng.sample(UNSTORABLE, effort(1, len(UNSTORABLE)))]
    extreme = list(itertools.product(paths, EXTREME))
    problems = []

    async def scenario(cluster):
        cluster.on_launch = lambda task: task.after(0.1, task.pass_checks)
        for _ in range(3):
            cluster.add_agent("cpus:64;mem:256GiB;disk:1TiB;ports:[1024-40000]", {"rack": "r1"})
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        client = await Client(cluster, RECORDED[KINDS[kind][1]]["scheduler"]).subscribed()
        transport = httpx.ASGITransport(make_app(client.leader.replica, routes_of(client.kind)))
        headers = {"content-type": "application/json"}
        http = httpx.AsyncClient(transport=transport, base_url="http://scheduler", headers=headers)

        async def submit(body, subject):
            scheduler, name, statuses = client.scheduler, f"w{next(numbers)}", []
            for method, path, *content in requests_of(kind, body.replace("<name>", name), name):
                response = await http.request(method, path, content="".join(content))
                statuses.append(response.status_code)
                if statuses[0] >= 400:
                    break
                await asyncio.sleep(0.15)
            if max(statuses) >= 500 or scheduler.store.is_aborted:
                problems.append(f"{subject}: {statuses} {response.text[:200]}")
                await asyncio.sleep(3)
            await client.subscribed()
            return statuses

        assert max(await submit(json.dumps(example), "the example")) < 300
        for path, value in (*unstorable, *rng.sample(extreme, effort(30, len(extreme)))):
            subject = f"{path} = {value[:40]}"
            body = json.dumps(with_hole(example, path)).replace(f'"{HOLE}"', value)
            if (statuses := await submit(body, subject)) != [400] and value in UNSTORABLE:
                problems.append(f"{subject}: {statuses}")
        assert max(await submit(json.dumps(example), "the example")) < 300
        cluster.kill(client.leader.host)
        await Client(cluster, client.kind).subscribed()

    try:
        simulate(scenario, agents=0)
    finally:
        assert not problems, "\n".join(problems)


def test_refusal_names_the_field_and_the_limits_are_exact():
    def read(text):
        return read_json(SimpleNamespace(state=SimpleNamespace(body=text.encode())))

    assert read(f"[{2**64 - 1}, {-(2**63)}]") and read("[" * 64 + "]" * 64)
    with pytest.raises(HttpError, match=r"^jobs\[1\]\.env\.SEED: the number does not fit"):
        read(f'{{"jobs": [{{}}, {{"env": {{"SEED": {2**64}}}}}]}}')
    with pytest.raises(HttpError, match="more than 64 levels"):
        read("[" * 65 + "]" * 65)
