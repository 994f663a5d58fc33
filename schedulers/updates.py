"""Deduplicate task status updates and acknowledge them once the scheduler has handled them."""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from protocol.messages.framework import Acknowledge, Acknowledgement
from protocol.messages.values import TaskStatus
from protocol.model.task import is_ended
from schedulers.callbacks import CallbackQueue

SEEN_MAX = 100_000  # The number of tasks whose latest update is kept for deduplication.
SEQUENCE_MAX = 2**64 - 1
ACKNOWLEDGEMENTS_MAX = 1000  # The batch size of one message.


class UpdateTracker:
    """Filters retransmissions: the masters resend each update until it is acknowledged."""

    def __init__(
        self,
        callbacks: CallbackQueue,
        send: Callable[[Acknowledge], None],
        fail: Callable[[BaseException], None],
    ) -> None:
        """`send` may drop a message. `fail` receives the exception of a failed deferral."""
        self._callbacks, self._send, self._fail = callbacks, send, fail
        self._newest: OrderedDict[str, tuple[int, int]] = OrderedDict()
        self._unhandled: set[Acknowledgement] = set()
        self._deferral: asyncio.Future[Any] | None = None  # Of the update that is being handled.
        self._waiting: list[Acknowledgement] = []

    def take(self, status: TaskStatus, deliver: Callable[[TaskStatus], object]) -> None:
        """Deliver a new update, and acknowledge it when the handler has finished.

        A status with sequence 0 is always delivered and needs no acknowledgement.
        """
        ack = Acknowledgement(status.task_id, status.launch, status.sequence)
        if not status.sequence or self._is_later(ack):
            if status.sequence:
                self._see(ack, is_last=is_ended(status.state))
                self._unhandled.add(ack)
            self._callbacks.add(partial(deliver, status), partial(self._handled, ack))
        elif ack not in self._unhandled:
            self._acknowledge(ack)

    def defer(self, until: Awaitable[object]) -> None:
        """Acknowledge the update that is being handled only when `until` has finished."""
        self._deferral = asyncio.ensure_future(until)

    def _handled(self, ack: Acknowledgement) -> None:
        deferral, self._deferral = self._deferral, None
        if deferral is None:
            self._unhandled.discard(ack)
            self._acknowledge(ack)
        else:
            deferral.add_done_callback(partial(self._deferral_ended, ack))

    def _deferral_ended(self, ack: Acknowledgement, deferral: "asyncio.Future[Any]") -> None:
        if deferral.cancelled():
            return
        if (error := deferral.exception()) is not None:
            self._fail(error)
        else:
            self._unhandled.discard(ack)
            self._acknowledge(ack)

    def _is_later(self, ack: Acknowledgement) -> bool:
        return (ack.launch, ack.sequence) > self._newest.get(ack.task_id, (0, 0))

    def _see(self, ack: Acknowledgement, *, is_last: bool) -> None:
        """Record a delivery. Masters that were restored may report an ended launch again."""
        self._newest[ack.task_id] = ack.launch, SEQUENCE_MAX if is_last else ack.sequence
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
