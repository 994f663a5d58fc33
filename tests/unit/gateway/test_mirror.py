"""The mirror keeps its connection to the master while no page is requested."""

import asyncio
from types import SimpleNamespace

from protocol.messages.operator import EntriesPart
from quorate.gateway.client_pool import ClientPool
from quorate.gateway.mirror import Mirror


async def follow_idle_log(reads):
    """Return the number of connections that the mirror opened, and those that the pool closed."""
    pool, loop = ClientPool(), asyncio.get_running_loop()
    opened, closed, done = [], [], asyncio.Event()
    now_s = loop.time()
    loop.time = lambda: now_s

    async def ask(request):
        nonlocal now_s, reads
        now_s, reads = now_s + 2, reads - 1  # A long poll returns no entries.
        await pool.close_idle()
        if not reads:
            done.set()
        mirror._is_awaited.clear()
        loop.call_soon(mirror._is_awaited.set)  # The mirror reads again at once.
        return EntriesPart(committed=1)

    async def close():
        closed.append(1)

    async def connect():
        opened.append(1)
        return SimpleNamespace(ask=ask, close=close)

    mirror = Mirror(SimpleNamespace(local=lambda: pool.get("local", connect)))
    mirror._replay.index = 1
    following = asyncio.ensure_future(mirror.run())
    await done.wait()
    following.cancel()
    return len(opened), len(closed)


def test_pool_does_not_close_the_connection_of_the_mirror():
    assert asyncio.run(follow_idle_log(reads=100)) == (1, 0)
