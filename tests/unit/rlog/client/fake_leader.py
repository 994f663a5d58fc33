"""A leader of spaces in this process: the real core, which answers after a turn of the loop."""

import asyncio
from collections.abc import Callable
from typing import Any

from protocol.errors import TimedOut
from protocol.support.decision import Refused
from rlog.client.requests import Refusal
from rlog.kv import commands
from rlog.kv.commands import ChangeSpace
from rlog.kv.reads import READS, view
from rlog.kv.records import SpaceLimits, Spaces


class SpaceLeader:
    """Decides and answers as a leader does, after a turn of the event loop or two."""

    def __init__(self) -> None:
        self.spaces = Spaces()
        self.limits = SpaceLimits()
        self._calls = 0
        self.asked: list[type] = []
        self.is_silent = False

    async def request(self, request: Any, kind: type) -> Any:
        await asyncio.sleep(0)
        self.asked.append(type(request))
        if self.is_silent:
            raise TimedOut("nobody leads")
        answer = self.answer(request)
        if isinstance(answer, Refused):
            raise Refusal(answer.reason.name, answer.text)
        await asyncio.sleep(0)
        return answer

    def next_call_id(self) -> int:
        self._calls += 1
        return self._calls

    def submit(self, request: Any, done: Callable[[Any], None]) -> None:
        def tell(task: "asyncio.Task[Any]") -> None:
            done(task.exception() or task.result())

        asyncio.get_running_loop().create_task(self.request(request, object)).add_done_callback(
            tell
        )

    async def request_without_deadline(self, request: Any, kind: type) -> Any:
        """Nobody waits here for what there is not yet."""
        return await self.request(request, kind)

    def answer(self, request: Any) -> Any:
        """Return what is committed at once, or `Refused`."""
        if isinstance(request, READS):
            return view(self.spaces, request, "p")
        found = commands.decide(self.spaces, ChangeSpace("p", request), 0, self.limits)
        if isinstance(found, Refused):
            return found
        for event in found.events:
            commands.apply(self.spaces, event)
        return found.reply
