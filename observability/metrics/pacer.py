"""Splits long computations into slices, between which the daemon's event loop runs."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Iterable
from itertools import islice
from typing import TypeVar

T = TypeVar("T")

SLICE_S = 0.0001  # A commit waits for a few slices, which is short next to its fsync.
BUSY_SHARE = 0.2  # On a busy loop, a slice may take this share of the time that other work took.
HURRY_S = 0.5  # After this long, a slice may take as long as the other work, so that it finishes.
SLICE_S_MAX = 0.005
BACKGROUND_SHARE = 0.05  # The share of the loop's time that a background computation takes.
BACKGROUND_PAUSE_S_MAX = 0.01


class Pacer:
    """Paces one computation, such as a scrape."""

    def __init__(self) -> None:
        self._began_s = time.perf_counter()
        self._due_s = self._began_s + SLICE_S

    async def pause(self) -> None:
        """Let the event loop run once if the current slice is used up."""
        paused_s = time.perf_counter()
        if paused_s < self._due_s:
            return
        await asyncio.sleep(0)
        now_s = time.perf_counter()
        share = BUSY_SHARE if now_s - self._began_s < HURRY_S else 1.0
        self._due_s = now_s + min(max(SLICE_S, share * (now_s - paused_s)), SLICE_S_MAX)

    async def batches(self, items: Iterable[T], size: int) -> AsyncIterator[list[T]]:
        """Yield `size` items at a time, with pauses. `items` must not change meanwhile."""
        rest = iter(items)
        while batch := list(islice(rest, size)):
            yield batch
            await self.pause()


class BackgroundPacer(Pacer):
    """Paces a computation that no caller waits for. It sleeps between its slices."""

    async def pause(self) -> None:
        overrun_s = time.perf_counter() - self._due_s
        if overrun_s >= 0:
            pause_s = (SLICE_S + overrun_s) / BACKGROUND_SHARE
            await asyncio.sleep(min(pause_s, BACKGROUND_PAUSE_S_MAX))
            self._due_s = time.perf_counter() + SLICE_S
