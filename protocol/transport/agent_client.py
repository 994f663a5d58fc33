"""A client for an agent's operator API that authenticates with grants from the leader."""

import asyncio
from dataclasses import replace

from protocol.errors import Denied, Unavailable
from protocol.messages.operator import (
    Failed,
    IssueGrant,
    ListFiles,
    OperatorMessage,
    ReadFile,
    TaskGrant,
    TaskView,
)
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.operator_client import DEADLINE_S, OperatorClient

GRANT_NEEDED = "GRANT_NEEDED"
GRANT_PRINCIPAL = "grant"  # The name in the Hello. The ticket names the real principal.
# The refusals that a grant from the agent's next registration would avoid.
UNKNOWN_CLIENT = frozenset({"WRONG_SECRET", "WRONG_MECHANISM", "NO_TICKET", "BAD_GRANT"})
GRANT_ATTEMPTS = 3  # A reconnection or a new launch can invalidate a grant that was just added.
# An agent registers with a new leader within this time, and has no grants until then.
REGISTRATION_S = 3.0
RETRY_S = 0.5


def request_for(view: TaskView, action: str, detail: str = "") -> IssueGrant:
    """Return the request for a grant of `action` (logs, exec or view) on a task."""
    status = view.status
    return IssueGrant(
        action=action,
        framework_id=status.framework_id,
        task_id=status.task_id,
        agent_id=status.agent_id,
        detail=detail,
    )


async def connect_with_grant(
    masters: OperatorClient,
    identity: LinkIdentity,
    request: IssueGrant,
    address: str,
    deadline_s: float = DEADLINE_S,
) -> OperatorClient:
    """Return a client for the agent at `address`, with the grant that `request` describes.

    The client renews its grant, and requests one for each further task whose files it reads, so
    `masters` must stay open as long as it does. If the masters or the agent do not support grants,
    the client authenticates with `identity` itself.

    Raises: Denied if the masters refuse the grant or the agent refuses the client; Unavailable.
    """
    client = AgentClient(masters, identity, request, address, deadline_s)
    await client.authenticate()
    return client


class AgentClient(OperatorClient):
    """The client that `connect_with_grant` returns."""

    def __init__(
        self,
        masters: OperatorClient,
        identity: LinkIdentity,
        request: IssueGrant,
        address: str,
        deadline_s: float,
    ) -> None:
        super().__init__(identity, deadline_s, asks_leader=False)
        self._masters = masters
        self._own_identity = identity
        self._request = request  # The latest one, which a reconnection repeats.
        self._address = address
        self._is_authenticated = False
        self._authenticating = asyncio.Lock()

    async def authenticate(self) -> None:
        """Request a grant and open a new connection with it. Raises: Denied, Unavailable."""
        self._is_authenticated = False
        loop = asyncio.get_running_loop()
        give_up_s = loop.time() + REGISTRATION_S
        while not await self._try_connecting(is_last=loop.time() >= give_up_s):  # noqa: ASYNC110
            await asyncio.sleep(RETRY_S)
        self._is_authenticated = True

    async def ask(
        self, message: OperatorMessage, deadline_s: float | None = None
    ) -> OperatorMessage:
        """Send a request as `OperatorClient.ask` does, and add a grant if the agent needs one."""
        answer = await super().ask(message, deadline_s)
        for _ in range(GRANT_ATTEMPTS):
            if not isinstance(answer, Failed) or answer.reason != GRANT_NEEDED:
                break
            request = self._request
            if isinstance(message, ReadFile | ListFiles):
                request = self._request = replace(
                    request, framework_id=message.framework_id, task_id=message.task_id
                )
            grant = await self._masters.ask(request, deadline_s)
            if not isinstance(grant, TaskGrant):
                return grant
            if not grant.ticket:
                await asyncio.sleep(RETRY_S)
                raise Unavailable(f"the agent at {self._address} is not connected to the leader")
            await super().ask(grant, deadline_s)
            answer = await super().ask(message, deadline_s)
        return answer

    async def _try_connecting(self, *, is_last: bool) -> bool:
        """Connect with a grant, or else with the caller's secret. Return False to try again."""
        try:
            grant = await self._request_grant()
        except Unavailable as error:
            try:  # An agent with a credentials file serves its principals without a leader.
                await self._connect_as(self._own_identity)
            except Denied:
                raise error from None
            return True
        if grant is None:
            await self._connect_as(self._own_identity)
            return True
        self._address = grant.agent_address or self._address
        try:
            await self._connect_as(self._identify(grant) if grant.ticket else self._own_identity)
        except Denied as error:
            if error.code not in UNKNOWN_CLIENT:
                raise
            if is_last:
                raise Denied(
                    "NO_GRANT",
                    f"the agent at {self._address} accepts neither a grant nor your secret; check "
                    "that `quorate agent list` shows it as connected and up to date",
                ) from None
            return False
        return True

    async def _request_grant(self) -> TaskGrant | None:
        """Return the leader's grant, or None if it cannot issue any."""
        identity = self._own_identity
        # A master without TLS may predate grants, and would close the connection.
        has_grants = not identity.credentials.is_insecure and await self._masters.is_encrypted()
        if not has_grants and not identity.act_as:
            return None
        answer = await self._masters.ask(self._request)
        if isinstance(answer, Failed):
            raise Denied(answer.reason, answer.text)
        if not isinstance(answer, TaskGrant):
            raise Denied("UNSUPPORTED", f"the leader answered with {type(answer).__name__}")
        return answer

    def _identify(self, grant: TaskGrant) -> LinkIdentity:
        own = self._own_identity
        credentials = own.credentials.with_secret(GRANT_PRINCIPAL, grant.secret)
        credentials = credentials.with_tls(replace(credentials.tls, require_tls=True))
        return replace(
            own, principal=GRANT_PRINCIPAL, credentials=credentials, ticket=grant.ticket, act_as=""
        )

    async def _connect_as(self, identity: LinkIdentity) -> None:
        await self.close()
        self._connections.clear()
        self._identity = identity
        await self._open_connections((self._address,))

    async def _find_peer(self) -> Peer:
        """Return the connection. An agent that restarted has a new key and needs a new grant."""
        async with self._authenticating:
            while not self._open:
                is_refused = any(each.refusal for each in self._connections.values())
                if is_refused or not self._is_authenticated:
                    await self.authenticate()
                else:
                    await self._await_change()
        return await super()._find_peer()
