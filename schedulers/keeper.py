"""Client for a framework's own state, which is stored in the masters' replicated log."""

import random

from protocol.codecs.fast_path import KEEP, KEPT
from protocol.codecs.framework import decode_framework_message
from protocol.messages.framework import Kept
from protocol.transport.reconnecting_client import ConnectionTimeouts
from rlog.client import keeper
from rlog.client.keeper import HeldLease
from rlog.client.requests import DEADLINE_S, Endpoint, Refusal, RequestClient
from schedulers.identity import Framework

__all__ = ["Held", "HeldLease", "Keeper", "Refusal", "StateClient"]


class StateClient(keeper.StateClient):
    """Client for one space in the masters' log, authenticated as the framework's principal.

    Open it with `async with`; leaving the block closes its connections. It is independent of any
    `Driver` and does not subscribe the framework, so standby replicas can use it too.
    `rlog.client.StateClient` describes the methods and their errors.
    """

    def __init__(
        self,
        framework: Framework,
        space: str,
        *,
        deadline_s: float = DEADLINE_S,
        rng: random.Random | None = None,
        timeouts: ConnectionTimeouts | None = None,
        pace: ConnectionTimeouts | None = None,  # Alias of `timeouts`.
    ) -> None:
        """Create a client for `space`, using the addresses and credentials of `framework`.

        `deadline_s` is how long a request is retried before it raises `TimedOut`. `timeouts` sets
        the connection timeouts and reconnection backoff, and `rng` supplies the backoff's jitter.
        Raises: ValueError if an address or the credentials are invalid.
        """
        super().__init__(
            RequestClient(
                endpoint_of(framework), deadline_s=deadline_s, rng=rng, timeouts=timeouts or pace
            ),
            space,
        )

    async def __aenter__(self) -> "StateClient":
        await self.requests.__aenter__()
        return self

    async def __aexit__(self, *what: object) -> None:
        await self.requests.__aexit__(*what)


def endpoint_of(framework: Framework) -> Endpoint:
    """Return the endpoint through which a framework reaches the masters' key-value store.

    Raises: ValueError if the credentials have no principal with the role `framework`.
    """
    return Endpoint(framework.addresses, framework.identify(), KEEP.close, _unwrap)


def _unwrap(payload: bytes) -> bytes | None:
    answer = KEPT.open(payload)
    if answer is not None:
        return answer
    message = decode_framework_message(payload)
    return message.answer if isinstance(message, Kept) else None


# Aliases for programs that use the earlier names.
Keeper = StateClient
Held = HeldLease
