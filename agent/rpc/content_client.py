"""Fetches chunks of uploaded content from the leading master."""

from collections.abc import Callable

from agent.rpc.repeated_requests import RepeatedRequests
from protocol.messages.agent import AgentMessage, ContentFetched, FetchContent

PENDING_MAX = 2  # More chunks would delay the launches and kills on the same connection.


class ContentClient:
    """`send` returns False if there is no leader to send to."""

    def __init__(self, send: Callable[[AgentMessage], bool]) -> None:
        self._requests = RepeatedRequests[ContentFetched](send, PENDING_MAX)

    async def fetch(
        self, request: FetchContent, is_wanted: Callable[[], bool]
    ) -> ContentFetched | None:
        """Return the leader's response, or None as soon as `is_wanted` returns False."""
        return await self._requests.ask(_key_of(request), request, is_wanted)

    def received(self, response: ContentFetched) -> None:
        """Deliver a response."""
        self._requests.deliver(_key_of(response), response)


def _key_of(message: FetchContent | ContentFetched) -> tuple[int, str, int]:
    return message.launch, message.digest, message.offset
