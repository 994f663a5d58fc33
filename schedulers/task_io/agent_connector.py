"""Opens the connections over which a scheduler reaches its tasks' output and input."""

import asyncio

from protocol.errors import Unavailable
from protocol.messages.operator import IssueGrant
from protocol.security.handshake import LinkIdentity
from protocol.transport.agent_client import connect_with_grant
from protocol.transport.operator_client import OperatorClient
from schedulers.task_io.log_follower import GIVE_UP_S, REQUEST_TIMEOUT_S, Source


class AgentConnector:
    """Connects to agents with grants, which it requests over one lazily opened client."""

    def __init__(self, masters: tuple[str, ...], identity: LinkIdentity) -> None:
        self._addresses = masters
        self._identity = identity
        self._masters: OperatorClient | None = None
        self._opening = asyncio.Lock()

    async def connect(self, agent_id: str, address: str, source: Source) -> OperatorClient:
        """Return a client that may read the source's file. Raises: Denied, Unavailable."""
        request = IssueGrant(
            action="logs",
            framework_id=source.framework_id,
            task_id=source.task_id,
            agent_id=agent_id,
        )
        return await self.connect_for(request, address)

    async def connect_for(self, request: IssueGrant, address: str) -> OperatorClient:
        """Return a client that has this grant. Raises: Denied, Unavailable."""
        masters = await self._open_masters()
        if masters is None:
            return await OperatorClient.connect_agent(address, self._identity, GIVE_UP_S)
        return await connect_with_grant(masters, self._identity, request, address, GIVE_UP_S)

    async def close(self) -> None:
        """Close the connections to the masters."""
        if self._masters is not None:
            await self._masters.close()

    async def _open_masters(self) -> OperatorClient | None:
        """Return None if grants are unnecessary or no master responds. Raises: Denied."""
        async with self._opening:
            if self._masters is None and not self._identity.credentials.is_insecure:
                try:
                    self._masters = await OperatorClient.connect(
                        self._addresses, self._identity, REQUEST_TIMEOUT_S
                    )
                except Unavailable:
                    return None
            return self._masters
