"""A framework that holds offers without answering them, so that the demo can list them."""

import asyncio
import random
import secrets

from protocol.codecs.framework import decode_framework_message, encode_framework_message
from protocol.messages.framework import CallDone, Offers, Subscribe, Teardown
from protocol.messages.link import LinkRole
from protocol.transport.connection import Peer
from protocol.transport.master_connections import MasterConnections
from quorate.cli.client import identify
from quorate.cli.target import Target

WAIT_S_MAX = 10.0


class OfferHolder:
    """Subscribes, holds its offers, and then tears itself down."""

    def __init__(self, target: Target, role: str) -> None:
        identity = identify(target, LinkRole.FRAMEWORK)
        self._role = role
        self._token = secrets.token_hex(16)
        self._connections = MasterConnections(target.masters, identity, self, random.Random())
        self._peer: Peer | None = None
        self._offered = asyncio.Event()
        self._removed = asyncio.Event()

    async def await_offer(self) -> None:
        """Subscribe and wait for the first offer.

        Raises: TimeoutError.
        """
        self._connections.start()
        async with asyncio.timeout(WAIT_S_MAX):
            await self._offered.wait()

    async def leave(self) -> None:
        """Remove the framework, which releases its offers."""
        if self._peer is not None:
            self._peer.send(encode_framework_message(Teardown(call=2)))
            async with asyncio.timeout(WAIT_S_MAX):
                await self._removed.wait()
        await self._connections.stop()

    def leader_found(self, peer: Peer, epoch: int) -> None:
        self._peer = peer
        call = Subscribe(call=1, token=self._token, name="offer-holder", roles=(self._role,))
        peer.send(encode_framework_message(call))

    def leader_lost(self) -> None:
        self._peer = None

    def received(self, payload: bytes, epoch: int) -> None:
        match decode_framework_message(payload):
            case Offers():
                self._offered.set()
            case CallDone(call=2):
                self._removed.set()

    def refused(self, address: str, code: str, text: str) -> None:
        """Ignore the refusal. The wait for an offer then times out."""
