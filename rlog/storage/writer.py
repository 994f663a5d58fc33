"""Write the jobs of a log store to disk, one at a time, inline or in a thread."""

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
from rlog.storage.log_buffer import WriteJob

INLINE_WRITE_S_MAX = 0.002  # A slower inline write would delay the event loop's heartbeats.
INLINE_BYTES_MAX = 64 << 10
IDLE_S = 1.0  # After this long without a job, the commit index is written by itself.


class WriterThread(Executor):
    """A single-thread executor that completes asyncio futures directly.

    `ThreadPoolExecutor` completes a `concurrent.futures.Future`, which then completes the asyncio
    future. That takes twice as long, and every commit on a leader waits for it.
    """

    def __init__(self) -> None:
        self._queue: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        threading.Thread(target=self._work, name="log-writer", daemon=True).start()

    def submit(  # type: ignore[override]  # the event loop accepts an asyncio future
        self, work: Callable[..., Any], /, *args: Any
    ) -> "asyncio.Future[Any]":
        """Queue work behind all work submitted earlier."""
        loop = asyncio.get_running_loop()
        future = loop.create_future()

        def do() -> None:
            notify: Callable[[], None]
            try:
                notify = partial(_settle, future, work(*args), None)
            except BaseException as error:
                notify = partial(_settle, future, None, error)
            with contextlib.suppress(RuntimeError):  # The event loop is already closed.
                loop.call_soon_threadsafe(notify)

        self._queue.put(do)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """End the thread once the queued work is done."""
        del wait, cancel_futures
        self._queue.put(None)

    def _work(self) -> None:
        while (do := self._queue.get()) is not None:
            do()


def _settle(future: "asyncio.Future[Any]", result: object, error: BaseException | None) -> None:
    if future.cancelled():
        return
    if error is None:
        future.set_result(result)
    else:
        future.set_exception(error)


class LogWriter:
    """Writes jobs in a thread, or inline if the job is small and the disk is fast.

    A round trip to a thread takes longer than a small write to a fast disk.
    """

    def __init__(self, inline_s_max: float = 0.0) -> None:
        """Write inline while the last job took less than `inline_s_max`. 0 disables that."""
        self.took_s = 0.0  # The duration of the last job.
        self._began_s = float("-inf")  # The start of the last job, on the event loop's clock.
        self._inline_s_max = inline_s_max
        self._thread: WriterThread | None = None
        self._writing: asyncio.Future[None] | None = None

    @property
    def is_busy(self) -> bool:
        """Whether the thread is writing a job."""
        return self._writing is not None

    @property
    def is_idle(self) -> bool:
        """Whether no job has begun for IDLE_S."""
        return asyncio.get_running_loop().time() - self._began_s > IDLE_S

    @property
    def is_fast(self) -> bool:
        """Whether a small job would be written inline."""
        return self.took_s < self._inline_s_max

    def write_inline(self, store: Store, job: WriteJob) -> bool:
        """Write a small job inline. Return False if it needs the thread. Raises: Broken."""
        is_small = job.size <= INLINE_BYTES_MAX and not job.chunks and job.snapshot is None
        if not is_small or not self.is_fast:
            return False
        self._began_s, began_s = asyncio.get_running_loop().time(), time.perf_counter()
        store.write(job)
        self.took_s = time.perf_counter() - began_s
        return True

    def begin(
        self, store: Store, job: WriteJob, written: Callable[[WriteJob, BaseException | None], None]
    ) -> None:
        """Write the job in the thread, then call `written` in the event loop."""
        assert self._writing is None
        self._thread = self._thread or WriterThread()
        loop = asyncio.get_running_loop()
        self._began_s = loop.time()
        self._writing = loop.run_in_executor(self._thread, store.write, job)
        self._writing.add_done_callback(partial(self._end, job, written, time.perf_counter()))

    async def wait_idle(self) -> None:
        """Wait until the thread has finished its job."""
        while self._writing is not None:
            await asyncio.wait([self._writing])

    def close(self) -> None:
        """End the thread. The next job starts a new one."""
        if self._thread is not None:
            self._thread.shutdown()
            self._thread = None

    def _end(
        self,
        job: WriteJob,
        written: Callable[[WriteJob, BaseException | None], None],
        began_s: float,
        writing: "asyncio.Future[None]",
    ) -> None:
        self._writing = None
        self.took_s = time.perf_counter() - began_s
        written(job, writing.exception())
