"""No sequence of requests fills the store for good, and large requests are refused before work."""

import asyncio
import base64
import random
from unittest import mock

import pytest

from schedulers.sdk import room
from schedulers.services import catalog, ended_deployments, limits
from tests.unit.schedulers.services.harness import app_of, restarted, scenario
from tests.unit.schedulers.services.test_stateful_sets import SETS, set_of

APPLY = "/v2/quorate/apply"


def large(number, release=0, **fields):
    """Return an app with 10 kB that cannot be compressed."""
    text = base64.b64encode(random.Random(number).randbytes(7500)).decode()
    fields = {"instances": 0, "env": {"CERTIFICATE": text}} | fields
    return app_of(f"/app{number}", f"serve {release}", **fields)


async def fill(api, first, **fields):
    """Create apps until one is refused, and return the refusal."""
    for number in range(first, first + 1000):
        response = await api.send("POST", APPLY, large(number, **fields))
        if not response.is_success:
            assert response.status_code == 409, response.text
            return response.json()["message"]
    pytest.fail("the store never filled")


async def redeploy(cluster, count, releases, batch):
    """Check that the state stops growing, and that a new leader can still roll back."""
    api, used = await restarted(cluster), []
    for release in range(releases):
        for start in range(0, count, batch):
            await api.apply([large(number, release) for number in range(start, start + batch)])
        if release in (releases // 2 - 1, releases - 1):
            await asyncio.sleep(61)  # Unused specs are deleted once a minute.
            used.append((await cluster.scheduler()).store.room.used_bytes)
    assert used[1] < used[0] * 1.05, used
    await restarted(cluster)
    await api.deploy("POST", "/v2/quorate/services/app0/rollback")
    assert (await api.app("/app0"))["cmd"] == f"serve {releases - 2}"


@pytest.fixture
def small_store(monkeypatch):
    monkeypatch.setattr(room, "CAPACITY_BYTES", 1 << 20)


@scenario()
async def test_services_are_redeployed_for_ever_in_a_small_store(cluster, small_store):
    await redeploy(cluster, 10, 16, 5)


@pytest.mark.long
@scenario()
async def test_default_store_redeploys_2000_services_of_10_kb_for_ever(cluster):
    await redeploy(cluster, 2000, 8, 250)  # The history reaches its limit in the third release.


@scenario()
async def test_full_role_can_reduce_and_roll_back_and_leaves_room_for_others(cluster, small_store):
    api = await restarted(cluster, "web", "data")
    for release in range(12):
        await api.apply([large(0, release, instances=2), large(1, release)])
    await api.call("POST", SETS, set_of(instances=2))
    stuck = await api.start("PUT", "/v2/apps/app1?force=true", {"cpus": 999, "instances": 1})
    assert len((await api.get("/v2/apps/app0/versions"))["versions"]) > 8
    assert "remove workloads" in await fill(api, 2)
    assert len((await api.get("/v2/apps/app0/versions"))["versions"]) < 5
    await api.apply(large(5000, role="data"))
    # A lower limit stands for a store that an earlier release has overfilled.
    with mock.patch.object(room, "CAPACITY_BYTES", 256 << 10):
        await restarted(cluster, "web", "data")
        for method, path, body in (
            ("POST", f"{APPLY}?dryRun=true", large(6000)),
            ("PUT", "/v2/apps/app0", {"cmd": "serve new"}),
            ("PUT", "/v2/apps/app0?force=true", {"instances": 500}),
            ("POST", "/v2/apps/app0/restart", None),
            ("PUT", "/v2/groups/empty", {}),
            ("POST", SETS, set_of("/second")),
            ("POST", f"{SETS}/db::scale", {"instances": 3}),
            ("POST", f"{SETS}/db::run", {"command": "repair"}),
        ):
            assert "is full" in (await api.call(method, path, body, 409))["message"]
        await api.deploy("DELETE", f"/v2/deployments/{stuck}")
        await api.deploy("PUT", "/v2/apps/app0", {"instances": 1})
        await api.deploy("POST", "/v2/quorate/services/app0/rollback")
        assert (await api.app("/app0"))["cmd"] == "serve 10"
        await api.call("POST", f"{SETS}/db::scale", {"instances": 1})
        await api.call("DELETE", f"{SETS}/db")
        await api.deploy("DELETE", "/v2/groups")
        await api.apply(large(6000))
        assert len(cluster.replicas) == 2


@scenario()
async def test_refused_request_trims_no_history(cluster, small_store):
    api = await restarted(cluster)
    for release in range(5):
        await api.apply(large(0, release))
    await api.call("POST", APPLY, [large(number) for number in range(1, 100)], 409)
    assert len((await api.get("/v2/apps/app0/versions"))["versions"]) == 5


@scenario()
async def test_scaling_does_not_displace_the_previous_configuration(cluster):
    api = await restarted(cluster)
    await api.apply(app_of(instances=0))
    second = (await api.apply(app_of(cmd="serve v2", instances=0)))["version"]
    await api.apply(app_of("/other", instances=0))
    between = (await api.get("/v2/groups"))["version"]
    for number in range(1, 25):
        await api.deploy("PUT", "/v2/apps/web", {"instances": number % 2})
    await api.call("GET", f"/v2/apps/web/versions/{second}", status=404)
    await api.call("GET", f"/v2/groups/versions/{between}", status=404)
    await api.deploy("POST", "/v2/quorate/services/web/rollback")
    assert (await api.app())["cmd"] == "serve v1"


@scenario()
async def test_short_lived_services_leave_a_bounded_state_that_their_role_pays_for(
    cluster, monkeypatch
):
    monkeypatch.setattr(catalog, "EMPTY_GROUPS_MAX", 3)
    monkeypatch.setattr(ended_deployments, "ENDED_MAX", 3)
    monkeypatch.setattr("schedulers.services.history.DELETED_MAX", 3)
    api, used = await restarted(cluster, "web", "data"), []
    quiet = (await api.deploy("PUT", "/v2/groups/defined", {}))["id"]
    for number in range(14, 26):
        await api.start("POST", APPLY, app_of(f"/review/{number}/a/web", "exit 1", role="data"))
        await asyncio.sleep(2)
        await api.deploy("DELETE", f"/v2/apps/review/{number}/a/web?force=true")
        if number in (19, 25):
            await asyncio.sleep(61)
            used.append(dict((await cluster.scheduler()).store.room.by_role))
    # The last empty groups may each keep one parent, which takes about 70 bytes.
    assert len((await cluster.scheduler()).catalog.groups) <= 9
    assert used[1]["data"] <= used[0]["data"] + 3 * 70 and used[1][""] == used[0][""]
    await api.get("/v2/groups/defined")
    await api.get(f"/v2/quorate/deployments/{quiet}")


@scenario()
async def test_one_role_cannot_take_all_instances_or_groups(cluster, monkeypatch):
    monkeypatch.setattr(limits, "TOTAL_INSTANCES_MAX", 20)
    monkeypatch.setattr(limits, "RESERVED_INSTANCES", 4)
    monkeypatch.setattr(limits, "GROUPS_MAX", 4)
    api = await restarted(cluster, "web", "data")
    await api.call("POST", f"{APPLY}?force=true", app_of("/a/b/c/web", instances=17))
    await api.call("POST", f"{SETS}?force=true", set_of(instances=2), 422)
    await api.call("POST", APPLY, app_of("/d/web", instances=0), 422)
    await api.call("POST", f"{APPLY}?force=true", app_of("/d/web", instances=2, role="data"))


def many(count, **fields):
    return [{"id": f"/a{number}", "cmd": "x", "instances": 0} | fields for number in range(count)]


def pods(count, **fields):
    container = {"resources": {"cpus": 1, "mem": 32}, "exec": {"command": {"shell": "x"}}}
    containers = [container | {"name": f"c{number}"} for number in range(64)]
    return [{"id": f"/p{number}", "containers": containers} | fields for number in range(count)]


VARIABLES = {f"V{number}": "x" for number in range(500)}
COMMANDS = [{"name": f"c{number}", "cmd": "x"} for number in range(101)]
OVERSIZED = [
    ("/v2/groups/g", {"groups": [{"id": f"g{n}"} for n in range(40_000)]}, "1000 groups"),
    ("/v2/groups/g", {"dependencies": [f"/d{n}" for n in range(40_000)]}, "10000 dependencies"),
    ("/v2/groups", {"apps": many(1001)}, "1000 apps and pods"),
    (APPLY, many(60, ports=[0] * 2000), "JSON values"),
    (APPLY, many(400, ports=[0] * 32), "split it"),
    (APPLY, many(200, constraints=[["rack", "LIKE", "r.*"]] * 16), "split it"),
    (APPLY, many(4, instances=10_000), "split it"),
    (APPLY, pods(5, environment=VARIABLES), "split it"),
    (SETS, [set_of(f"/s{number}", instances=100) for number in range(100)], "split it"),
    (SETS, set_of(commands=COMMANDS), "100 commands"),
    (SETS, set_of(instances=100, labels={"a": "x" * 9000}), "discovery"),
]


@scenario()
async def test_oversized_requests_are_refused_before_any_translation(cluster):
    api = await restarted(cluster)
    with mock.patch("schedulers.services.translation.process.Process.__init__") as translation:
        for path, body, reason in OVERSIZED:
            assert reason in (await api.call("POST", path, body, 422))["message"]
    translation.assert_not_called()
