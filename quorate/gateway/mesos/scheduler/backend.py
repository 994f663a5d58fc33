"""The parts of the gateway that a session uses."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from master.core.acl.rights import Rights
from master.core.state import State
from protocol.security.handshake import LinkIdentity
from quorate.gateway.mesos.volume_changes import Release


@dataclass(frozen=True, slots=True)
class Backend:
    address: str  # Of the gateway's own master.
    identity: LinkIdentity  # It acts as the client's principal.
    state: Callable[[], State]  # The gateway's copy, which lags slightly behind the leader.
    rights: Callable[[], Rights]  # The principal's rights in that copy.
    release_space: Callable[[str, Sequence[Release]], Awaitable[None]]  # Takes an agent id.
