"""Workers: threads that are shared out among those who launch."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from agent.core.state import TASKS_MAX
from agent.fetcher.fair_semaphore import Owner, Places
from agent.fetcher.transfer import Transfer
from protocol.support.fd_limit import bound_connections

LOOK_S = 2.0  # between two looks how much has come
SLOW_BYTES = 128 << 10  # who gets less in that time is in nobody's way
DESCRIPTORS = 8  # for each thread: twice what a fetch holds

T = TypeVar("T")


class Workers:
    """So many bring things at a time; who waits for others meanwhile does not count.

    What hangs keeps its thread, but not its place: there are threads for all that an agent may run.
    """

    def __init__(self, count: int, name: str) -> None:
        self._places = Places(count)
        threads_max = bound_connections(TASKS_MAX * DESCRIPTORS) // DESCRIPTORS
        self._threads = ThreadPoolExecutor(threads_max, name)  # none before its first use

    async def run(self, owner: Owner, work: Callable[[Transfer], T], transfer: Transfer) -> T:
        """Return what the work does, begun once there is a place for its owner.

        Who is cancelled leaves the thread until it has ended.
        """
        await self._places.take(owner)
        has_place = True
        working = asyncio.get_running_loop().run_in_executor(self._threads, work, transfer)

        def finish(done: asyncio.Future[T]) -> None:
            if has_place:
                self._places.give_back(owner)
            if not done.cancelled():
                done.exception()  # seen: asyncio logs what nobody waits for as our bug

        working.add_done_callback(finish)
        while not working.done():
            before = transfer.progress.moved_bytes
            await asyncio.wait((working,), timeout=LOOK_S)
            is_slow = transfer.progress.moved_bytes - before < SLOW_BYTES
            if working.done() or is_slow != has_place:
                continue
            if is_slow:
                self._places.give_back(owner)
            has_place = not is_slow and self._places.take_now(owner)
        return working.result()

    def stop(self) -> None:
        """Begin nothing more."""
        self._threads.shutdown(wait=False, cancel_futures=True)
