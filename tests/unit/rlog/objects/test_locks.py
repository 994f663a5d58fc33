"""pysyncobj's lock manager in a replica."""

import asyncio
import functools
import threading
import time
import types

import pytest
from pysyncobj import batteries

from tests.unit.rlog.objects.test_replica import (  # noqa: F401 - Two of them are fixtures.
    in_loop,
    leader,
    quick_polls,
    replica,
)

EXPIRY_S = 100


@pytest.fixture
def clock(monkeypatch):
    """Give the managers a clock that only the test advances."""
    clock = types.SimpleNamespace(now=1000.0, sleep=lambda _: time.sleep(0.002))
    clock.time = lambda: clock.now
    monkeypatch.setattr(batteries, "time", clock)
    return clock


@pytest.fixture
def managers(clock, monkeypatch):
    errors = []
    monkeypatch.setattr(threading, "excepthook", errors.append)
    made = [batteries.ReplLockManager(EXPIRY_S) for _ in range(2)]
    yield made
    for each in made:
        each.destroy()
        each._ReplLockManager__thread.join()
    assert errors == []


def take(manager):
    return asyncio.to_thread(manager.tryAcquire, "job", sync=True)


async def until(condition):
    while not condition():  # noqa: ASYNC110 - The manager's thread sets no event.
        await asyncio.sleep(0.002)


def is_renewed(manager, clock):
    return manager._consumer()._ReplLockManagerImpl__locks["job"][1] == clock.now


def has_tried_renewal(manager, clock):
    return manager._ReplLockManager__lastProlongateTime == clock.now


@pytest.mark.parametrize("snapshot_every", [1000, 1])
@in_loop
async def test_holder_keeps_a_lock_until_it_releases_it(leader, clock, managers, snapshot_every):  # noqa: F811
    one, other = managers
    async with replica(leader, snapshot_every, locks=one):
        assert await take(one)
        for _ in range(4):
            clock.now += EXPIRY_S / 2
            await until(functools.partial(is_renewed, one, clock))
        async with replica(leader, locks=other):
            assert (one.isAcquired("job"), other.isAcquired("job")) == (True, False)
            assert not await take(other)
            await asyncio.to_thread(one.release, "job", sync=True)
            assert await take(other)


@in_loop
async def test_lock_of_a_closed_replica_expires(leader, clock, managers):  # noqa: F811
    one, other = managers
    async with replica(leader, locks=one):
        assert await take(one)
    async with replica(leader, locks=other):
        assert not await take(other)
        clock.now += EXPIRY_S + 1
        await until(functools.partial(has_tried_renewal, one, clock))
        assert not one.isAcquired("job")
        result = asyncio.get_running_loop().create_future()
        other.tryAcquire("job", callback=lambda *answer: result.set_result(answer))
        assert await result == (True, 0)
