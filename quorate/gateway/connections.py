"""The gateway's connections to masters and agents, each on behalf of one principal."""

from dataclasses import replace
from functools import partial

from master.config import MasterConfig
from protocol.credentials import Credentials, load_credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import TaskView
from protocol.security.handshake import LinkIdentity
from protocol.transport.agent_client import connect_with_grant, request_for
from protocol.transport.operator_client import OperatorClient
from quorate.gateway.client_pool import IDLE_S, ClientPool

DEADLINE_S = 6.0  # Longer than a leader election.


class Connections:
    """A pool of operator clients. The empty principal stands for the gateway itself.

    The gateway authenticates with its master's credentials and names the principal that it acts
    as, so the masters apply that principal's rules and record it in the audit trail.
    The methods that connect raise Unavailable or Denied.
    """

    def __init__(self, config: MasterConfig) -> None:
        """Raises: CredentialsError."""
        self._address = config.name
        self.credentials = config.secure(
            Credentials.insecure() if config.insecure else load_credentials(config.credentials)
        )
        principal = config.principal or self.credentials.principal_for(LinkRole.REPLICA)
        name = f"gateway@{config.name}"
        self._identity = LinkIdentity(
            LinkRole.OPERATOR, name, principal, self.credentials, config.cluster
        )
        self._pool = ClientPool()

    async def local(self, principal: str = "") -> OperatorClient:
        """Return a client for the gateway's own master."""
        return await self.master(self._address, principal)

    async def master(self, address: str, principal: str) -> OperatorClient:
        """Return a client for one master, whether it leads or not."""
        connect = partial(OperatorClient.connect_agent, address, self._as(principal), DEADLINE_S)
        return await self._pool.get((principal, address), connect)

    async def leader(self, principal: str = "") -> OperatorClient:
        """Return a client that follows the leader."""
        connect = partial(OperatorClient.connect, (self._address,), self._as(principal), DEADLINE_S)
        return await self._pool.get(principal, connect)

    async def agent(self, principal: str, task: TaskView, action: str) -> OperatorClient:
        """Return a client for a task's agent, with the principal's grant for `action`."""
        leader, request = await self.leader(principal), request_for(task, action, "web console")
        identity = replace(self._as(principal), cluster="")  # Agents report no cluster name.
        connect = partial(
            connect_with_grant, leader, identity, request, task.agent_address, DEADLINE_S
        )
        return await self._pool.get((leader, task.status.launch, action), connect)

    async def verify(self, principal: str, secret: str) -> None:
        """Check a secret through a handshake with the gateway's own master."""
        credentials = self.credentials.with_secret(principal, secret)
        identity = replace(self._identity, principal=principal, credentials=credentials)
        client = await OperatorClient.connect_agent(self._address, identity, DEADLINE_S)
        await client.close()

    async def close_idle(self, idle_s: float = IDLE_S) -> None:
        await self._pool.close_idle(idle_s)

    def identity_for(self, principal: str, role: LinkRole) -> LinkIdentity:
        """Return the identity for a connection that the caller manages itself."""
        return replace(self._as(principal), role=role)

    def _as(self, principal: str) -> LinkIdentity:
        return replace(self._identity, act_as=principal or self._identity.principal)
