"""The pen: writes the jobs of a journal to disk, one at a time."""

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from queue import SimpleQueue
from typing import Any

from rlog.storage.lmdb_store import Store
from rlog.storage.log_buffer import Job

BRIEF_S = 0.002  # a disk that is slower would keep the event loop from its heartbeats
BRIEF_BYTES = 64 << 10
REST_S = 1.0  # between jobs, after which what nobody waits for is written, too


class Scribe(Executor):
    """A thread for `run_in_executor` that tells the event loop itself when work is done.

    Those of the library tell a future of theirs, which wakes the loop to tell another one: that
    takes twice as long, and every commit of a leader waits for it.
    """

    def __init__(self) -> None:
        self._orders: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=self._work, name="journal", daemon=True).start()

    def submit(  # type: ignore[override]  # the loop takes a future of its own as it is
        self, work: Callable[..., Any], /, *args: Any
    ) -> "asyncio.Future[Any]":
        """Have work done after all that was submitted before."""
        loop = asyncio.get_running_loop()
        future = loop.create_future()

        def do() -> None:
            tell: Callable[[], None]
            try:
                tell = partial(_settle, future, work(*args), None)
            except BaseException as error:
                tell = partial(_settle, future, None, error)
            with contextlib.suppress(RuntimeError):  # the loop is closed, and nobody waits
                loop.call_soon_threadsafe(tell)

        self._orders.put(do)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """End the thread after what it was given."""
        del wait, cancel_futures
        self._orders.put(None)

    def _work(self) -> None:
        while (do := self._orders.get()) is not None:
            do()


def _settle(future: "asyncio.Future[Any]", result: object, error: BaseException | None) -> None:
    if future.cancelled():
        return
    if error is None:
        future.set_result(result)
    else:
        future.set_exception(error)


class Pen:
    """Writes in a thread, or in place when that is sooner: small jobs, while the disk is quick.

    To wake a thread and be woken by it takes longer than a good disk takes for a small job.
    """

    def __init__(self, brief_s: float = 0.0) -> None:
        """Write in place while the newest job took no longer than `brief_s`; 0: never."""
        self.took_s = 0.0  # the newest job
        self._began_s = float("-inf")  # the same, by the loop's clock
        self._brief_s = brief_s
        self._scribe: Scribe | None = None
        self._writing: asyncio.Future[None] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether a thread writes."""
        return self._writing is not None

    @property
    def is_resting(self) -> bool:
        """Whether nothing was written for a while."""
        return asyncio.get_running_loop().time() - self._began_s > REST_S

    @property
    def is_brief(self) -> bool:
        """Whether a small job is written in place."""
        return self.took_s < self._brief_s

    def write_in_place(self, store: Store, job: Job) -> bool:
        """Write the job if that is brief; False: it is for the thread. Raises: Broken."""
        is_small = job.size <= BRIEF_BYTES and not job.chunks and job.snapshot is None
        if not is_small or not self.is_brief:
            return False
        self._began_s, began_s = asyncio.get_running_loop().time(), time.perf_counter()
        store.write(job)
        self.took_s = time.perf_counter() - began_s
        return True

    def begin(
        self, store: Store, job: Job, written: Callable[[Job, BaseException | None], None]
    ) -> None:
        """Write the job in the thread; `written` is called in the event loop afterwards."""
        assert self._writing is None
        self._scribe = self._scribe or Scribe()
        loop = asyncio.get_running_loop()
        self._began_s = loop.time()
        self._writing = loop.run_in_executor(self._scribe, store.write, job)
        self._writing.add_done_callback(partial(self._end, job, written, time.perf_counter()))

    async def rest(self) -> None:
        """Return when the thread writes nothing."""
        while self._writing is not None:
            await asyncio.wait([self._writing])

    def close(self) -> None:
        """Let go of the thread; the next job gets another."""
        if self._scribe is not None:
            self._scribe.shutdown()
            self._scribe = None

    def _end(
        self,
        job: Job,
        written: Callable[[Job, BaseException | None], None],
        began_s: float,
        writing: "asyncio.Future[None]",
    ) -> None:
        self._writing = None
        self.took_s = time.perf_counter() - began_s
        written(job, writing.exception())
