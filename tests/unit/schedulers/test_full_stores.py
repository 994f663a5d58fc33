"""Every shipped scheduler refuses growth as the leader, and removes work below a lowered limit."""

import asyncio
import itertools
import json

import pytest

from quorate.testing import simulate
from schedulers.sdk import room
from tests.compat.schedulers.client import Client
from tests.unit.schedulers.test_unstorable_values import KINDS, RECORDED, example_of, requests_of


@pytest.mark.parametrize("kind", KINDS)
def test_full_scheduler_refuses_growth_and_still_removes(kind, monkeypatch):
    monkeypatch.setattr(room, "CAPACITY_BYTES", 40_000)
    monkeypatch.setattr(room, "SMALL_CHANGES_BYTES", 0)

    async def send(client, number, index):
        name = f"w{number}"
        body = json.dumps(example_of(kind)).replace("<name>", name)
        method, path, *content = requests_of(kind, body, name)[index]
        return await client.send(method, path, json.loads(content[0]) if content else None)

    async def scenario(cluster):
        for _ in range(3):
            cluster.add_agent("cpus:64;mem:256GiB;disk:1TiB;ports:[1024-40000]", {"rack": "r1"})
        await cluster.until(lambda: all(each.is_registered for each in cluster.agents))
        client = await Client(cluster, RECORDED[KINDS[kind][1]]["scheduler"]).subscribed()
        for number in itertools.count():
            leader = client.scheduler
            if not (response := await send(client, number, 0)).is_success:
                break
        assert (response.status_code, "storage is full" in response.text) == (409, True)
        assert number and not leader.store.is_aborted
        if kind in ("cron", "batch"):  # Their reserved room must show before the first refusal.
            roles = (await client.send("GET", "/quorate/storage", None)).json()["roles"]
            assert max(each["used_bytes"] / each["limit_bytes"] for each in roles) > 0.8
        monkeypatch.setattr(room, "CAPACITY_BYTES", 1000)
        cluster.kill(client.leader.host)
        client = await Client(cluster, client.kind).subscribed()
        leader = client.scheduler
        assert (response := await send(client, 0, -1)).is_success, response.text
        await asyncio.sleep(5)
        assert client.scheduler is leader

    simulate(scenario, agents=0)
