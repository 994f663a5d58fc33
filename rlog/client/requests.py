"""Questions to whichever member of a log leads, asked again until one has answered."""

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from typing import Any, TypeAlias, TypeVar

from protocol.errors import Denied, Disconnected, Fault, TimedOut
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.master_connections import MasterLinks
from protocol.transport.reconnecting_client import LinkPace
from rlog.kv.messages import SpaceAnswer, SpaceRefused, SpaceRequest
from rlog.server.kv_fast_codec import decode_answer, encode_request

DEADLINE_S = 10.0
AGAIN_S = 0.1  # after a member said that it is too busy, or does not lead
PENDING_MAX = 1024
REQUEST_BYTES_MAX = 768 << 10  # with what surrounds it well within a frame of 1 MiB
AGAIN_TIMES_MAX = 10  # who asks for too much comes back later each time, up to so many times that
PASSING = frozenset({"NOT_LEADER", "OVERLOADED", "OVER_RATE", "INTERNAL"})

A = TypeVar("A")
S = TypeVar("S", bound="Asking")
Done: TypeAlias = Callable[[SpaceAnswer | Fault], None]


class Refusal(Fault):
    """The space said no: `reason` is CONFLICT, FENCED, HELD, OVER_QUOTA, … Nothing has changed.

    `is_repeated`: it was asked more than once, and may have been granted before.
    """

    def __init__(self, reason: str, text: str, *, is_repeated: bool = False) -> None:
        super().__init__(f"{reason}: {text}")
        self.reason, self.is_repeated = reason, is_repeated


@dataclass(slots=True)
class _Question:
    """A request on its way, who is told of its answer, and until when there may be one."""

    content: bytes
    done: Done
    until_s: float
    times_asked: int = 0
    why: str = ""  # it waits, if that is our own doing

    def put(self, peer: Peer) -> None:
        self.times_asked += 1
        peer.send(self.content)


def plain(content: bytes) -> bytes:
    """Return a request or an answer as a link of the role keeper carries it."""
    return content


@dataclass(frozen=True, slots=True)
class Door:
    """Where a log's members are, who we are to them, and how requests and answers travel there."""

    addresses: tuple[str, ...]
    identity: LinkIdentity
    wrap: Callable[[bytes], bytes] = plain
    unwrap: Callable[[bytes], bytes | None] = plain  # None: a message that is not for us


