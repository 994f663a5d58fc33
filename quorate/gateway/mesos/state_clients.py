"""The gateway's connections for state requests, one for each principal."""

import asyncio
from contextlib import suppress

from protocol.messages.link import LinkRole
from quorate.gateway.connections import Connections
from rlog.client import StateClient
from rlog.client.requests import RequestClient
from schedulers.keeper import endpoint_for

IDLE_S = 60.0  # Longer than the deadline of a request.


class StateClients:
    """Opens a principal's connection on first use, and closes it when it is idle."""

    def __init__(self, master: str, connections: Connections) -> None:
        self._master, self._connections = master, connections
        self._open: dict[str, tuple[RequestClient, asyncio.Event]] = {}
        self._closers: set[asyncio.Task[None]] = set()

    async def space(self, principal: str, name: str) -> StateClient:
        if principal not in self._open:
            identity = self._connections.identity_for(principal, LinkRole.FRAMEWORK)
            client = RequestClient(endpoint_for((self._master,), identity))
            self._open[principal] = client, asyncio.Event()
            await client.__aenter__()
            closer = asyncio.create_task(self._close_when_idle(principal))
            self._closers.add(closer)
            closer.add_done_callback(self._closers.discard)
        client, used = self._open[principal]
        used.set()
        return StateClient(client, name)

    async def _close_when_idle(self, principal: str) -> None:
        client, used = self._open[principal]
        with suppress(asyncio.CancelledError):
            while used.is_set():
                used.clear()
                await asyncio.sleep(IDLE_S)
        del self._open[principal]
        await client.__aexit__(None, None, None)
