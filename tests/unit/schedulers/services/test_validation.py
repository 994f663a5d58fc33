"""A bad definition gets a 4xx that names the field, and changes nothing."""

import copy
import random

import msgspec

from schedulers.services.definitions.documents import read_documents
from schedulers.services.errors import Invalid
from schedulers.services.planning import translate
from tests.support.effort import effort
from tests.unit.schedulers.services.harness import app_of, scenario, started

IMAGE = {"image": "nginx"}
DATA = {"containerPath": "data", "persistent": {"size": 1}}
SECRETS = {"key": {"source": "key"}}
BAD_APPS = [
    ("/id", {"id": "/Web"}),
    ("/id", {"id": "/a/tasks"}),
    ("/id", {"id": "/a" * 50}),
    ("/id", {"id": "/web/inner"}),
    ("/instances", {"instances": -1}),
    ("/instances", {"instances": 10**9}),
    ("/instances", {"instances": "2"}),
    ("/cpus", {"cpus": 0}),
    ("/gpus", {"gpus": 0.5}),
    ("/minimumHealthCapacity", {"minimumHealthCapacity": 0.5}),
    ("/upgradeStrategy/minimumHealthCapacity", {"upgradeStrategy": {"minimumHealthCapacity": 2}}),
    ("/cmd", {"cmd": ""}),
    ("/args", {"args": ["true"]}),
    ("/env/PORT", {"env": {"PORT": 80}}),
    ("/env/KEY", {"env": {"KEY": {"secret": "other"}}, "secrets": SECRETS}),
    ("/env/KEY", {"env": {"KEY": {"secret": "../x"}}}),
    ("/command", {"command": "another"}),
    ("/image", {"image": "other", "container": {"docker": IMAGE}}),
    ("/files", {"files": [{"path": "../x"}]}),
    ("/hostPaths", {"hostPaths": ["relative"]}),
    ("/devices", {"devices": ["/etc/passwd"]}),
    ("/constraints(0)", {"constraints": ["rack"]}),
    ("/healthChecks(0)/intervalSeconds", {"healthChecks": [{"intervalSeconds": "soon"}]}),
    (
        "/secrets/key/source",
        {"env": {"KEY": {"secret": "key"}}, "secrets": {"key": {"source": "../x"}}},
    ),
    ("/labels/QUORATE_CANARY", {"labels": {"QUORATE_CANARY": "1"}}),
    ("/labels/QUORATE_DEADLINE_SECONDS", {"labels": {"QUORATE_DEADLINE_SECONDS": "nan"}}),
    ("/constraints(0)", {"constraints": [["rack", "LIKE", "("]]}),
    ("/constraints(1)", {"constraints": [["rack", "UNIQUE"], ["rack", "MAX_PER"]]}),
    ("/healthChecks(0)/portIndex", {"healthChecks": [{"portIndex": 1}]}),
    ("/healthChecks(0)/command", {"healthChecks": [{"protocol": "COMMAND"}]}),
    ("/healthChecks(0)/protocol", {"healthChecks": [{"protocol": "GRPC"}]}),
    ("/readinessChecks(0)/portName", {"readinessChecks": [{}]}),
    ("/portDefinitions(1)/name", {"portDefinitions": [{"name": "a"}, {"name": "a"}]}),
    ("/portDefinitions(0)", {"ports": [10000]}),
    (
        "/networks(0)/mode",
        {"networks": [{"mode": "container", "name": "dcos"}], "healthChecks": []},
    ),
    ("/container/portMappings", {"container": {"portMappings": [{"containerPort": 80}]}}),
    ("/container/docker/image", {"container": {"docker": {}}}),
    ("/container/docker/privileged", {"container": {"docker": IMAGE | {"privileged": True}}}),
    (
        "/container/docker/parameters",
        {"container": {"docker": IMAGE | {"parameters": [{"key": "a"}]}}},
    ),
    (
        "/container/volumes(0)/containerPath",
        {"container": {"volumes": [DATA | {"containerPath": "../x"}]}},
    ),
    ("/container/volumes(1)", {"container": {"volumes": [DATA, DATA]}}),
    (
        "/container/volumes(0)/external",
        {"container": {"volumes": [{"containerPath": "a", "external": {"name": "a"}}]}},
    ),
    ("/unreachableStrategy", {"container": {"volumes": [DATA]}, "unreachableStrategy": {}}),
    ("/fetch(0)/destPath", {"fetch": [{"uri": "http://a/b", "destPath": "../b"}]}),
    ("/resourceLimits/mem", {"resourceLimits": {"mem": 1}}),
    ("/role", {"role": "other"}),
    ("/acceptedResourceRoles", {"acceptedResourceRoles": ["slave_public"]}),
    ("/dependencies", {"dependencies": ["/new"]}),
    ("/", {"cmd": "x" * 70_000}),
]
CONTAINER = {"name": "a", "resources": {}, "exec": {"command": {"shell": "true"}}}
BAD_DOCUMENTS = [
    ("/(1)/cpus", [app_of("/good"), app_of("/bad", cpus=0)]),
    ("/(1)/id", [app_of("/twice"), app_of("/twice")]),
    ("/(0)", ["text"]),
    ("/id", {"apps": []}),
    ("/apps(0)/id", {"id": "/g", "apps": [app_of("/outside")]}),
    (
        "/groups(0)/apps(1)/mem",
        {"id": "/g", "groups": [{"id": "h", "apps": [app_of("a"), app_of("b", mem=0)]}]},
    ),
    (
        "/dependencies",
        {"id": "/g", "apps": [app_of("a", dependencies=["b"]), app_of("b", dependencies=["a"])]},
    ),
    ("/containers", {"id": "/p", "containers": []}),
    ("/containers(1)/name", {"id": "/p", "containers": [CONTAINER, CONTAINER]}),
    (
        "/containers(0)/healthCheck/tcp/endpoint",
        {"id": "/p", "containers": [CONTAINER | {"healthCheck": {"tcp": {"endpoint": "a"}}}]},
    ),
    (
        "/containers(0)/volumeMounts(0)/name",
        {
            "id": "/p",
            "containers": [CONTAINER | {"volumeMounts": [{"name": "a", "mountPath": "a"}]}],
        },
    ),
]
FULL_APP = app_of(
    env={"A": "1", "KEY": {"secret": "key"}},
    secrets=SECRETS,
    labels={"QUORATE_CANARIES": "1"},
    constraints=[["@zone", "GROUP_BY", "2"], ["rack", "IS", "1.5"]],
    fetch=[{"uri": "http://a/b", "executable": True}],
    networks=[{"mode": "container/bridge"}],
    readinessChecks=[{"portName": "http"}],
    resourceLimits={"cpus": "unlimited"},
    container={
        "docker": IMAGE,
        "portMappings": [{"containerPort": 80, "name": "http", "labels": {"a": "b"}}],
        "volumes": [DATA, {"containerPath": "/etc/a", "hostPath": "/etc/a", "mode": "RO"}],
    },
)
FULL_POD = {
    "id": "pod",
    "volumes": [{"name": "v"}],
    "scheduling": {"placement": {"constraints": [{"fieldName": "rack", "operator": "UNIQUE"}]}},
    "containers": [
        CONTAINER
        | {
            "endpoints": [{"name": "a"}],
            "healthCheck": {"http": {"endpoint": "a"}},
            "volumeMounts": [{"name": "v", "mountPath": "v"}],
        }
    ],
}
JUNK = [
    None,
    True,
    -1,
    0,
    1e300,
    10**30,
    "",
    "\0",
    "/",
    "../..",
    "é" * 300,
    [],
    [[]],
    [None],
    {},
    {"": {}},
]


