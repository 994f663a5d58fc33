"""What is asked of spaces: requests become commands and views, at a rate all can live with."""

import asyncio
from collections.abc import Callable
from math import inf
from typing import Any, Protocol

import structlog

from protocol.errors import QuorateError
from protocol.support.decision import Refused
from rlog.apply.replies import Outcome, Submit, reason_of
from rlog.kv.commands import ChangeSpace
from rlog.kv.messages import SpaceAnswer, SpaceRefused, SpaceRequest
from rlog.kv.reads import QUESTIONS, Question, cost_of, view
from rlog.kv.records import Spaces
from rlog.server.kv_fast_codec import decode_request, encode_answer
from rlog.server.rate_limit import LEASES, Allowance, count_changed, count_read
from rlog.server.watches import Caller, Waiting

TELL_S = 60.0  # between two words about the same principal

log = structlog.get_logger()


def loop_time_s() -> float:
    """Return the running loop's time."""
    return asyncio.get_running_loop().time()


class HasSpaces(Protocol):
    """A state with spaces in it."""

    spaces: Spaces


class Query(Protocol):
    """`rlog.apply.loop.Loop.query`."""

    def __call__(self, view: Callable[[Any], Any], done: Callable[[Any], None]) -> None: ...


class SpaceReceiver:
    """Receives what is asked of spaces; every numbered request is answered."""

    def __init__(
        self,
        submit: Submit[ChangeSpace],
        query: Query,
        say: Callable[[Any, bytes], None],
        requests_per_s: int,
        operations_per_s: int,
        clock_s: Callable[[], float] = loop_time_s,
    ) -> None:
        """`say` sends an encoded answer over the link that it is given."""
        self._submit = submit
        self._say_content = say
        self._query = query
        self._clock_s = clock_s
        self._allowance = Allowance(requests_per_s, operations_per_s, clock_s)
        self._waiting = Waiting(self._answer_question)
        self._told_s: dict[str, float] = {}  # when operators heard of whom

    def received(self, peer: Caller, content: bytes) -> None:
        """Take one request. Raises: Malformed."""
        request = decode_request(content)
        is_urgent = isinstance(request, LEASES)
        if not self._allowance.permits(peer.principal, is_urgent=is_urgent):
            text = "more than one principal may ask for in a second; wait, and ask for less"
            self._say(peer, encode_answer(SpaceRefused(request.call, "OVER_RATE", text)))
        elif isinstance(request, QUESTIONS):
            self._allowance.charge(peer.principal, 1)
            self._answer_question(peer, request)
        else:
            operations = count_changed(request, len(content))
            due_s = self._allowance.charge(peer.principal, operations)
            self._change(peer, request, len(content), 0.0 if is_urgent else due_s)

    def touched(self, space: str) -> None:
        """Tell those who wait for news of a space that there is some, and that it is committed."""
        self._waiting.touch(space)

    def disconnected(self, peer: Caller) -> None:
        """Forget who is gone."""
        self._waiting.forget(peer)

    def deposed(self) -> None:
        """Tell those who wait that the news are elsewhere now."""
        self._waiting.touch_all()

    def _answer_question(self, peer: Caller, request: Question) -> None:
        looked = 1

        def look(state: HasSpaces) -> object:
            nonlocal looked
            looked = cost_of(state.spaces, request)
            return view(state.spaces, request, peer.principal)

        def answer(outcome: Outcome) -> None:
            if not self._waiting.put(peer, request, outcome):
                reply = _answer_of(request, outcome)
                content = encode_answer(reply)
                operations = max(looked, count_read(reply, len(content)))
                due_s = self._allowance.charge(peer.principal, operations, is_begun=True)
                self._say(peer, content, due_s)

        self._query(look, answer)

    def _change(self, peer: Caller, request: SpaceRequest, size_bytes: int, due_s: float) -> None:
        def answer(outcome: Outcome) -> None:
            self._say(peer, encode_answer(_answer_of(request, outcome)), due_s)

        assert not isinstance(request, QUESTIONS)
        self._submit(ChangeSpace(peer.principal, request), answer, size_bytes)

    def _say(self, peer: Caller, content: bytes, due_s: float = 0.0) -> None:
        now_s = self._clock_s()
        if (wait_s := due_s - now_s) > 0:
            if now_s - self._told_s.get(peer.principal, -inf) >= TELL_S:
                self._told_s[peer.principal] = now_s
                log.warning("who asks for more than its rate waits", principal=peer.principal)
            asyncio.get_running_loop().call_later(wait_s, self._say, peer, content)
        elif peer.is_open:
            self._say_content(peer, content)


def _answer_of(request: SpaceRequest, outcome: Any) -> SpaceAnswer:
    if isinstance(outcome, Refused | QuorateError):
        return SpaceRefused(request.call, *reason_of(outcome))
    answer: SpaceAnswer = outcome  # what the core replies and the views are
    return answer