class Asking:
    """Links to all members; `async with` it. Any number of requests may wait for an answer."""

    def __init__(
        self,
        door: Door,
        *,
        deadline_s: float = DEADLINE_S,
        rng: random.Random | None = None,
        pace: LinkPace | None = None,
    ) -> None:
        """Raises: ValueError when an address cannot be used."""
        self._door = door
        self._deadline_s = deadline_s
        self._links = MasterLinks(door.addresses, door.identity, self, rng or random.Random(), pace)
        self._peer: Peer | None = None
        self._is_open = False
        self._calls = 0
        self._waiting: dict[int, _Question] = {}
        self._timer: asyncio.TimerHandle | None = None  # one for all: they wait equally long
        self._refused: dict[str, Denied] = {}

    async def __aenter__(self: S) -> S:
        self._links.start()
        self._is_open = True
        return self

    async def __aexit__(self, *what: object) -> None:
        self._is_open = False
        await self._links.stop()
        self._fail_all(Disconnected("closed here"))
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    # What the links say

    def leader_found(self, peer: Peer, epoch: int) -> None:
        """Ask the new leader everything that nobody has answered."""
        self._peer = peer
        self._refused.clear()
        for question in self._waiting.values():
            question.put(peer)

    def leader_lost(self) -> None:
        """Wait for the next."""
        self._peer = None

    def refused(self, address: str, code: str, text: str) -> None:
        """When no member lets us in, waiting is over."""
        self._refused[address] = Denied(code, f"{text} (said {address})")
        if set(self._refused) >= set(self._door.addresses):
            self._fail_all(self._refused[address])

    def received(self, payload: bytes, epoch: int) -> None:
        """Take one answer."""
        content = self._door.unwrap(payload)
        if content is None:
            return
        answer = decode_answer(content)
        question = self._waiting.get(answer.call)
        if question is None:
            return
        if not isinstance(answer, SpaceRefused):
            del self._waiting[answer.call]
            question.done(answer)
        elif answer.reason in PASSING:
            is_ours = answer.reason == "OVER_RATE"
            question.why = answer.text if is_ours else ""
            times = min(question.times_asked, AGAIN_TIMES_MAX) if is_ours else 1
            loop = asyncio.get_running_loop()
            loop.call_later(times * AGAIN_S, self._ask_again, answer.call)
        else:
            del self._waiting[answer.call]
            is_repeated = question.times_asked > 1
            question.done(Refusal(answer.reason, answer.text, is_repeated=is_repeated))

    # Asking

    async def ask(self, request: SpaceRequest, kind: type[A]) -> A:
        """Return the answer to a request, from whichever member leads.

        Raises: Refusal; TimedOut with the outcome unknown; Denied.
        """
        return await self._ask(request, kind, self._deadline_s)

    async def ask_patiently(self, request: SpaceRequest, kind: type[A]) -> A:
        """Return the answer however long nobody leads. Raises: Refusal, Denied."""
        return await self._ask(request, kind, None)

    def number(self) -> int:
        """Return what no other request has for its `call`."""
        self._calls += 1
        return self._calls

    def begin(self, request: SpaceRequest, done: Done) -> None:
        """Ask what has its `number`, and leave it to `done` what becomes of that.

        It leaves at once: who has many asks them together. Raises: what `ask` raises.
        """
        self._put(request, done, self._deadline_s)
        if self._peer is not None:
            self._peer.flush()

    async def _ask(self, request: SpaceRequest, kind: type[A], deadline_s: float | None) -> A:
        call = self.number()
        named: Any = replace(request, call=call)
        future: asyncio.Future[SpaceAnswer] = asyncio.get_running_loop().create_future()
        self._put(named, partial(_settle, future), deadline_s)
        try:
            answer = await future
        finally:
            self._waiting.pop(call, None)
        assert isinstance(answer, kind)
        return answer

    def _put(self, request: SpaceRequest, done: Done, deadline_s: float | None) -> None:
        if self._peer is None and not self._is_open:
            raise RuntimeError("the connection is not open: ask within its `async with`")
        if len(self._waiting) >= PENDING_MAX:
            raise Refusal("TOO_MANY", f"{PENDING_MAX} requests wait for answers already")
        if self._refused and set(self._refused) >= set(self._door.addresses):
            raise self._refused[self._door.addresses[0]]
        content = self._door.wrap(encode_request(request))
        if len(content) > REQUEST_BYTES_MAX:
            text = f"a request of {len(content)} bytes, at most {REQUEST_BYTES_MAX}"
            raise Refusal("OVER_QUOTA", text)
        until_s = inf
        if deadline_s is not None:
            until_s = asyncio.get_running_loop().time() + deadline_s
            if self._timer is None:
                self._wake_at(until_s)
        question = self._waiting[request.call] = _Question(content, done, until_s)
        if self._peer is not None:
            question.put(self._peer)

    def _wake_at(self, until_s: float) -> None:
        self._timer = asyncio.get_running_loop().call_at(until_s, self._give_up, until_s)

    def _give_up(self, now_s: float) -> None:
        """Tell those who have waited until now that they do so in vain."""
        self._timer = None
        late = [call for call, each in self._waiting.items() if each.until_s <= now_s]
        questions = [self._waiting.pop(call) for call in late]
        until_s = min((each.until_s for each in self._waiting.values()), default=inf)
        if until_s < inf:
            self._wake_at(until_s)
        text = self._explain()
        for question in questions:  # who hears it may ask anew
            why = question.why or text
            question.done(TimedOut(f"no answer in {self._deadline_s:g} s: {why}"))

    def _ask_again(self, call: int) -> None:
        question = self._waiting.get(call)
        if question is not None and self._peer is not None:
            question.put(self._peer)

    def _explain(self) -> str:
        if self._peer is not None:
            return f"{self._peer.name} leads, and is busy or cannot commit"
        silent = ", ".join(f"{name} ({why})" for name, why in self._links.silent.items())
        if not silent:
            return "nobody leads, though all can be reached: `quorate masters` says why"
        return f"nobody leads; silent are {silent}"

    def _fail_all(self, error: Fault) -> None:
        waiting, self._waiting = self._waiting, {}
        for question in waiting.values():
            question.done(error)


def _settle(future: "asyncio.Future[SpaceAnswer]", outcome: SpaceAnswer | Fault) -> None:
    if future.done():  # who asked has given up in this very turn
        return
    if isinstance(outcome, Fault):
        future.set_exception(outcome)
    else:
        future.set_result(outcome)
