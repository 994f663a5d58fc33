"""Portions: long answers to frameworks, told as fast as their links take them."""

import asyncio
from functools import partial

from master.core.effects import TellRest
from master.core.machine import Command
from master.core.tasks.lifecycle import ReconcileTasks
from master.rpc.sessions import Link, Sessions
from protocol.errors import QuorateError
from protocol.support.decision import Refused
from rlog.apply.command_queue import OWED
from rlog.apply.replies import Outcome, Submit


class Portions:
    """Asks for one portion at a time, for each link."""

    def __init__(self, submit: Submit[Command], sessions: Sessions) -> None:
        self._submit = submit
        self._sessions = sessions
        self._waiting: dict[Link, dict[int, None]] = {}  # after which launches more is to be told

    def go_on(self, rest: TellRest) -> None:
        """Have the rest told once the link has taken what was said before."""
        link = self._sessions.frameworks.link_of(rest.framework_id)
        if link is None:
            return
        if link not in self._waiting:
            self._waiting[link] = {}
            self._await_room(link)
        self._waiting[link][rest.after] = None

    def forget(self, link: Link) -> None:
        """Tell a link that is gone no more."""
        self._waiting.pop(link, None)

    def _await_room(self, link: Link) -> None:
        """Wait for what this turn of the event loop says, and for the link to take it."""
        asyncio.get_running_loop().call_soon(link.when_writable, partial(self._ask, link))

    def _ask(self, link: Link) -> None:
        """Go on where most has been told: each answer ends, whatever is asked meanwhile."""
        framework_id, waiting = self._sessions.frameworks.id_of(link), self._waiting.get(link)
        if framework_id is None or not waiting:
            self.forget(link)
            return
        after = max(waiting)
        del waiting[after]

        def answer(outcome: Outcome) -> None:
            if isinstance(outcome, (Refused, QuorateError)):
                self.forget(link)
            else:
                self._await_room(link)

        self._submit(ReconcileTasks(framework_id, (), after), answer, OWED)
