"""Pages long reconciliation results, with backpressure from the framework's connection."""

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
    """Requests one page at a time for each connection."""

    def __init__(self, submit: Submit[Command], sessions: Sessions) -> None:
        self._submit = submit
        self._sessions = sessions
        # The launch numbers at which unfinished reconciliations continue.
        self._waiting: dict[Link, dict[int, None]] = {}

    def go_on(self, rest: TellRest) -> None:
        """Request the next page once the connection is writable."""
        link = self._sessions.frameworks.link_of(rest.framework_id)
        if link is None:
            return
        if link not in self._waiting:
            self._waiting[link] = {}
            self._await_room(link)
        self._waiting[link][rest.after] = None

    def forget(self, link: Link) -> None:
        """Drop the unfinished reconciliations of a closed connection."""
        self._waiting.pop(link, None)

    def _await_room(self, link: Link) -> None:
        """Wait until this iteration's messages are flushed and the connection is writable."""
        asyncio.get_running_loop().call_soon(link.when_writable, partial(self._ask, link))

    def _ask(self, link: Link) -> None:
        """Continue the most advanced reconciliation, so that new requests cannot starve it."""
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
