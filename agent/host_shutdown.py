"""Stop the agent's tasks in order when its host shuts down.

systemd stops the agent while the network and the file systems still work. It ends the processes
that outlive their units only after it has taken both down.
"""

import asyncio
import time
from collections.abc import Callable

import structlog

from agent.checkpoint import CheckpointLoop, submit
from agent.core.host_shutdown import ShutDownHost

KILL_S_MAX = 15.0  # After its grace period, a container gets this long to die and be recorded.
# The time for the masters to acknowledge the last status updates, which allows for one election.
# Updates that remain are sent after the next boot.
DELIVERY_S_MAX = 5.0
POLL_S = 0.01

log = structlog.get_logger()


async def stop_tasks(loop: CheckpointLoop, announce_wait: Callable[[float], None]) -> None:
    """Kill all tasks, and wait until they have ended and the masters know that.

    `announce_wait` receives the longest time in seconds that this can take.
    Raises: Fault if the kills cannot be checkpointed.
    """
    await submit(loop, ShutDownHost())
    kills = (loop.state.tasks[launch].kill for launch in loop.state.dying)
    grace_s = max((kill.grace_ns for kill in kills if kill), default=0) / 1e9
    log.info("the host is shutting down; stopping tasks", tasks=len(loop.state.live))
    announce_wait(grace_s + KILL_S_MAX + DELIVERY_S_MAX)
    await _wait_until(lambda: not loop.state.live, grace_s + KILL_S_MAX)
    await _wait_until(lambda: not loop.state.unacknowledged, DELIVERY_S_MAX)
    log.info(
        "tasks stopped", running=len(loop.state.live), unreported=len(loop.state.unacknowledged)
    )


async def _wait_until(condition: Callable[[], bool], timeout_s: float) -> None:
    deadline_s = time.monotonic() + timeout_s
    while not condition() and time.monotonic() < deadline_s:  # noqa: ASYNC110 - the state has no event
        await asyncio.sleep(POLL_S)
