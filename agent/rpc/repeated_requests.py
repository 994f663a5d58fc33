"""Repeats an agent's requests to the leading master until they are answered."""

import asyncio
from collections.abc import Callable, Hashable
from typing import Generic, TypeVar

from protocol.messages.agent import AgentMessage

RETRY_S = 1.0  # An unanswered request is repeated after this time.
POLL_S = 0.2  # The interval at which a launch checks for a leader, or for its cancellation.

R = TypeVar("R")


class RepeatedRequests(Generic[R]):
    """Matches responses to requests by a key. `send` returns False if there is no leader."""

    def __init__(self, send: Callable[[AgentMessage], bool], pending_max: int) -> None:
        self._send = send
        self._pending: dict[Hashable, asyncio.Future[R]] = {}
        self._slots = asyncio.Semaphore(pending_max)

    async def ask(
        self, key: Hashable, request: AgentMessage, is_wanted: Callable[[], bool]
    ) -> R | None:
        """Return the leader's response, or None as soon as `is_wanted` returns False."""
        response = self._pending[key] = asyncio.get_running_loop().create_future()
        try:
            while is_wanted() and not response.done():
                async with self._slots:
                    if is_sent := is_wanted() and self._send(request):
                        await asyncio.wait([response], timeout=RETRY_S)
                if not is_sent:
                    await asyncio.sleep(POLL_S)
        finally:
            del self._pending[key]
        return response.result() if response.done() else None

    def deliver(self, key: Hashable, response: R) -> None:
        """Deliver a response. A late or repeated one is dropped."""
        waiting = self._pending.get(key)
        if waiting is not None and not waiting.done():
            waiting.set_result(response)
