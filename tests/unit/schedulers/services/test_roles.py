"""A workload keeps its role when the scheduler's roles change, and other teams never see it."""

import asyncio
from contextlib import contextmanager
from unittest import mock

import pytest

from protocol.messages.operator import Verdict, Verdicts
from schedulers.sdk.http.caller import Caller
from schedulers.services.metrics import samples
from tests.unit.schedulers.services.harness import app_of, restarted, scenario
from tests.unit.schedulers.services.test_stateful_sets import SETS, VOLUME, set_of

CONTAINER = {"name": "main", "resources": {"cpus": 0.1, "mem": 32}}
POD = {"id": "/pod", "containers": [CONTAINER | {"exec": {"command": {"shell": "serve"}}}]}


@contextmanager
def team(role):
    """Send the block's requests as a user that has all permissions in one role."""

    async def ask(request):
        asked = getattr(request, "permissions", ())
        return Verdicts(verdicts=tuple(Verdict(is_allowed=each.role == role) for each in asked))

    with mock.patch("schedulers.sdk.http.app.Caller", lambda: Caller(role, ask)):
        yield


async def create_all(api):
    await api.apply([app_of(), POD])
    await api.call("POST", SETS, set_of(instances=1))
    await set_runs(api)


async def set_runs(api):
    for _ in range(60):
        if (await api.get(f"{SETS}/db"))["state"] == "running":
            return
        await asyncio.sleep(1)
    pytest.fail("the set does not run")


async def visible(api):
    services, sets = await api.get("/v2/quorate/services"), await api.get(SETS)
    return {each["id"]: each["role"] for each in services["services"] + sets["sets"]}


def roles(cluster):
    return [each.role for each in cluster.tasks]


@pytest.mark.parametrize("first", ["web", "data"])
@scenario()
async def test_reordered_roles_move_and_restart_nothing(cluster, first):
    await restarted(cluster, first)  # This makes `first` the implicit role.
    await create_all(api := await restarted(cluster, "web", "data"))
    tasks = cluster.tasks
    await restarted(cluster, "ops", "data", "web")
    await create_all(api)
    assert cluster.tasks == tasks
    with team("data"):
        assert await visible(api) == {}
        assert (await api.get("/v2/quorate/deployments"))["deployments"][1:] == []
        assert (await api.get("/v2/quorate/discovery"))["endpoints"] == []
    with team("web"):
        await api.apply([app_of(cmd="serve v2"), POD | {"environment": {"A": "b"}}])
        await api.call("POST", SETS, set_of(instances=2, cmd="serve v2"))
        await set_runs(api)
        assert await visible(api) == dict.fromkeys(["/web", "/pod", "/db"], "web")
    assert roles(cluster) == ["web"] * 4 and not set(tasks) & set(cluster.tasks)
    labels = [each for _, each, _ in samples(await cluster.scheduler()) if len(each) > 1]
    assert {each[0] for each in labels} == {"web"}


@scenario()
async def test_new_workload_can_name_the_implicit_role_after_a_reordering(cluster):
    await restarted(cluster, "web", "data")
    api = await restarted(cluster, "data", "web")
    await api.apply([app_of(role="web"), app_of("/moved")])
    await api.apply(app_of("/moved", role="web"))
    await api.call("POST", SETS, set_of(instances=1, role="web"))
    await set_runs(api)
    assert roles(cluster) == ["web"] * 3


@pytest.mark.parametrize("first", ["web", "data"])
@scenario()
async def test_team_sees_reduces_and_removes_its_work_in_a_removed_role(cluster, first):
    await restarted(cluster, first)
    await create_all(api := await restarted(cluster, "web", "data"))
    await api.call("POST", f"{SETS}/db::restart", {})
    await api.call("POST", f"{SETS}/db::run", {"command": "repair"})
    await restarted(cluster, "data")
    await asyncio.sleep(10)  # The set's stored work must wait, and must not end the scheduler.
    with team("data"):
        assert await visible(api) == {}
        await api.call("DELETE", "/v2/apps/web", status=403)
    with team("web"):
        assert set(await visible(api)) == {"/web", "/pod", "/db"}
        for path in ("/v2/apps/web/restart", f"{SETS}/db::restart"):
            assert "--role" in (await api.call("POST", path, {}, 422))["message"]
        await api.deploy("PUT", "/v2/apps/web", {"instances": 0})
        await api.deploy("DELETE", "/v2/groups")
        await api.call("DELETE", f"{SETS}/db")
        await cluster.until(lambda: not cluster.tasks)


@scenario()
async def test_deleted_service_returns_to_its_own_role(cluster):
    api = await restarted(cluster, "web", "data")
    version = (await api.apply(app_of("/shop/web")))["version"]
    await api.deploy("DELETE", "/v2/apps/shop/web")
    await restarted(cluster, "data", "web")
    with team("data"):
        assert (await api.get(f"/v2/groups/shop/versions/{version}"))["apps"] == []
        await api.call("PUT", "/v2/groups/shop", {"version": version}, 403)
    await api.deploy("PUT", "/v2/groups/shop", {"version": version})
    assert roles(cluster) == ["web"]


@scenario()
async def test_new_role_of_a_moved_service_cannot_restore_the_versions_of_the_old_one(cluster):
    api = await restarted(cluster, "web", "data")
    version = (await api.apply(app_of(env={"KEY": "secret"})))["version"]
    await api.apply(app_of(role="data"))
    with team("data"):
        await api.call("PUT", "/v2/apps/web", {"version": version}, 403)
        await api.call("POST", "/v2/quorate/services/web/rollback", status=403)


@scenario()
async def test_volumes_never_pass_to_another_role(cluster):
    api = await restarted(cluster, "web", "data")
    stored = app_of("/shop/db", container=VOLUME)
    await api.apply(stored)
    refusal = await api.call("PUT", "/v2/apps/shop/db", {"role": "data"}, 422)
    assert "reserved for the role web" in refusal["message"]
    # The volume is deleted in the last step, which this deployment never reaches.
    await api.start("PUT", "/v2/groups/shop?force=true", {"apps": [app_of("/shop/x", cpus=999)]})
    with team("data"):
        await api.call("POST", "/v2/apps?force=true", stored | {"role": "data"}, 403)
