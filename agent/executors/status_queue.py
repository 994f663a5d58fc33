"""Holds an executor's statuses until the agent's core has room for them."""

import asyncio
from collections import deque

from agent.checkpoint import CheckpointLoop, submit
from agent.core.executors import ExecutorReported, is_backlogged
from agent.core.state import Reason
from protocol.errors import QuorateError
from protocol.messages.executor import ExecutorStatus
from protocol.model.status_details import measure_details
from protocol.support.decision import Refused

QUEUED_BYTES_MAX = 8 << 20  # The agent stops reading from an executor at this limit.
STATUS_OVERHEAD_BYTES = 1024
SUBMITTED_MAX = 64  # Statuses of one executor that the core has not committed yet.
POLL_S_MIN, POLL_S_MAX = 0.002, 0.25


class StatusQueue:
    """Submits the statuses of one executor, in order for each task. No status is dropped.

    A task whose scheduler is behind does not delay the others until the queue is full.
    """

    def __init__(self, loop: CheckpointLoop, executor: int) -> None:
        self._loop = loop
        self._executor = executor
        self._queues: dict[int, deque[ExecutorStatus]] = {}
        self._queued_bytes = 0
        self._has_room = asyncio.Event()
        self._submitting = asyncio.Semaphore(SUBMITTED_MAX)
        self.workers: set[asyncio.Task[None]] = set()

    async def put(self, status: ExecutorStatus) -> None:
        """Queue a status, and wait first if the queue is full."""
        while self._queued_bytes >= QUEUED_BYTES_MAX:
            self._has_room.clear()
            await self._has_room.wait()
        queue = self._queues.get(status.launch)
        if queue is None:
            queue = self._queues[status.launch] = deque()
            worker = asyncio.create_task(self._submit_all(status.launch, queue))
            self.workers.add(worker)
            worker.add_done_callback(self.workers.discard)
        elif status.sequence <= queue[-1].sequence:
            return  # The executor has resubscribed and resends a status that is still queued.
        queue.append(status)
        self._queued_bytes += _weigh(status)

    async def _submit_all(self, launch: int, queue: deque[ExecutorStatus]) -> None:
        while queue:
            pause_s = POLL_S_MIN
            while not await self._try_submit(queue[0]):
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, POLL_S_MAX)
            self._queued_bytes -= _weigh(queue.popleft())
            self._has_room.set()
        del self._queues[launch]

    async def _try_submit(self, status: ExecutorStatus) -> bool:
        """Return False if the status must be submitted again later."""
        record = self._loop.state.tasks.get(status.launch)
        if record is not None and is_backlogged(record, status):
            return False
        try:
            async with self._submitting:
                reply = await submit(self._loop, ExecutorReported(self._executor, status))
        except QuorateError:
            return False
        return not (isinstance(reply, Refused) and reply.reason is Reason.BACKLOGGED)


def _weigh(status: ExecutorStatus) -> int:
    return STATUS_OVERHEAD_BYTES + len(status.message) + measure_details(status)
