"""Fetches the secrets of a launch from the leading master.

The agent asks for them each time it starts a container. They are therefore no part of a launch
message or of the checkpoint, and a restarted agent simply asks again.
"""

from collections.abc import Callable

from agent.rpc.repeated_requests import RepeatedRequests
from protocol.messages.agent import AgentMessage, FetchSecret, SecretFetched

PENDING_MAX = 8  # The responses then fit in the master's send buffer.


class SecretClient:
    """`send` returns False if there is no leader to send to."""

    def __init__(self, send: Callable[[AgentMessage], bool]) -> None:
        self.is_served = True  # False while the leader is of a release that stores no secrets.
        self._requests = RepeatedRequests[SecretFetched](send, PENDING_MAX)

    async def fetch(
        self, request: FetchSecret, is_wanted: Callable[[], bool]
    ) -> SecretFetched | None:
        """Return the leader's response, or None as soon as `is_wanted` returns False."""
        key = (request.launch, request.name)
        response = await self._requests.ask(key, request, lambda: self.is_served and is_wanted())
        if response is None and is_wanted():  # The leader does not serve secrets.
            return SecretFetched(*key, is_missing=True)
        return response

    def received(self, response: SecretFetched) -> None:
        """Deliver a response."""
        self._requests.deliver((response.launch, response.name), response)
