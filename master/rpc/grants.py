"""Signs grants with the keys that agents send at registration. The keys never enter the log."""

import asyncio
from dataclasses import dataclass, field
from typing import cast
from weakref import WeakKeyDictionary

from master.core.records import Task
from master.rpc.sessions import Connection, Sessions
from protocol.codecs.agent import encode_agent_message
from protocol.errors import TooLarge
from protocol.messages.agent import AgentUsage, RegisterAgent, RevokeGrants
from protocol.messages.operator import Failed, TaskGrant
from protocol.model.ids import AgentId
from protocol.security.grants import (
    KEY_BYTES,
    TTL_NS,
    Action,
    Claims,
    derive_secret,
    encode_ticket,
)


@dataclass(frozen=True, slots=True)
class Permit:
    """An `IssueGrant` request that the rules allow.

    It names either a task or, for the action `view`, the role subtrees that the principal may see.
    """

    principal: str
    action: str
    agent_id: str
    agent_address: str
    task: Task | None = None
    roles: tuple[str, ...] = ()


@dataclass(slots=True)
class _AgentKey:
    key: bytes = field(repr=False)
    offset_ns: int  # The agent's clock minus the event loop's.


class GrantSigner:
    """Holds one key for each agent connection, and uses it only while the agent is admitted."""

    def __init__(self, sessions: Sessions) -> None:
        self._sessions = sessions
        self._keys: WeakKeyDictionary[Connection, _AgentKey] = WeakKeyDictionary()

    def observe(self, peer: Connection, message: RegisterAgent | AgentUsage) -> None:
        """Record an agent's key and clock. Each usage report corrects the clocks' drift."""
        if isinstance(message, RegisterAgent):
            if len(message.grant_key) == KEY_BYTES:
                self._keys[peer] = _AgentKey(message.grant_key, message.clock_ns - _now_ns())
        elif message.clock_ns and peer in self._keys:
            self._keys[peer].offset_ns = message.clock_ns - _now_ns()

    def sign(self, call: int, permit: Permit, *, is_encrypted: bool) -> TaskGrant | Failed:
        """Return the response to `IssueGrant`. `is_encrypted` describes the caller's connection.

        The grant is empty if its secret would cross the network in clear, if authentication is
        disabled, or if the agent is disconnected or has sent no key.
        """
        peer = self._sessions.agents.connection_of(AgentId(permit.agent_id))
        known = None if peer is None else self._keys.get(peer)
        if known is None or not is_encrypted or not permit.principal:
            return TaskGrant(call, agent_address=permit.agent_address)
        task = permit.task
        claims = Claims(
            principal=permit.principal,
            agent_id=permit.agent_id,
            action=cast(Action, permit.action),
            expires_ns=_now_ns() + known.offset_ns + TTL_NS,
            framework_id=task.framework_id if task else "",
            task_id=task.task_id if task else "",
            launch=task.launch if task else 0,
            roles=() if task else permit.roles,
        )
        try:
            ticket = encode_ticket(claims)
        except TooLarge:
            text = f"{len(permit.roles)} roles do not fit into one grant; name a single task"
            return Failed(call, "TOO_MANY", text)
        secret = derive_secret(known.key, ticket)
        return TaskGrant(call, ticket, secret, permit.agent_address, TTL_NS)

    def revoke(self, principal: str, epoch: int) -> None:
        """Make the admitted agents refuse a removed principal's grants and close its sessions."""
        payload = encode_agent_message(RevokeGrants(principal))
        for peer in list(self._keys):
            if self._sessions.agents.id_of(peer) is not None:
                peer.send(payload, epoch)


def _now_ns() -> int:
    return int(asyncio.get_running_loop().time() * 1e9)
