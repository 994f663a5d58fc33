"""A cached list of the cluster's agents, for explanations, feasibility checks and `spread`."""

import asyncio
import contextlib
import random
from collections.abc import Callable

from protocol.errors import QuorateError
from protocol.messages.link import LinkRole
from protocol.messages.operator import (
    Agents,
    AgentView,
    Frameworks,
    FrameworkView,
    ListAgents,
    ListFrameworks,
    ListQuotas,
    ListTasks,
    Quotas,
    QuotaView,
    Tasks,
    TaskView,
)
from protocol.resources import Resources
from protocol.security.handshake import LinkIdentity
from protocol.support.library_logging import log
from protocol.transport.operator_client import OperatorClient
from schedulers.identity import Framework
from schedulers.sdk.placement import Host
from schedulers.sdk.yielding import YIELDS, with_yielded, yielded_by_agent

DEADLINE_S = 5.0
POLL_S = 5.0
POLL_S_PER_AGENT = 0.005  # a listing of 10,000 agents is expensive, so it is repeated less often


class AgentDirectory:
    """Lists agents through the operator API, if the framework's credentials have an operator."""

    def __init__(self, framework: Framework, rng: random.Random) -> None:
        self.hosts: list[Host] | None = None  # The agents that accept tasks. None: not known.
        self.on_change: Callable[[], None] = lambda: None
        self.framework, self._rng = framework, rng
        self._client: OperatorClient | None = None
        self._lock = asyncio.Lock()
        self._listings = 0
        self._yielded: dict[str, Resources] = {}  # by agent
        principal, credentials = framework.identify().principal, framework.credentials
        candidates = (principal, *credentials.principals)
        operator = next((p for p in candidates if credentials.may(p, LinkRole.OPERATOR)), "")
        self._is_allowed = credentials.is_insecure or credentials.tls.kerberos or bool(operator)
        if not self._is_allowed:
            log.warning("cannot list agents to explain delays: the credentials have no operator")
        self._identity = LinkIdentity(
            LinkRole.OPERATOR, framework.name, operator or principal, credentials, framework.cluster
        )

    async def refresh(self) -> None:
        """Read the list again. Concurrent callers share a listing. A failure keeps the old list."""
        if not self._is_allowed:
            return
        started = self._listings
        async with self._lock:
            if self._listings > started:
                return  # A listing began after this call did.
            self._listings += 1
            with contextlib.suppress(QuorateError):
                self.hosts = [_host_of(view) for view in await self._list() if _accepts_tasks(view)]
                self.on_change()

    @property
    def obtainable(self) -> list[Host] | None:
        """Like `hosts`, but the resources that `refresh_yielded` found count as free."""
        return self.hosts and with_yielded(self.hosts, self._yielded)

    async def refresh_yielded(self) -> None:
        """Find the tasks, such as the nodes of elastic clusters, that yield to this framework."""
        tasks: list[TaskView] = []
        for view in await self.list_frameworks(with_wants=False):
            if YIELDS in view.labels and view.tasks and view.state == "connected":
                with contextlib.suppress(QuorateError):
                    tasks += await self._list_tasks(view.framework_id)
        self._yielded = yielded_by_agent(tasks, self.framework)

    async def run(self) -> None:
        """Refresh the list periodically until cancelled."""
        try:
            while True:
                await self.refresh()
                await asyncio.sleep(max(POLL_S, POLL_S_PER_AGENT * len(self.hosts or ())))
        finally:
            self._is_allowed = False
            if self._client is not None:
                await self._client.close()

    async def list_frameworks(self, *, with_wants: bool = True) -> list[FrameworkView]:
        """Return the visible frameworks with their unmet requests, or none if that fails."""
        views: list[FrameworkView] = []
        if not self._is_allowed:
            return views
        async with self._lock:
            with contextlib.suppress(QuorateError):
                client = await self._connect()
                while True:
                    after = views[-1].framework_id if views else ""
                    page = await client.ask(ListFrameworks(after=after, with_wants=with_wants))
                    if not isinstance(page, Frameworks):
                        break
                    views += page.frameworks
                    if not page.is_more:
                        break
        return views

    async def list_quotas(self) -> list[QuotaView]:
        """Return the visible quotas with their usage, or none if that fails."""
        views: list[QuotaView] = []
        if not self._is_allowed:
            return views
        async with self._lock:
            with contextlib.suppress(QuorateError):
                client = await self._connect()
                while True:
                    page = await client.ask(ListQuotas(after=views[-1].role if views else ""))
                    if not isinstance(page, Quotas):
                        break
                    views += page.quotas
                    if not page.is_more:
                        break
        return views

    async def _list_tasks(self, framework_id: str) -> list[TaskView]:
        views: list[TaskView] = []
        async with self._lock:
            client = await self._connect()
            while True:
                after = str(views[-1].status.launch) if views else ""
                page = await client.ask(ListTasks(framework_id=framework_id, after=after))
                if not isinstance(page, Tasks):
                    return views
                views += page.tasks
                if not page.is_more:
                    return views

    async def _connect(self) -> OperatorClient:
        if self._client is None:
            addresses = self.framework.addresses
            self._client = await OperatorClient.connect(
                addresses, self._identity, DEADLINE_S, self._rng
            )
        return self._client

    async def _list(self) -> list[AgentView]:
        client = await self._connect()
        views: list[AgentView] = []
        while True:
            page = await client.ask(ListAgents(after=views[-1].agent_id if views else ""))
            if not isinstance(page, Agents):
                raise QuorateError(f"the masters refused to list the agents: {page}")
            views += page.agents
            if not page.is_more:
                return views


def _accepts_tasks(view: AgentView) -> bool:
    return view.duty in ("", "active") and view.state != "unreachable"


def _host_of(view: AgentView) -> Host:
    free = view.total - (view.total & view.allocated)
    return Host(view.agent_id, view.hostname, view.attributes, view.total, free)
