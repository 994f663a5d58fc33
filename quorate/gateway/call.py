"""One authenticated request, with the state that it reads and its caller's rights."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

from starlette.requests import Request

from master.core.acl.rights import Rights
from master.core.state import State
from protocol.errors import QuorateError
from protocol.messages.operator import OperatorMessage, Permission
from quorate.cli.client import send_over
from quorate.cli.target import CommandError
from quorate.gateway.aggregates import Counts, TaskCounts
from quorate.gateway.gateway import Gateway
from schedulers.sdk.http.errors import HttpError

PAGE_ITEMS = 50
DIGITS_MAX = 18
HINT_S = 0.3  # How long a page waits for facts that it can do without.
CLOCK_SKEW_NS = 2_000_000_000

T = TypeVar("T")
Json = dict[str, Any]


class Call:
    """The argument of every route. The methods raise HttpError for an invalid parameter."""

    def __init__(self, gateway: Gateway, request: Request, principal: str) -> None:
        self.gateway, self.request, self.principal = gateway, request, principal
        self.moment_ns = self.number("at") * 1_000_000  # 0 selects the present.
        self.index = self._rights_index = gateway.mirror.index
        self._rights = gateway.rights_of(principal)

    @property
    def rights(self) -> Rights:
        """The caller's rights, which are looked up again whenever the rules may have changed."""
        if self._rights_index != self.gateway.mirror.index:
            self._rights_index = self.gateway.mirror.index
            self._rights = self.gateway.rights_of(self.principal)
        return self._rights

    async def state(self) -> State:
        """Return the state at the selected moment. It may change at the caller's next `await`."""
        if not self.moment_ns:
            self.index = self.gateway.mirror.index
            return self.gateway.mirror.state
        if self.moment_ns > max(time.time_ns(), self.gateway.mirror.state.now_ns) + CLOCK_SKEW_NS:
            raise HttpError(400, "the selected time is in the future; choose an earlier one")
        state, self.index = await self.gateway.past.at(self.moment_ns)
        return state

    def task_counts(self, state: State) -> Counts:
        """Return the counts of the visible tasks in the state that `state()` has returned."""
        counts = (TaskCounts() if self.moment_ns else self.gateway.task_counts).of(
            state, self.index
        )
        return Counts({key: count for key, count in counts.items() if self.rights.sees(key[1])})

    def text(self, name: str) -> str:
        return self.request.query_params.get(name, "")

    def required(self, name: str) -> str:
        if not (text := self.text(name)):
            raise HttpError(400, "this parameter is required", field=name)
        return text

    def number(self, name: str) -> int:
        text = self.text(name) or "0"
        if not (text.isascii() and text.isdecimal() and len(text) <= DIGITS_MAX):
            raise HttpError(400, "expected a whole number that is not negative", field=name)
        return int(text)

    def choice(self, name: str, choices: Sequence[str]) -> str:
        """Return a parameter that must be one of `choices`. The first is the default."""
        text = self.text(name) or choices[0]
        if text not in choices:
            raise HttpError(400, f"expected one of {', '.join(filter(None, choices))}", field=name)
        return text

    def searcher(self) -> Callable[[str], bool]:
        """Return a function that tests whether a text contains the parameter `search`."""
        wanted = self.text("search").strip().casefold()
        return lambda text: wanted in text.casefold()

    def page(self, items: Sequence[T], view: Callable[[T], Any], limit: int = PAGE_ITEMS) -> Json:
        """Return the page that the parameter `offset` selects. Only its items are converted."""
        offset = self.number("offset")
        shown = [view(each) for each in items[offset : offset + limit]]
        return {"items": shown, "offset": offset, "limit": limit, "total": len(items)}

    def require(self, action: str, role: str) -> None:
        """Raises: HttpError, which names the missing permission."""
        if (refusal := self.rights.require(Permission(action, role))) is not None:
            raise HttpError(403, refusal.text)

    async def ask_leader(self, request: OperatorMessage, answer: type[T]) -> T:
        """Send a request as the caller. Raises: CommandError, Unavailable, Denied."""
        client = await self.gateway.connections.leader(self.principal)
        return await send_over(client, request, answer)


async def unless_slow(asking: Awaitable[T], timeout_s: float = HINT_S) -> T | None:
    """Return the result of a request to a master, or None if it fails or takes too long."""
    try:
        return await asyncio.wait_for(asking, timeout_s)
    except (TimeoutError, QuorateError, CommandError):
        return None
