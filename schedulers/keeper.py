"""Replicated state for a scheduler, stored in the masters' log."""

import random

from protocol.codecs.framework import decode_framework_message, encode_framework_message
from protocol.messages.framework import Keep, Kept
from protocol.security.handshake import LinkIdentity
from protocol.transport.reconnecting_client import ConnectionTimeouts
from rlog.client import keeper
from rlog.client.keeper import HeldLease
from rlog.client.requests import DEADLINE_S, Endpoint, Refusal, RequestClient
from schedulers.identity import Framework

__all__ = ["Held", "HeldLease", "Keeper", "Refusal", "StateClient"]


class StateClient(keeper.StateClient):
    """A client for one space (a key-value namespace) in the masters' log.

    Use it with `async with`, which opens and closes its connections. It authenticates as the given
    framework but does not subscribe, so it works without a `Driver` and in standby replicas.

    Mesos: the `State` API.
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
        """Prepare the client without connecting.

        A request is retried for at most `deadline_s` seconds. `rng` supplies the jitter of retries,
        and `timeouts` overrides the connection timeouts.

        Raises: ValueError if a master address or the credentials are not valid.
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

    async def __aexit__(self, *exc_info: object) -> None:
        await self.requests.__aexit__(*exc_info)


def endpoint_of(framework: Framework) -> Endpoint:
    """Return the endpoint through which this framework sends state requests to the masters.

    Raises: ValueError if the credentials hold no secret for a framework.
    """
    return endpoint_for(framework.addresses, framework.identify())


def endpoint_for(masters: tuple[str, ...], identity: LinkIdentity) -> Endpoint:
    """Return the endpoint for state requests of a connection with the role `framework`."""
    return Endpoint(masters, identity, _wrap, _unwrap)


def _wrap(request: bytes) -> bytes:
    return encode_framework_message(Keep(request))


def _unwrap(payload: bytes) -> bytes | None:
    message = decode_framework_message(payload)
    return message.answer if isinstance(message, Kept) else None


# Aliases for programs that use the earlier names.
Keeper = StateClient
Held = HeldLease
