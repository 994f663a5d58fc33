"""Run capacity analyses in worker processes, so that they do not delay other pages."""

import asyncio
import contextlib
import pickle
import sys
from collections.abc import Awaitable, Callable, Hashable
from typing import Any

import msgspec

from schedulers.sdk.http.errors import HttpError, unavailable

WORKER = "from quorate.gateway.analysis_worker import main; main()"
RUNNING_MAX = 2
RUN_S_MAX = 600.0
KEPT_S = 30.0
WAIT_S = 0.3  # After this time, the caller is told to ask again.

Job = Callable[[], Any]  # It must be picklable.
Outcome = dict[str, Any]


class Analyses:
    """Shares each analysis among the requests for it, and keeps its outcome for a short time."""

    def __init__(self) -> None:
        self._started: dict[Hashable, asyncio.Future[Outcome]] = {}

    async def poll(self, key: Hashable, prepare: Callable[[], Awaitable[Job]]) -> Outcome:
        """Return the `result`, or `is_pending`. `prepare` reads the input of a new analysis.

        Raises: HttpError, and the errors of `prepare`.
        """
        if key not in self._started:
            if sum(not each.done() for each in self._started.values()) >= RUNNING_MAX:
                raise unavailable(f"{RUNNING_MAX} analyses are already running; try again later")
            self._started[key] = asyncio.ensure_future(_run(prepare))
            self._started[key].add_done_callback(lambda done: self._expire_later(key, done))
        running = self._started[key]
        await asyncio.wait([running], timeout=WAIT_S)
        return running.result() if running.done() else {"is_pending": True}

    def _expire_later(self, key: Hashable, done: "asyncio.Future[Outcome]") -> None:
        if not done.cancelled():
            done.exception()  # The requester may have left, which is no reason to log an error.
            asyncio.get_running_loop().call_later(KEPT_S, self._started.pop, key)


async def _run(prepare: Callable[[], Awaitable[Job]]) -> Outcome:
    job, pipe = pickle.dumps(await prepare()), asyncio.subprocess.PIPE
    worker = await asyncio.create_subprocess_exec(
        sys.executable, "-P", "-c", WORKER, stdin=pipe, stdout=pipe
    )
    try:
        output, _ = await asyncio.wait_for(worker.communicate(job), RUN_S_MAX)
    except TimeoutError:
        text = f"the analysis took more than {RUN_S_MAX:g} s; run it with `quorate capacity`"
        raise HttpError(504, text) from None
    finally:
        with contextlib.suppress(ProcessLookupError):
            worker.kill()
        await worker.wait()
    if not output:
        raise HttpError(500, "the analysis failed; see the master's log")
    outcome: Outcome = msgspec.json.decode(output)
    if "error" in outcome:
        raise HttpError(422, outcome["error"])
    return outcome
