"""Appends of many callers: how they travel together."""

import asyncio
from typing import cast

from rlog.client import StateClient
from rlog.client.journal import Journal
from rlog.client.requests import RequestClient
from rlog.kv.messages import AppendRecords
from tests.unit.rlog.client.fake_leader import SpaceLeader


def test_appends_never_make_a_request_of_more_records_than_one_may_have() -> None:
    async def scene() -> None:
        leader = SpaceLeader()
        writer = await Journal(StateClient(cast(RequestClient, leader), "s"), "j").claim("w")
        records = [b"little"] * 500
        assert await asyncio.gather(*(writer.append(records) for _ in range(4))) == [
            500,
            1000,
            1500,
            2000,
        ]
        assert leader.asked.count(AppendRecords) == 2

    asyncio.run(scene())
