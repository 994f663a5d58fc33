"""Handle key-value requests: apply rate limits, then submit them as commands or queries."""

import asyncio
from collections.abc import Callable
from math import inf
from typing import Any, Protocol

import structlog

from protocol.errors import QuorateError
from protocol.support.decision import Refused
from rlog.apply.replies import Outcome, Submit, reason_of
from rlog.kv.codec import decode_space_request, encode_space_answer
from rlog.kv.commands import ChangeSpace
from rlog.kv.messages import SpaceAnswer, SpaceRefused, SpaceRequest
from rlog.kv.reads import READS, SpaceRead, cost_of, view
from rlog.kv.records import Spaces
from rlog.server.rate_limit import LEASES, RateLimiter, count_changed, count_read
from rlog.server.watches import Caller, WatchRegistry

WARNING_INTERVAL_S = 60.0  # Minimum interval between rate-limit warnings for one principal.

log = structlog.get_logger()


def loop_time_s() -> float:
    """Return the running loop's time."""
    return asyncio.get_running_loop().time()


class HasSpaces(Protocol):
    """A state that contains spaces."""

    spaces: Spaces


class Query(Protocol):
    """The signature of `ApplyLoop.query`."""

    def __call__(self, view: Callable[[Any], Any], done: Callable[[Any], None]) -> None: ...


class SpaceReceiver:
    """Receive key-value requests and send a response to each."""

    def __init__(
        self,
        submit: Submit[ChangeSpace],
        query: Query,
        send: Callable[[Any, bytes], None],
        requests_per_s: int,
        operations_per_s: int,
        clock_s: Callable[[], float] = loop_time_s,
        *,
        authorize_read: Callable[[Any, str], Refused | None] = lambda state, principal: None,
    ) -> None:
        """`send` writes an encoded response to the given connection.

        `authorize_read` can refuse a principal's read. The state machine authorizes changes.
        """
        self._authorize_read = authorize_read
        self._submit = submit
        self._send_content = send
        self._query = query
        self._clock_s = clock_s
        self._rate_limiter = RateLimiter(requests_per_s, operations_per_s, clock_s)
        self._watches = WatchRegistry(self._handle_read)
        self._warned_s: dict[str, float] = {}  # The time of each principal's last warning.

    def received(self, peer: Caller, content: bytes) -> None:
        """Handle one request. Raises: Malformed."""
        request = decode_space_request(content)
        is_urgent = isinstance(request, LEASES)
        if not self._rate_limiter.permits(peer.principal, is_urgent=is_urgent):
            text = "the principal's rate limit is exceeded; wait and reduce the request rate"
            self._send(peer, encode_space_answer(SpaceRefused(request.call, "OVER_RATE", text)))
        elif isinstance(request, READS):
            self._rate_limiter.charge(peer.principal, 1)
            self._handle_read(peer, request)
        else:
            operations = count_changed(request, len(content))
            due_s = self._rate_limiter.charge(peer.principal, operations)
            self._change(peer, request, len(content), 0.0 if is_urgent else due_s)

    def touched(self, space: str) -> None:
        """Wake the watchers of a space after a change to it has been committed."""
        self._watches.touch(space)

    def disconnected(self, peer: Caller) -> None:
        """Drop the watches of a closed connection."""
        self._watches.forget(peer)

    def deposed(self) -> None:
        """Wake all watchers after the leadership is lost, so that they move to the new leader."""
        self._watches.touch_all()

    def _handle_read(self, peer: Caller, request: SpaceRead) -> None:
        read_cost = 1

        def read(state: HasSpaces) -> object:
            nonlocal read_cost
            if refused := self._authorize_read(state, peer.principal):
                return refused
            read_cost = cost_of(state.spaces, request)
            return view(state.spaces, request, peer.principal)

        def answer(outcome: Outcome) -> None:
            if not self._watches.put(peer, request, outcome):
                reply = _answer_of(request, outcome)
                content = encode_space_answer(reply)
                operations = max(read_cost, count_read(reply, len(content)))
                due_s = self._rate_limiter.charge(peer.principal, operations, is_begun=True)
                self._send(peer, content, due_s)

        self._query(read, answer)

    def _change(self, peer: Caller, request: SpaceRequest, size_bytes: int, due_s: float) -> None:
        def answer(outcome: Outcome) -> None:
            self._send(peer, encode_space_answer(_answer_of(request, outcome)), due_s)

        assert not isinstance(request, READS)
        self._submit(ChangeSpace(peer.principal, request), answer, size_bytes)

    def _send(self, peer: Caller, content: bytes, due_s: float = 0.0) -> None:
        now_s = self._clock_s()
        if (wait_s := due_s - now_s) > 0:
            if now_s - self._warned_s.get(peer.principal, -inf) >= WARNING_INTERVAL_S:
                self._warned_s[peer.principal] = now_s
                log.warning("rate limit exceeded; delaying responses", principal=peer.principal)
            asyncio.get_running_loop().call_later(wait_s, self._send, peer, content)
        elif peer.is_open:
            self._send_content(peer, content)


def _answer_of(request: SpaceRequest, outcome: Any) -> SpaceAnswer:
    if isinstance(outcome, Refused | QuorateError):
        return SpaceRefused(request.call, *reason_of(outcome))
    answer: SpaceAnswer = outcome  # The core's replies and views are responses.
    return answer
