"""Replicated objects on the real key-value state machine, in one process."""

import asyncio
import functools

import pytest
from pysyncobj import SyncObjConsumer, SyncObjException, replicated, replicated_sync
from pysyncobj.batteries import ReplCounter, ReplDict, ReplList, ReplQueue, ReplSet

from protocol.errors import TimedOut
from rlog.client import Journal, StateClient, keeper
from rlog.objects import ObjectReplica, ReplicationError
from tests.unit.rlog.client.fake_leader import SpaceLeader
from tests.unit.rlog.objects.test_codec import Price


class Account(SyncObjConsumer):
    def __init__(self):
        super().__init__()
        self.balance = 0

    @replicated
    def deposit(self, amount, *, fee=0):
        if amount < 0:
            raise ValueError("negative amount")
        self.balance += amount - fee
        return self.balance

    @replicated_sync
    def clear(self):
        self.balance = 0
        return "cleared"

    @replicated
    def deposit_twice(self):
        self.deposit(1)


@pytest.fixture(autouse=True)
def quick_polls(monkeypatch):
    monkeypatch.setattr(keeper, "POLL_S", 0.001)
    monkeypatch.setattr(keeper, "STREAM_S", 0.001)


@pytest.fixture
def leader():
    return SpaceLeader()


def in_loop(test):
    @functools.wraps(test)
    def run(*args, **kwargs):
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), 120))

    return run


def replica(leader, snapshot_every=1000, **objects):
    return ObjectReplica(StateClient(leader, "s"), "j", objects, snapshot_every=snapshot_every)


def batteries():
    kinds = {"d": ReplDict, "l": ReplList, "s": ReplSet, "c": ReplCounter, "q": ReplQueue}
    return {name: kind() for name, kind in kinds.items()}


def state_of(objects):
    return {name: each._serialize() for name, each in objects.items()}


@pytest.mark.parametrize("snapshot_every", [1000, 3])
@in_loop
async def test_library_containers_agree_on_every_replica(leader, snapshot_every):
    a, b, late = batteries(), batteries(), batteries()
    async with (
        replica(leader, snapshot_every, **a) as first,
        replica(leader, snapshot_every, **b) as second,
    ):
        for number in range(20):
            for side, objects in enumerate((a, b)):
                objects["d"][side, number] = {"n": [number]}
                objects["l"].append((side, number))
                objects["s"].add(f"{side}-{number}")
                objects["c"].inc()
                objects["q"].put(number)
            await asyncio.sleep(0.002)
        a["l"][0] = "replaced"
        for each in (first, second, first):
            await each.sync()
        assert state_of(a) == state_of(b)
    assert a["c"].get() == len(a["d"]) == len(a["s"]) == len(a["q"]) == 40
    assert [n for side, n in a["l"].rawData()[1:] if side == 1][-19:] == list(range(1, 20))
    async with replica(leader, **late):
        assert state_of(late) == state_of(a)


@in_loop
async def test_pop_does_not_depend_on_the_hash_seed_or_need_a_position(leader):
    objects = batteries()
    async with replica(leader, **objects) as opened:
        objects["s"].update(set("qwertz"))
        objects["l"].extend([1, 2, 3])
        assert [await opened.call(objects["s"].pop) for _ in range(6)] == sorted("qwertz")
        assert await opened.call(objects["l"].pop) == 3
        with pytest.raises(KeyError):
            await opened.call(objects["s"].pop)


@in_loop
async def test_results_and_exceptions_reach_the_caller_in_each_style(leader):
    account, results = Account(), []
    async with replica(leader, account=account) as opened:
        assert await opened.call(account.deposit, 10, fee=1) == 9
        with pytest.raises(ValueError, match="negative"):
            await opened.call(account.deposit, -1)
        account.deposit(2, fee=1, callback=lambda *outcome: results.append(outcome))
        assert await asyncio.to_thread(account.deposit, 5, sync=True) == 15
        assert results == [(10, 0)]
        with pytest.raises(SyncObjException):
            await asyncio.to_thread(account.deposit, -1, sync=True)
        assert await asyncio.to_thread(account.clear) == "cleared"


