"""Keep one framework subscribed to the leading master, and send its native calls.

Unlike `schedulers.driver.Driver`, the link acknowledges nothing by itself. It sends every
unanswered call again to a new leader, which recognizes an accept that was already applied.
"""

import asyncio
import itertools
import random
from collections.abc import Callable
from dataclasses import replace
from typing import Protocol

from protocol.codecs.framework import decode_framework_message, encode_framework_message
from protocol.messages.framework import (
    CallDone,
    FrameworkFailed,
    FrameworkMessage,
    Subscribe,
    Subscribed,
)
from protocol.security.handshake import LinkIdentity
from protocol.transport.connection import Peer
from protocol.transport.master_connections import MasterConnections
from schedulers.calls import Call
from schedulers.driver import RETRY_S, SUBSCRIBE_TIMEOUT_S, TRANSIENT_REASONS

CLOSED = "CLOSED"  # The refusal of a call that was unanswered when the link stopped.


class LinkListener(Protocol):
    def subscribed(self, message: Subscribed) -> None: ...

    def received(self, message: FrameworkMessage) -> None: ...

    def disconnected(self) -> None: ...

    def failed(self, reason: str, text: str) -> None: ...


class Link:
    def __init__(
        self, address: str, identity: LinkIdentity, subscription: Subscribe, listener: LinkListener
    ) -> None:
        """`address` is that of one master, which announces the others."""
        self.subscription = subscription
        self.is_subscribed = False
        self._address, self._listener = address, listener
        self._connections = MasterConnections((address,), identity, self, random.Random())
        self._peer: Peer | None = None
        self._numbers = itertools.count(1)
        self._subscribe_call = 0
        self._pending: dict[int, tuple[bytes, asyncio.Future[CallDone]]] = {}
        self._timer: asyncio.TimerHandle | None = None
        self._is_stopped = False

    @property
    def pending_calls(self) -> int:
        return len(self._pending)

    def start(self) -> None:
        self._connections.start()

    async def stop(self) -> None:
        self._is_stopped, self.is_subscribed = True, False
        self._cancel_timer()
        for number in tuple(self._pending):
            self._settle(CallDone(number, CLOSED, "the framework's subscription has ended"))
        await self._connections.stop()

    def call(self, message: Call | Subscribe) -> "asyncio.Future[CallDone]":
        """Send a call now or after the next subscription, and return its future response."""
        number = next(self._numbers)
        answer: asyncio.Future[CallDone] = asyncio.get_running_loop().create_future()
        self._pending[number] = (encode_framework_message(replace(message, call=number)), answer)
        if self._is_stopped:
            self._settle(CallDone(number, CLOSED, "the framework's subscription has ended"))
        self._send_call(number)
        return answer

    def notify(self, message: FrameworkMessage) -> None:
        """Send a message that has no response, or drop it while there is no leader."""
        if self.is_subscribed and self._peer is not None:
            self._peer.send(encode_framework_message(message))

    def resubscribe_soon(self) -> None:
        self._set_timer(RETRY_S, self._subscribe)

    def leader_found(self, peer: Peer, epoch: int) -> None:
        self._peer = peer
        self._subscribe()

    def leader_lost(self) -> None:
        self._peer = None
        self._end_subscription()

    def refused(self, address: str, code: str, text: str) -> None:
        if address == self._address and not self._is_stopped:
            self._listener.failed(code, text)

    def received(self, payload: bytes, epoch: int) -> None:
        if self._is_stopped:
            return
        match message := decode_framework_message(payload):
            case Subscribed() if message.call == self._subscribe_call:
                self._subscribed(message)
            case Subscribed():
                self._settle(CallDone(message.call))
            case CallDone():
                self._answered(message)
            case FrameworkFailed():
                self._listener.failed(message.reason, message.text)
            case _ if self.is_subscribed:
                self._listener.received(message)

    def _subscribe(self) -> None:
        self._end_subscription()
        if self._peer is None or self._is_stopped:
            return
        self._subscribe_call = next(self._numbers)
        subscription = replace(self.subscription, call=self._subscribe_call)
        self._peer.send(encode_framework_message(subscription))
        self._set_timer(SUBSCRIBE_TIMEOUT_S, self._subscribe)

    def _subscribed(self, message: Subscribed) -> None:
        self._cancel_timer()
        self.subscription = replace(self.subscription, framework_id=message.framework_id)
        self.is_subscribed = True
        for number in tuple(self._pending):
            self._send_call(number)
        self._listener.subscribed(message)

    def _end_subscription(self) -> None:
        self._cancel_timer()
        if self.is_subscribed:
            self.is_subscribed = False
            self._listener.disconnected()

    def _answered(self, answer: CallDone) -> None:
        if answer.refused == "OVERLOADED" and answer.call in self._pending:
            asyncio.get_running_loop().call_later(RETRY_S, self._send_call, answer.call)
        elif answer.refused in TRANSIENT_REASONS:
            self.resubscribe_soon()
        elif answer.call == self._subscribe_call:
            self._listener.failed(answer.refused, answer.text)
        else:
            self._settle(answer)

    def _send_call(self, number: int) -> None:
        if not self.is_subscribed or self._peer is None or number not in self._pending:
            return
        payload, bytes_max = self._pending[number][0], self._peer.payload_bytes_max
        if len(payload) <= bytes_max:
            self._peer.send(payload)
        else:
            text = f"the call has {len(payload)} bytes; the limit is {bytes_max}"
            self._settle(CallDone(number, "TOO_LARGE", text))

    def _settle(self, answer: CallDone) -> None:
        if (pending := self._pending.pop(answer.call, None)) and not pending[1].done():
            pending[1].set_result(answer)

    def _set_timer(self, delay_s: float, action: Callable[[], None]) -> None:
        self._cancel_timer()
        self._timer = asyncio.get_running_loop().call_later(delay_s, action)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
