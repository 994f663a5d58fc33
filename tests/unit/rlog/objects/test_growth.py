"""Replicated objects at and beyond their size limit."""

import asyncio
from dataclasses import replace

import pytest
from pysyncobj.batteries import ReplDict

from rlog.client import Refusal, StateClient
from rlog.kv.records import SpaceLimits
from rlog.objects import replica as replica_module
from tests.unit.rlog.objects.test_replica import in_loop, leader, quick_polls, replica

__all__ = ["leader", "quick_polls"]

VALUE = bytes(10_000)


async def fill(opened, entries):
    with pytest.raises(Refusal, match="the limit is") as refused:
        for number in range(1000):
            await opened.call(entries.set, number, VALUE)
    return refused.value


@in_loop
async def test_growth_is_refused_before_it_is_appended_and_deleting_makes_room(leader):
    leader.limits = SpaceLimits(bytes_max=400_000)
    entries, reloaded = ReplDict(), ReplDict()
    async with replica(leader, 5, d=entries) as opened:
        refusal = await fill(opened, entries)
        assert (refusal.reason, len(entries)) == ("OVER_QUOTA", 14)
        assert "the limit is 150000" in str(refusal) and "space_bytes_max" in str(refusal)
        for _ in range(100):  # Replacing a value is no growth.
            await opened.call(entries.set, 0, VALUE)
        calls = [(entries.set, "a", VALUE), (entries.pop, 0), (entries.set, "b", VALUE)]
        results = await asyncio.gather(*(opened.call(*c) for c in calls), return_exceptions=True)
        assert [type(each) for each in results] == [Refusal, bytes, type(None)]
    async with replica(leader, d=reloaded):
        assert set(reloaded.keys()) == {*range(1, 14), "b"}


@in_loop
async def test_calls_that_do_not_wait_stay_within_the_limit(leader):
    leader.limits = SpaceLimits(bytes_max=1_600_000)
    entries = ReplDict()
    async with replica(leader, d=entries):
        for number in range(100):
            entries.set(number, VALUE, callback=lambda *_: None)
    assert len(entries) == 59


@pytest.mark.parametrize("limit", ["bytes_max", "owner_bytes_max"])
@in_loop
async def test_space_that_an_earlier_release_filled_recovers(leader, monkeypatch, limit):
    leader.limits = SpaceLimits(**{limit: 400_000})
    entries, reloaded = ReplDict(), ReplDict()
    with monkeypatch.context() as earlier:  # Release 0.2.0 has no reserve and learns no limits.
        earlier.setattr(StateClient, "with_reserve", lambda client: client)
        earlier.setattr(replica_module, "SNAPSHOT_BYTES", 100_000)
        with pytest.raises(Refusal):
            async with replica(leader, d=entries) as opened:
                await fill(opened, entries)
                for _ in range(1000):
                    await opened.call(entries.pop, "absent")
    leader.limits = replace(leader.limits, **{limit: 100_000})
    async with replica(leader, 5, d=reloaded) as opened:
        assert len(reloaded) == len(entries) > 15
        with pytest.raises(Refusal):
            await opened.call(reloaded.set, "new", VALUE)
        for key in list(reloaded.keys()):
            await opened.call(reloaded.pop, key)
        for _ in range(10):
            await opened.call(reloaded.set, "new", VALUE)
    assert leader.spaces.by_name["s"].size_bytes < 150_000
