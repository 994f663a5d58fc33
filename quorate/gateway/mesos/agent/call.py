"""One authenticated request to an agent's gateway, and the native requests that it makes."""

from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from starlette.requests import Request

from protocol.credentials import Credentials
from protocol.messages.link import LinkRole
from protocol.messages.operator import IssueGrant, ListTasks, OperatorMessage, TaskView
from protocol.security.handshake import LinkIdentity
from protocol.transport.agent_client import connect_with_grant, request_for
from protocol.transport.operator_client import OperatorClient
from quorate.cli.client import list_all, send_over
from quorate.gateway.mesos.agent.gateway import AgentGateway

DEADLINE_S = 6.0  # Longer than a leader election.
GRANT_DETAIL = "Mesos agent API"

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Login:
    principal: str
    credentials: Credentials
    digest: bytes  # It identifies the principal together with its secret.


class AgentCall:
    """The argument of every route. Its requests are the caller's own, so the access rules apply.

    The methods raise Unavailable, Denied or CommandError.
    """

    def __init__(self, gateway: AgentGateway, request: Request, login: Login) -> None:
        self.gateway, self.request, self.principal = gateway, request, login.principal
        self._login = login

    async def connect_to_masters(self) -> OperatorClient:
        """Return a new client, which the caller must close."""
        config = self.gateway.config
        return await OperatorClient.connect(
            config.masters, self._identify(config.cluster), DEADLINE_S
        )

    async def connect_to_agent(self, grant: IssueGrant) -> OperatorClient:
        """Return a new client with this grant, which the caller must close."""
        identity = self._identify(cluster="")  # Agents report no cluster name.
        address = self.gateway.agent_address
        return await connect_with_grant(await self.leader(), identity, grant, address, DEADLINE_S)

    async def leader(self) -> OperatorClient:
        return await self.gateway.clients.get(self._login.digest, self.connect_to_masters)

    async def list_tasks(
        self, *, is_all: bool = False, framework_id: str = "", task_id: str = ""
    ) -> list[TaskView]:
        """Return the visible tasks of this agent. `is_all` or a task id includes ended ones."""
        request = ListTasks(
            all=is_all, framework_id=framework_id, task=task_id, agent_id=self.gateway.agent_id
        )
        return await list_all(await self.leader(), request)

    async def ask_agent(self, request: OperatorMessage, answer: type[T]) -> T:
        """Send a request that needs the permission `view`."""
        grant = IssueGrant(action="view", agent_id=self.gateway.agent_id)
        return await send_over(await self._pooled_agent(grant), request, answer)

    async def ask_sandbox(self, task: TaskView, request: OperatorMessage, answer: type[T]) -> T:
        """Send a request that needs the permission `logs` on a task."""
        grant = request_for(task, "logs", GRANT_DETAIL)
        return await send_over(await self._pooled_agent(grant, task.status.launch), request, answer)

    def _identify(self, cluster: str) -> LinkIdentity:
        name, credentials = f"gateway@{self.gateway.agent_id}", self._login.credentials
        return LinkIdentity(LinkRole.OPERATOR, name, self.principal, credentials, cluster)

    async def _pooled_agent(self, grant: IssueGrant, launch: int = 0) -> OperatorClient:
        key = (await self.leader(), grant.action, launch)
        return await self.gateway.clients.get(key, partial(self.connect_to_agent, grant))
