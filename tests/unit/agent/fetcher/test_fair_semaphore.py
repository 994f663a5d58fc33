"""Whoever has no place gets one, however many the others want."""

import asyncio

from agent.fetcher.fair_semaphore import FairSemaphore


async def take_all(places: FairSemaphore, *owner: str) -> int:
    """Take places for an owner until it has to wait, and gives up; return how many that were."""
    count = 0
    while True:
        taking = asyncio.ensure_future(places.take(owner))
        await asyncio.sleep(0)
        if not taking.done():
            taking.cancel()
            return count
        count += 1


def test_each_may_have_what_is_left_to_others() -> None:
    async def scene() -> None:
        places = FairSemaphore(64)
        assert await take_all(places, "p1", "f1", "s1") == 8
        assert await take_all(places, "p1", "f1", "s2") == 4
        assert await take_all(places, "p1", "f2", "s1") > 0
        many = [await take_all(places, "p2", f"f{each}", "s1") for each in range(40)]
        assert sum(many) < 32
        assert await take_all(places, "p3", "f9", "s1") > 0

    asyncio.run(scene())


def test_place_that_is_given_back_goes_to_who_waits() -> None:
    order = []

    async def work(places: FairSemaphore, name: str) -> None:
        await places.take((name[0],))
        order.append(name)
        await asyncio.sleep(0)
        places.release((name[0],))

    async def scene() -> None:
        places = FairSemaphore(2)
        await asyncio.gather(*(work(places, name) for name in ("a1", "a2", "a3", "b1")))

    asyncio.run(scene())
    assert order == ["a1", "b1", "a2", "a3"]
