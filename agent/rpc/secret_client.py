"""Fetches the secrets of a launch from the leading master.

The agent asks for them each time it starts a container. They are therefore no part of a launch
message or of the checkpoint, and a restarted agent simply asks again.
"""

import asyncio
from collections.abc import Callable

from protocol.messages.agent import FetchSecret, SecretFetched

RETRY_S = 1.0  # An unanswered request is repeated after this time.
POLL_S = 0.2  # The interval at which a launch checks for a leader, or for its cancellation.
PENDING_MAX = 8  # The responses then fit in the master's send buffer.


class SecretClient:
    """Matches responses to requests. `send` returns False if there is no leader to send to."""

    def __init__(self, send: Callable[[FetchSecret], bool]) -> None:
        self.is_served = True  # False while the leader is of a release that stores no secrets.
        self._send = send
        self._pending: dict[tuple[int, str], asyncio.Future[SecretFetched]] = {}
        self._slots = asyncio.Semaphore(PENDING_MAX)

    async def fetch(
        self, request: FetchSecret, is_wanted: Callable[[], bool]
    ) -> SecretFetched | None:
        """Return the leader's response, or None as soon as `is_wanted` returns False."""
        key = (request.launch, request.name)
        response = self._pending[key] = asyncio.get_running_loop().create_future()
        try:
            while is_wanted() and not response.done():
                if not self.is_served:
                    return SecretFetched(*key, is_missing=True)
                async with self._slots:
                    if is_sent := is_wanted() and self._send(request):
                        await asyncio.wait([response], timeout=RETRY_S)
                if not is_sent:
                    await asyncio.sleep(POLL_S)
        finally:
            del self._pending[key]
        return response.result() if response.done() else None

    def received(self, response: SecretFetched) -> None:
        """Deliver a response. A late or repeated one is dropped."""
        waiting = self._pending.get((response.launch, response.name))
        if waiting is not None and not waiting.done():
            waiting.set_result(response)
