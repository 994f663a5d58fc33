"""A service that takes the id of a removed one has no earlier version."""

import asyncio

from tests.unit.schedulers.services.harness import app_of, commands, restarted, scenario


async def replace_during_removal(cluster, command):
    """Let another team create /web while its predecessor's instance is still stopping."""
    api = await restarted(cluster, "web", "data")
    await api.apply(app_of(cmd="serve old", role="web"))
    await api.start("DELETE", "/v2/quorate/services/web")
    new = app_of(cmd=command, role="data")
    return api, await api.start("POST", "/v2/quorate/apply?force=true", new)


@scenario()
async def test_failed_deployment_does_not_bring_back_the_removed_service(cluster):
    api, deployment = await replace_during_removal(cluster, "exit 1")
    outcome = await api.outcome(deployment)
    assert (outcome["state"], outcome["rollbackId"]) == ("failed", None)
    assert (await api.get("/v2/quorate/services/web"))["role"] == "data"


@scenario()
async def test_rollback_does_not_bring_back_the_removed_service(cluster):
    api, _ = await replace_during_removal(cluster, "serve new")
    await api.deploy("POST", "/v2/quorate/services/web/rollback")
    await asyncio.sleep(10)
    await api.call("GET", "/v2/quorate/services/web", status=404)
    assert commands(cluster) == []
