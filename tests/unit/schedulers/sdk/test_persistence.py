"""Snapshots and pages on the real key-value state machine, with a failure at any request."""

import asyncio
import random
import zlib

import pytest
import structlog

from protocol.errors import TimedOut
from rlog.client import Refusal, StateClient
from rlog.kv.records import SpaceLimits
from rlog.objects.snapshots import SnapshotStore
from schedulers.sdk import pages, persistence
from schedulers.sdk.persistence import Persistence
from tests.support.effort import effort
from tests.unit.rlog.client.fake_leader import SpaceLeader
from tests.unit.rlog.objects.test_replica import in_loop


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr(persistence, "WHOLE_BYTES_MAX", 20_000)
    monkeypatch.setattr(persistence, "SNAPSHOT_AFTER_BYTES", 5000)
    monkeypatch.setattr(persistence, "PART_BYTES", 3000)
    monkeypatch.setattr(pages, "PAGE_BYTES", 2000)
    monkeypatch.setattr(pages, "SMALL_BYTES", 500)
    monkeypatch.setattr(pages, "CHUNK_BYTES", 2500)


class FailingLeader(SpaceLeader):
    """Stops answering after `requests_left` requests, and records the space's largest size."""

    requests_left, peak_bytes = float("inf"), 0

    def answer(self, request):
        if self.requests_left <= 0:
            raise TimedOut("the scheduler has failed")
        self.requests_left -= 1
        answer = super().answer(request)
        self.peak_bytes = max(self.peak_bytes, self.spaces.by_name["s"].size_bytes)
        return answer


async def opened(leader, held=()):
    leader.requests_left = float("inf")
    state = Persistence(StateClient(leader, "s"), "test", held)
    await state.load()
    return state


async def write(state, commits):
    """Make the commits beside the snapshots, and wait for the last snapshot."""

    async def commit_all():
        for changes in commits:
            await state.commit(changes)
            await state.snapshot_if_due()
        await state._is_idle.wait()

    tasks = [asyncio.ensure_future(each) for each in (commit_all(), state.take_snapshots())]
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


def rows_of(count, seed=1):
    rng = random.Random(seed)
    return [[("t", str(key), rng.randbytes(300))] for key in rng.sample(range(count), count)]


@pytest.mark.parametrize("seed", range(effort(1, 100)))
@in_loop
async def test_state_survives_a_failure_at_any_request(seed):
    rng, leader, formats = random.Random(seed), FailingLeader(), set()
    history = [{}]

    def commits(deleted_share):
        while True:
            changes = {
                str(rng.randrange(100)): None
                if rng.random() < deleted_share
                else rng.randbytes(rng.choice([0, 10, 300, 300, 1000, 6000]))
                for _ in range(rng.randint(1, 6))
            }
            history.append({k: v for k, v in (history[-1] | changes).items() if v is not None})
            yield [("t", key, value) for key, value in changes.items()]

    for term in range(20):
        state = await opened(leader)
        assert state.rows.get("t", {}) in history[-2:]
        history[:] = [dict(state.rows.get("t", {}))]
        formats.add(state._is_paged)
        leader.requests_left = rng.randrange(200)
        with pytest.raises(TimedOut):
            await write(state, commits(0.2 if term < 10 else 0.97))
    assert formats == {True, False}


@in_loop
async def test_pages_keep_the_order_and_need_no_room_for_a_second_copy():
    leader = FailingLeader()
    await write(await opened(leader), rows_of(600))
    for seed in (2, 3):
        await write(await opened(leader), rows_of(600, seed))
    assert list((await opened(leader)).rows["t"]) == [key for [(_, key, _)] in rows_of(600)]
    assert leader.peak_bytes < 1.6 * 600 * 300
    assert len(leader.spaces.by_name["s"].items) < 180


@in_loop
async def test_earlier_release_reads_a_small_state_and_cannot_read_a_paged_one():
    leader = FailingLeader()
    snapshots = SnapshotStore(StateClient(leader, "s"), "state", "reader")
    await write(await opened(leader), rows_of(200))
    with pytest.raises(zlib.error):
        zlib.decompress((await snapshots.load()).content)
    await write(await opened(leader), [[("t", str(key), None)] for key in range(1, 200)])
    assert zlib.decompress((await snapshots.load()).content)
    assert not await StateClient(leader, "s").names(pages.PREFIX)


@in_loop
async def test_deposed_leader_cannot_replace_pages():
    leader = FailingLeader()
    client = StateClient(leader, "s")
    lease = await client.acquire("leader", "old", 10)
    old = await opened(leader, [lease])
    await write(old, rows_of(200))
    await old.commit([("t", "0", None)])
    await client.release(lease)
    keys = await client.names()
    with pytest.raises(Refusal, match="lease"):
        await old._take_snapshot(old._writer.next)
    assert await client.names() == keys


@in_loop
async def test_refused_snapshot_loses_nothing_and_is_repeated_after_deletions():
    leader = FailingLeader()
    leader.limits = SpaceLimits(owner_bytes_max=36_000, owner_reserve_bytes=0)
    state = await opened(leader)
    with structlog.testing.capture_logs() as lines:
        await write(state, rows_of(66))
    assert [each["event"] for each in lines] == ["cannot save a snapshot"]
    await write(state, [[("t", str(key), None) for key in range(1, 66)]])
    assert list((await opened(leader)).rows["t"]) == ["0"]
    assert leader.spaces.by_name["s"].size_bytes < 1000
