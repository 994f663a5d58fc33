"""The one timer of a loop."""

import asyncio

import uvloop

from rlog.apply.clock import LogClock
from rlog.apply.command_queue import LoopLimits
from rlog.apply.ticker import Ticker


def test_ticker_that_is_due_at_once_may_be_set_again_and_fires_once() -> None:
    fired: list[None] = []

    async def run() -> None:
        has_fired = asyncio.Event()

        def fire() -> None:
            fired.append(None)
            has_fired.set()

        stamps = LogClock(lambda: 0)
        ticker = Ticker(stamps, LoopLimits(tick_s_min=0.0), fire)
        stamps.begin(0)
        for _ in range(3):
            ticker.arm(0)
        await has_fired.wait()
        await asyncio.sleep(0)

    uvloop.run(run())  # as masters do; its timers are others when they are due at once
    assert fired == [None]
