"""A thread pool for transfers whose slots are shared fairly among principals and frameworks."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

from agent.core.state import TASKS_MAX
from agent.fetcher.fair_semaphore import FairSemaphore, Owner
from agent.fetcher.transfer import Transfer
from protocol.support.fd_limit import bound_connections

THROUGHPUT_POLL_S = 2.0  # Interval between checks of a transfer's throughput.
SLOW_BYTES = 128 << 10  # A transfer that moves less per interval releases its slot.
DESCRIPTORS = 8  # File descriptors budgeted per thread: twice the number that a fetch holds.

T = TypeVar("T")


class TransferPool:
    """Runs at most `count` active transfers at a time.

    A stalled transfer keeps its thread but releases its slot. The pool can have a thread for every
    task that an agent may run, as far as the file descriptor limit allows.
    """

    def __init__(self, count: int, name: str) -> None:
        self._slots = FairSemaphore(count)
        threads_max = bound_connections(TASKS_MAX * DESCRIPTORS) // DESCRIPTORS
        self._threads = ThreadPoolExecutor(threads_max, name)  # Threads are started on demand.

    async def run(self, owner: Owner, work: Callable[[Transfer], T], transfer: Transfer) -> T:
        """Run `work` once its owner has a slot, and return its result.

        If the caller is cancelled, the thread keeps running until `work` returns.
        """
        await self._slots.take(owner)
        has_slot = True
        working = asyncio.get_running_loop().run_in_executor(self._threads, work, transfer)

        def finish(done: asyncio.Future[T]) -> None:
            if has_slot:
                self._slots.release(owner)
            if not done.cancelled():
                done.exception()  # Retrieve it, or asyncio logs it as an unhandled exception.

        working.add_done_callback(finish)
        while not working.done():
            before = transfer.progress.moved_bytes
            await asyncio.wait((working,), timeout=THROUGHPUT_POLL_S)
            is_slow = transfer.progress.moved_bytes - before < SLOW_BYTES
            if working.done() or is_slow != has_slot:
                continue
            if is_slow:
                self._slots.release(owner)
            has_slot = not is_slow and self._slots.try_take(owner)
        return working.result()

    def stop(self) -> None:
        """Cancel the work that has not started."""
        self._threads.shutdown(wait=False, cancel_futures=True)