@scenario()
async def test_a_bad_definition_names_its_field_and_changes_nothing(cluster):
    api = await started(cluster)
    await api.apply(app_of())
    before = [await api.get(path) for path in ("/v2/groups", "/v2/quorate/deployments")]
    requests = [("/v2/apps", path, app_of("/new") | fields) for path, fields in BAD_APPS]
    requests += [("/v2/quorate/apply", *each) for each in BAD_DOCUMENTS]
    for route, path, body in requests:
        refusal = await api.call("POST", f"{route}?force=true", body, status=422)
        assert refusal["details"][0]["path"] == path, refusal
        assert path in refusal["message"]
    await api.call("PUT", "/v2/apps/web", {"id": "/other"}, status=422)
    await api.call("PUT", "/v2/apps/web?force=maybe", {"instances": 2}, status=400)
    await api.call("DELETE", "/v2/apps/web?dryRun=true", status=400)
    assert (await api.send("POST", "/v2/apps", content=b"{")).status_code == 400
    assert [await api.get(path) for path in ("/v2/groups", "/v2/quorate/deployments")] == before


@scenario()
async def test_errors_suggest_a_remedy(cluster):
    api = await started(cluster)
    misplaced = await api.call("POST", "/v2/apps", app_of(minimumHealthCapacity=0.5), status=422)
    assert misplaced["message"].endswith("did you mean /upgradeStrategy/minimumHealthCapacity?")
    apps = [app_of("/a", dependencies=["/b"]), app_of("/b", dependencies=["/a"])]
    cycle = (await api.call("PUT", "/v2/apps", apps, status=422))["message"]
    assert cycle.endswith(("cycle: /a -> /b -> /a", "cycle: /b -> /a -> /b"))


def test_damaged_definitions_are_translated_or_refused():
    whole = {
        "id": "/g",
        "apps": [FULL_APP | {"id": "web"}],
        "pods": [FULL_POD],
        "dependencies": ["/h"],
    }
    rng, refused = random.Random(1), 0
    for attempt in range(effort(2000, 50_000)):
        document = copy.deepcopy(whole)
        if attempt:
            owner, key = rng.choice(list(places(document)))
            owner[key] = rng.choice(JUNK)
        try:
            for definition in read_documents(document).services.values():
                msgspec.msgpack.encode((definition, translate(definition, "default").spec))
        except Invalid:
            assert attempt
            refused += 1
    assert refused


def places(value):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from places(value[key])
