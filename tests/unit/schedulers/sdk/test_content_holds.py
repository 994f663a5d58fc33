"""A scheduler's stored definitions keep their uploaded content in the masters."""

import asyncio

import pytest

from master.core.uploads import expiry
from protocol.errors import TimedOut
from protocol.messages.operator import UploadContent
from protocol.model.stored_content import HOLD_KEYS, digest_of_content, fingerprint_of
from quorate.testing import simulate
from schedulers.sdk import content_holds
from tests.compat.schedulers.client import Client
from tests.unit.rlog.objects.test_replica import in_loop
from tests.unit.schedulers.sdk.test_persistence import FailingLeader, opened

FIRST, SECOND = digest_of_content(b"first"), digest_of_content(b"second")


def held(leader):
    items = leader.spaces.by_name["s"].items
    return {items[key].value for key in HOLD_KEYS if key in items}


@in_loop
async def test_hold_is_written_before_its_row():
    for requests in range(3):
        leader = FailingLeader()
        state = await opened(leader)
        leader.requests_left = requests
        with pytest.raises(TimedOut):
            await state.commit([("t", "a", FIRST.encode())])
            await state.commit([("t", "b", SECOND.encode())])
        rows = (await opened(leader)).rows.get("t", {})
        assert {fingerprint_of(each.decode()) for each in rows.values()} <= held(leader)
    assert rows


@in_loop
async def test_next_leader_releases_only_the_holds_without_a_row(monkeypatch):
    monkeypatch.setattr(content_holds, "RELEASE_S", 0)
    leader = FailingLeader()
    state = await opened(leader)
    await state.commit([("t", "a", FIRST.encode()), ("t", "b", f"{FIRST} {SECOND}".encode())])
    await state.commit([("t", "b", f"image@{SECOND}".encode())])
    assert len(held(leader)) == 2
    releasing = asyncio.ensure_future((await opened(leader)).holds.run())
    for _ in range(100):
        await asyncio.sleep(0)
    releasing.cancel()
    assert held(leader) == {fingerprint_of(FIRST)}


def test_yearly_job_and_old_version_of_a_service_keep_their_content(monkeypatch):
    monkeypatch.setattr(expiry, "SWEEP_NS", 10**9)
    monkeypatch.setattr(expiry, "RETENTION_NS", 3 * 10**9)
    monkeypatch.setattr(content_holds, "RELEASE_S", 1)

    async def scenario(cluster):
        cron, services = [await Client(cluster, kind).subscribed() for kind in ("cron", "services")]
        role = cluster.replicas[0].replica.framework.roles[0]

        async def files(content):
            digest = digest_of_content(content)
            await cluster.ask(UploadContent(0, role, digest, len(content), 0, content))
            return {"command": "true", "files": [{"path": "f", "digest": digest}]}

        async def stored():
            await asyncio.sleep(8)
            state = cluster._daemons[await cluster.leading_master()].state
            return [each.chunks[0] for each in state.uploads[role].values()]

        job = {"name": "yearly", "schedule": "R/2099-01-01T00:00:00Z/P1Y"}
        await cron.call("POST", "/v1/scheduler/jobs", job | await files(b"job"))
        for content in (b"old", b"new"):
            service = {"id": "web", "instances": 0} | await files(content)
            await services.call("POST", "/v2/quorate/apply", service)
            await asyncio.sleep(1)
        await files(b"unused")
        assert await stored() == [b"job", b"old", b"new"]
        await cron.call("DELETE", "/v1/scheduler/job/yearly")
        assert await stored() == [b"old", b"new"]

    simulate(scenario, masters=1, agents=0)
