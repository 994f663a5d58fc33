"""The facts about agents that are not in the log: their connections and their measured usage."""

import asyncio
import contextlib

from master.rpc.operator_lists import PAGE_ITEMS_MAX
from protocol.errors import QuorateError
from protocol.messages.operator import Agents, AgentView, ListAgents
from quorate.cli.client import send_over
from quorate.cli.target import CommandError
from quorate.gateway.connections import Connections

REFRESH_S = 2.0
AGENTS_PER_S = 250  # The rate at which the leader lists agents, however many users are watching.
WAIT_S = 0.1  # How long a page waits for a refresh.
REPORT_S_MAX = 120.0  # Older reports are not shown.


class AgentReports:
    """Asks the leader for its list of agents, in the background and only while pages need it."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self._views: dict[str, AgentView] = {}
        self._refreshing: asyncio.Future[None] | None = None
        self._refreshed_s = -REPORT_S_MAX

    async def current(self) -> dict[str, AgentView]:
        """Return the latest report of each agent that has one."""
        age_s = asyncio.get_running_loop().time() - self._refreshed_s
        if age_s > REPORT_S_MAX:
            self._views = {}
        if age_s > REFRESH_S and (self._refreshing is None or self._refreshing.done()):
            self._refreshing = asyncio.ensure_future(self._refresh())
            if len(self._views) <= PAGE_ITEMS_MAX:  # A longer list takes several seconds.
                await asyncio.wait([self._refreshing], timeout=WAIT_S)
        return self._views

    async def _refresh(self) -> None:
        listed: dict[str, AgentView] = {}
        with contextlib.suppress(QuorateError, CommandError):  # The next page tries again.
            while True:
                request = ListAgents(after=next(reversed(listed), ""))
                page = await send_over(await self._connections.leader(), request, Agents)
                listed |= {view.agent_id: view for view in page.agents}
                self._views = self._views | listed if page.is_more else listed
                self._refreshed_s = asyncio.get_running_loop().time()
                if not page.is_more:
                    return
                await asyncio.sleep(len(page.agents) / AGENTS_PER_S)
