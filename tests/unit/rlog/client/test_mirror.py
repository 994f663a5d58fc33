"""Mirrors: copies that are as new as any read of them needs, over whatever has happened."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import cast

import pytest

from protocol.errors import TimedOut
from rlog.client import StateClient
from rlog.client.mirror import Mirror
from rlog.client.requests import RequestClient
from rlog.kv.messages import Change, ReadChanges
from rlog.kv.watch_history import HISTORY_MAX
from tests.unit.rlog.client.fake_leader import SpaceLeader


def run(
    act: Callable[[SpaceLeader, StateClient, Mirror], Awaitable[None]], prefix: str = ""
) -> SpaceLeader:
    """Act on a mirror of an empty space."""
    leader = SpaceLeader()

    async def main() -> None:
        keeper = StateClient(cast(RequestClient, leader), "s")
        await act(leader, keeper, Mirror(keeper, prefix))

    asyncio.run(main())
    return leader


def test_read_sees_all_that_was_stored_before_it() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        assert await mirror.fetch("a") is None
        for number in range(5):
            version = await keeper.store("a", b"%d" % number)
            found = await mirror.fetch("a")
            assert found is not None
            assert (found.value, found.version) == (b"%d" % number, version)
        await keeper.expunge("a")
        assert await mirror.fetch("a") is None

    run(act)


def test_crowd_of_readers_asks_one_question() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await keeper.store("a", b"1")
        await mirror.refresh()
        leader.asked.clear()
        found = await asyncio.gather(*(mirror.fetch("a") for _ in range(500)))
        assert {each.value for each in found if each is not None} == {b"1"}
        assert leader.asked == [ReadChanges]

    run(act)


def test_who_asks_later_is_not_answered_by_an_earlier_question() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await mirror.refresh()
        leader.asked.clear()
        early = asyncio.create_task(mirror.fetch("a"))
        for _ in range(4):
            await asyncio.sleep(0)
        assert leader.asked == [ReadChanges]
        await keeper.store("a", b"1")
        late = await mirror.fetch("a")
        assert late is not None
        await early

    run(act)


def test_reader_that_gives_up_takes_nobody_along() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await keeper.store("a", b"1")
        readers = [asyncio.create_task(mirror.fetch("a")) for _ in range(3)]
        await asyncio.sleep(0)
        readers[0].cancel()
        outcomes = await asyncio.gather(*readers, return_exceptions=True)
        assert [type(each).__name__ for each in outcomes] == ["CancelledError", "Item", "Item"]

    run(act)


@pytest.mark.parametrize("seed", range(20))
def test_readers_that_give_up_at_any_time_take_nobody_along(seed: int) -> None:
    rng = random.Random(seed)

    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await keeper.store("a", b"1")
        readers, cancelled = [], set()
        for _ in range(200):
            readers.append(asyncio.create_task(mirror.fetch("a")))
            if rng.random() < 0.3:
                chosen = rng.choice(readers)
                if chosen.cancel():
                    cancelled.add(chosen)
            if rng.random() < 0.5:
                await asyncio.sleep(0)
        await asyncio.wait(readers, timeout=30)
        assert {each for each in readers if not each.done() or each.cancelled()} == cancelled

    run(act)


def test_failure_is_told_to_all_who_wait_and_to_nobody_after() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        leader.is_silent = True
        for _ in range(2):
            outcomes = await asyncio.gather(
                *(mirror.fetch("a") for _ in range(3)), return_exceptions=True
            )
            assert [type(each) for each in outcomes] == [TimedOut] * 3
        leader.is_silent = False
        assert await mirror.fetch("a") is None

    run(act)


def test_mirror_that_was_away_for_too_long_reads_all_anew() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await keeper.store("gone", b"1")
        await mirror.refresh()
        await keeper.expunge("gone")
        for number in range(HISTORY_MAX + 1):
            await keeper.store("a", b"%d" % number)
        await mirror.refresh()
        assert {key: item.value for key, item in mirror.items.items()} == {"a": b"1000"}

    run(act)


def test_mirror_sees_that_its_space_was_removed() -> None:
    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        await keeper.store("a", b"1")
        assert await mirror.fetch("a") is not None
        await keeper.remove_space()
        assert await mirror.fetch("a") is None

    run(act)


@pytest.mark.parametrize("seed", range(10))
def test_mirror_is_what_the_space_is(seed: int) -> None:
    rng = random.Random(seed)

    async def write(keeper: StateClient) -> None:
        for number in range(300):
            key = rng.choice("xy") + rng.choice("abc")
            if rng.random() < 0.2:
                await keeper.expunge(key)
            elif rng.random() < 0.5:
                await keeper.store(key, b"%d" % number)
            else:
                both = [Change(key, b"%d" % number), Change("x" + key, b"%d" % number)]
                await keeper.transact(both)

    async def act(leader: SpaceLeader, keeper: StateClient, mirror: Mirror) -> None:
        writing = asyncio.create_task(write(keeper))
        while not writing.done():
            await mirror.refresh()
            for _ in range(rng.randrange(9)):
                await asyncio.sleep(0)
        await writing
        await mirror.refresh()
        space = leader.spaces.by_name["s"]
        kept = {k: (s.value, s.version) for k, s in space.items.items() if k.startswith("x")}
        assert {k: (i.value, i.version) for k, i in mirror.items.items()} == kept

    run(act, "x")
