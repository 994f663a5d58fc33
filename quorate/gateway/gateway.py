"""The long-lived parts of a gateway, which all requests share."""

import asyncio

from master.config import MasterConfig
from master.core.acl.rights import Rights, file_principals, rights_of
from protocol.messages.operator import ListMasters, Masters, MasterView
from protocol.security.kerberos import NegotiateAcceptor
from quorate.cli.client import send_over
from quorate.gateway.agent_reports import AgentReports
from quorate.gateway.aggregates import AllocationTrend, TaskCounts
from quorate.gateway.analyses import Analyses
from quorate.gateway.authentication import Authenticator
from quorate.gateway.connections import Connections
from quorate.gateway.mesos.scheduler.sessions import Sessions
from quorate.gateway.mesos.state_clients import StateClients
from quorate.gateway.mirror import Mirror
from quorate.gateway.past_states import PastStates

UPKEEP_S = 5.0


class Gateway:
    """Holds the connections, the copies of the state and the sessions. None of it is durable."""

    def __init__(self, config: MasterConfig, kerberos: NegotiateAcceptor | None = None) -> None:
        """Raises: CredentialsError."""
        self.config = config
        self.connections = Connections(config)
        self.mirror = Mirror(self.connections)
        self.past = PastStates(self.connections)
        self.authenticator = Authenticator(self.connections, self.mirror, kerberos)
        self.agent_reports = AgentReports(self.connections)
        self.task_counts = TaskCounts()
        self.analyses = Analyses()
        self.scheduler_sessions = Sessions()
        self.state_clients = StateClients(config.name, self.connections)
        self.trend = AllocationTrend()
        self.file_principals = file_principals(self.connections.credentials)

    def rights_of(self, principal: str) -> Rights:
        """Return the principal's present rights, which also apply to views of the past."""
        return rights_of(self.mirror.state.access, principal, self.file_principals)

    async def list_masters(self) -> tuple[MasterView, ...]:
        """Return the status of the gateway's own master, followed by its view of the others."""
        return (await send_over(await self.connections.local(), ListMasters(), Masters)).masters

    async def has_leader(self) -> bool:
        return any(view.role == "leader" for view in await self.list_masters())

    async def run(self) -> None:
        """Follow the log and release idle resources, until cancelled."""
        try:
            await asyncio.gather(self.mirror.run(), self._keep_up())
        finally:
            self.scheduler_sessions.end_all()

    async def _keep_up(self) -> None:
        await self.mirror.loaded.wait()
        while True:
            self.trend.add(None if self.mirror.error else self.mirror.state)
            self.past.drop_idle()
            self.authenticator.drop_expired()
            await self.connections.close_idle()
            await asyncio.sleep(UPKEEP_S)