@in_loop
async def test_misuse_is_refused_and_changes_nothing(leader):
    account = Account()
    closed = replica(leader, account=account)
    with pytest.raises(ReplicationError, match="async with"):
        account.deposit(1)
    async with closed as opened:
        with pytest.raises(ReplicationError, match="block the event loop"):
            account.deposit(1, sync=True)
        with pytest.raises(ReplicationError, match="must not call"):
            await opened.call(account.deposit_twice)
        with pytest.raises(TypeError, match="complex cannot be replicated"):
            account.deposit(1j)
        with pytest.raises(ValueError, match="split it"):
            account.deposit(bytes(200_000))
        with pytest.raises(TypeError, match="not a @replicated method"):
            await opened.call(Account().deposit, 1)
        assert await opened.call(account.deposit, 1) == 1
    with pytest.raises(ReplicationError, match="closed"):
        account.deposit(1)
    with pytest.raises(ValueError, match="another replica"):
        replica(leader, account=account)
    with pytest.raises(TypeError, match="SyncObjConsumer"):
        replica(leader, plain={})


@in_loop
async def test_snapshots_bound_the_journal_and_the_keys(leader):
    table, client = ReplDict(), StateClient(leader, "s")
    async with replica(leader, 5, table=table) as opened:
        for number in range(60):
            await opened.call(table.set, number % 4, bytes([number]) * 100_000)
    page = await Journal(client, "j").page()
    assert page.next - page.first < 30
    assert len(await client.names()) <= 9  # the head, one snapshot and at most one in progress
    copy = ReplDict()
    async with replica(leader, table=copy):
        assert copy.rawData() == table.rawData()


@in_loop
async def test_replica_that_fell_behind_the_journal_loads_the_snapshot(leader):
    paused = asyncio.Event()

    class Paused(SpaceLeader):
        async def request_without_deadline(self, request, kind):
            await paused.wait()
            return await self.request(request, kind)

    slow_leader, fast, slow = Paused(), ReplCounter(), ReplCounter()
    slow_leader.spaces = leader.spaces
    async with replica(slow_leader, c=slow) as behind, replica(leader, 2, c=fast) as ahead:
        skipped = asyncio.ensure_future(behind.call(slow.add, 100))
        for _ in range(20):
            await ahead.call(fast.inc)
        paused.set()
        with pytest.raises(ReplicationError, match="a snapshot replaced it"):
            await skipped
        await behind.sync()
        assert slow.get() == fast.get() == 120


@pytest.mark.parametrize("snapshot_every", [1000, 1])
@in_loop
async def test_program_without_a_stored_object_refuses_to_open(leader, snapshot_every):
    counter = ReplCounter()
    async with replica(leader, snapshot_every, c=counter) as opened:
        for _ in range(3):
            await opened.call(counter.inc)
    with pytest.raises(ReplicationError, match="this program has no"):
        async with replica(leader, other=ReplCounter()):
            pass


@in_loop
async def test_record_cannot_name_a_method_that_is_not_replicated(leader):
    opened = replica(leader, account=Account())
    writer = await Journal(StateClient(leader, "s"), "j").claim("other")
    await writer.append([opened._codec.encode(("x", 1, ("account", "_destroy", (), {})))])
    with pytest.raises(ReplicationError, match=r"no replicated method account\._destroy"):
        await opened.__aenter__()


@in_loop
async def test_calls_continue_after_a_timeout_and_after_a_new_epoch(leader):
    class Flaky(SpaceLeader):
        async def request_without_deadline(self, request, kind):
            return await leader.request(request, kind)

    flaky, counter = Flaky(), ReplCounter()
    flaky.spaces = leader.spaces
    async with replica(flaky, c=counter) as opened:
        assert await opened.call(counter.inc) == 1
        flaky.is_silent = True
        with pytest.raises(TimedOut):
            await opened.call(counter.inc)
        flaky.is_silent = False
        await Journal(StateClient(leader, "s"), "j").claim("operator")
        assert await opened.call(counter.inc) == 2


@in_loop
async def test_short_lived_programs_shorten_the_journal_too(leader):
    for _ in range(30):
        counter = ReplCounter()
        async with replica(leader, 4, c=counter):
            counter.inc()
    page = await Journal(StateClient(leader, "s"), "j").page()
    assert counter.get() == 30
    assert page.next - page.first <= 12


@in_loop
async def test_argument_that_cannot_be_decoded_never_reaches_the_journal(leader):
    items, price = ReplList(), Price(1)
    price.cents = -1
    async with ObjectReplica(StateClient(leader, "s"), "j", {"l": items}, types=[Price]) as first:
        with pytest.raises(ValueError, match="negative price"):
            await first.call(items.append, price)
        await first.call(items.append, Price(1))
    assert items.rawData() == [Price(1)]
