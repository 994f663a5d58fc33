"""Wait for changes of persistent volumes, which Mesos clients expect to take effect at once.

Natively, a volume can be changed again, and its space returns to its reservation, only after the
agent has confirmed the previous change.
"""

import asyncio
import contextlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from protocol.messages.operator import Done, UnreserveByOperator
from protocol.model.ids import AgentId
from protocol.resources import Resources
from quorate.cli.client import send_over
from quorate.gateway.connections import Connections
from quorate.gateway.mirror import Mirror
from schedulers.sdk.http.errors import HttpError

POLL_S = 0.2
REMOVAL_S_MAX = 600.0


@dataclass(frozen=True, slots=True)
class Release:
    """Disk space to unreserve after the agent has removed the volumes that occupy it."""

    reservation: str
    resources: Resources
    volumes: tuple[str, ...]


async def wait_until_settled(
    mirror: Mirror, agent_id: str, volumes: Collection[str], timeout_s: float
) -> None:
    """Return when the agent has confirmed the changes of these volumes, or after the timeout."""

    def is_settled() -> bool:
        agent = mirror.state.agents.get(AgentId(agent_id))
        known = agent.volumes if agent else {}
        return all(known[name].is_settled for name in volumes if name in known)

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            await mirror.catch_up()
            while not is_settled():
                await asyncio.sleep(POLL_S)
                await mirror.catch_up()


async def release_space(
    mirror: Mirror,
    connections: Connections,
    principal: str,
    agent_id: str,
    releases: Sequence[Release],
) -> None:
    """Unreserve the space as `principal`. Raises: HttpError, CommandError, Unavailable, Denied."""
    for release in releases:
        await wait_until_settled(mirror, agent_id, release.volumes, REMOVAL_S_MAX)
        agent = mirror.state.agents.get(AgentId(agent_id))
        if left := [name for name in release.volumes if agent and name in agent.volumes]:
            raise HttpError(409, f"agent {agent_id} has not removed volume {left[0]}")
        request = UnreserveByOperator(0, agent_id, release.reservation, release.resources)
        await send_over(await connections.leader(principal), request, Done)
