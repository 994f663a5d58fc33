"""Deduplicate task status updates and acknowledge them once the scheduler has handled them."""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable

from protocol.messages.framework import Acknowledge, Acknowledgement
from protocol.messages.values import TaskStatus

SEEN_MAX = 100_000  # The number of tasks whose latest update is kept for deduplication.
ACKNOWLEDGEMENTS_MAX = 1000  # The batch size of one message.


class UpdateTracker:
    """Filters retransmissions: the masters resend each update until it is acknowledged."""

    def __init__(
        self, send: Callable[[Acknowledge], None], fail: Callable[[BaseException], None]
    ) -> None:
        """`send` may drop a message. `fail` receives the exception of a failed async handler."""
        self._send, self._fail = send, fail
        self._newest: OrderedDict[str, tuple[int, int]] = OrderedDict()
        self._handling: dict[asyncio.Task[None], Acknowledgement] = {}
        self._unhandled: dict[Acknowledgement, None] = {}
        self._waiting: list[Acknowledgement] = []

    def take(
        self, status: TaskStatus, deliver: Callable[[TaskStatus], Awaitable[None] | None]
    ) -> None:
        """Deliver a new update, and acknowledge it when the handler has finished.

        A status with sequence 0 is always delivered and needs no acknowledgement.
        """
        ack = Acknowledgement(status.task_id, status.launch, status.sequence)
        is_new = not status.sequence or self._is_later(ack)
        handling = deliver(status) if is_new else None
        if is_new and status.sequence:
            self._see(ack)
        if handling is not None:
            task = asyncio.get_running_loop().create_task(_finish(handling))
            self._handling[task], self._unhandled[ack] = ack, None
            task.add_done_callback(self._handled)
        elif ack not in self._unhandled:
            self._acknowledge(ack)

    def _handled(self, task: asyncio.Task[None]) -> None:
        ack = self._handling.pop(task)
        self._unhandled.pop(ack, None)
        if task.cancelled():
            return
        if (error := task.exception()) is not None:
            self._fail(error)
        else:
            self._acknowledge(ack)

    def _is_later(self, ack: Acknowledgement) -> bool:
        return (ack.launch, ack.sequence) > self._newest.get(ack.task_id, (0, 0))

    def _see(self, ack: Acknowledgement) -> None:
        self._newest[ack.task_id] = ack.launch, ack.sequence
        self._newest.move_to_end(ack.task_id)
        if len(self._newest) > SEEN_MAX:
            self._newest.popitem(last=False)

    def _acknowledge(self, ack: Acknowledgement) -> None:
        """Queue an acknowledgement. Those of one event-loop iteration are sent together."""
        if not ack.sequence:
            return
        self._waiting.append(ack)
        if len(self._waiting) == 1:
            asyncio.get_running_loop().call_soon(self._send_all)

    def _send_all(self) -> None:
        waiting, self._waiting = self._waiting, []
        for start in range(0, len(waiting), ACKNOWLEDGEMENTS_MAX):
            self._send(Acknowledge(tuple(waiting[start : start + ACKNOWLEDGEMENTS_MAX])))


async def _finish(handling: Awaitable[None]) -> None:
    await handling
