"""One subscription of a Mesos scheduler, which outlasts changes of the leader."""

import asyncio
import contextlib
import re
import secrets
import time
import uuid
from dataclasses import replace

from master.core.settings import SECOND_NS
from master.core.state import State
from master.core.validation import OPERATIONS_MAX
from protocol.messages import framework as native
from protocol.model.ids import AgentId, FrameworkId
from quorate.gateway.mesos.scheduler.accepts import Accepts
from quorate.gateway.mesos.scheduler.backend import Backend
from quorate.gateway.mesos.scheduler.client import Client
from quorate.gateway.mesos.scheduler.link import Link
from quorate.gateway.mesos.scheduler.offers import (
    NO_FILTER_NS,
    write_inverse_offer,
    write_offer,
    write_operation_status,
)
from quorate.gateway.mesos.scheduler.task_table import TaskTable
from quorate.gateway.mesos.scheduler.updates import Updates
from quorate.gateway.mesos.translation import ids
from quorate.gateway.mesos.translation.agents import split_address
from quorate.gateway.mesos.translation.frameworks import read_framework
from quorate.gateway.mesos.translation.values import Message, write_bytes, write_id
from quorate.gateway.mesos.wire.streams import HEARTBEAT, HEARTBEAT_S, RecordStream

# The least failover timeout while a client is connected, so that a gateway's crash kills no task.
GATEWAY_GRACE_NS = 60 * SECOND_NS
LEADERLESS_S_MAX = 30.0  # The stream then ends, so that the client can try another gateway.
CLOSING_S_MAX = 5.0
NATIVE_ID = re.compile(r"fw-[0-9]+")
FAILED_OVER, REMOVED = "Framework failed over", "Framework has been removed"
# Clients compare the messages of ERROR events with these texts.
ERRORS = {
    **dict.fromkeys(("REPLACED", "FENCED"), FAILED_OVER),
    **dict.fromkeys(("UNKNOWN_FRAMEWORK", "FRAMEWORK_REMOVED", "TORN_DOWN"), REMOVED),
}


def token_for(framework_id: str) -> str:
    """Return the token under which a framework with an id from another cluster is registered."""
    return "mesos-id:" + ids.encode_id(framework_id)


def find_native_id(state: State, framework_id: str) -> FrameworkId:
    return state.tokens.get(token_for(framework_id), FrameworkId(framework_id))


class Session:
    """`started` is set when the stream has its first event, or when the session has ended."""

    def __init__(
        self, arguments: Message, stream: RecordStream, backend: Backend, master_info: Message
    ) -> None:
        """`arguments` are those of the SUBSCRIBE call. Raises: ValueError."""
        self.stream, self.stream_id = stream, str(uuid.uuid4())
        self.started = asyncio.Event()
        self.offers: dict[str, native.Offer] = {}
        self.inverse_offers: set[str] = set()
        self._state, self._master_info = backend.state, master_info
        self.client = Client(arguments, stream.send)
        self.table = TaskTable(backend.state)
        self.link = Link(
            backend.address, backend.identity, self._first_subscription(arguments), self
        )
        self.updates = Updates(self.client, self.table, self.link.notify, self._agent_ip)
        self.accepts = Accepts(self.client, self.link, self.table, self.updates, backend)
        self._hosts: dict[str, str] = {}  # By agent id.
        self._deadline: asyncio.TimerHandle | None = None
        self._is_ended_here = False

    @property
    def _has_client_left(self) -> bool:
        return self.started.is_set() and not self._is_ended_here

    def subscription_for(self, arguments: Message) -> native.Subscribe:
        """Return the native subscription for an UPDATE_FRAMEWORK call. Raises: ValueError."""
        now = self.link.subscription
        return replace(
            _read_subscription(arguments),
            framework_id=now.framework_id,
            token=now.token,
            epoch=now.epoch,
        )

    def decline(self, offer_ids: list[str], refuse_ns: int) -> None:
        for start in range(0, len(offer_ids), OPERATIONS_MAX):
            batch = tuple(offer_ids[start : start + OPERATIONS_MAX])
            self.link.call(native.Decline(0, batch, refuse_ns))

    def apply_suppression(self) -> None:
        """Make the masters suppress exactly the roles in which the client wants no offers."""
        roles = self.link.subscription.roles
        if wanted := tuple(filter(self.client.wants_offers, roles)):
            self.link.call(native.Revive(0, wanted))
        if unwanted := tuple(role for role in roles if role not in wanted):
            self.link.call(native.Suppress(0, unwanted))

    def end(self, error: str = "") -> None:
        if error:
            self.client.send("ERROR", {"message": error})
        self._is_ended_here = True
        self.stream.close()
        self.started.set()

    async def close(self) -> None:
        """Disconnect from the masters. If the client has left, its own failover timeout applies."""
        self.stream.close()
        self._cancel_deadline()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSING_S_MAX):
                if self.accepts.running:
                    await asyncio.wait(self.accepts.running)
                self.updates.flush()
                timeout_ns = read_framework(self.client.info).failover_timeout_ns
                if self._has_client_left and timeout_ns < GATEWAY_GRACE_NS:
                    last = replace(self.link.subscription, failover_timeout_ns=timeout_ns)
                    await self.link.call(last)
                elif self.link.is_subscribed:  # Its response shows that earlier messages arrived.
                    await self.link.call(native.Decline())
        await self.link.stop()

    def subscribed(self, message: native.Subscribed) -> None:
        self._cancel_deadline()
        is_first = not self.table.framework_id
        self.table.framework_id = message.framework_id
        for status in message.tasks:
            self.table.observe(status)
        if not is_first:
            return
        self.client.framework_id = self.client.framework_id or message.framework_id
        body = {
            "framework_id": write_id(self.client.framework_id),
            "heartbeat_interval_seconds": HEARTBEAT_S,
            "master_info": self._master_info,
        }
        self.client.send("SUBSCRIBED", body)
        self.stream.send(HEARTBEAT)
        self.apply_suppression()
        self.started.set()

    def disconnected(self) -> None:
        self._rescind(tuple(self.offers))
        self._rescind_inverse(tuple(self.inverse_offers))
        self._cancel_deadline()
        self._deadline = asyncio.get_running_loop().call_later(LEADERLESS_S_MAX, self.end)

    def failed(self, reason: str, text: str) -> None:
        if reason == "FENCED" and not self.started.is_set():  # Another gateway's clock is ahead.
            epoch = self._next_epoch()
            self.link.subscription = replace(self.link.subscription, epoch=epoch)
            self.link.resubscribe_soon()
        else:
            self.link.is_subscribed = False
            self.end(ERRORS.get(reason, text or reason))

    def received(self, message: native.FrameworkMessage) -> None:
        match message:
            case native.Updates(statuses):
                for status in statuses:
                    self.updates.receive(status)
            case native.Offers(offers):
                self._offer(offers)
            case native.Rescinded(offer_ids):
                self._rescind(offer_ids)
            case native.InverseOffers(inverse):
                self.inverse_offers.update(each.offer_id for each in inverse)
                listed = [write_inverse_offer(each, self.client) for each in inverse]
                self.client.send("INVERSE_OFFERS", {"inverse_offers": listed})
            case native.InverseRescinded(offer_ids):
                self._rescind_inverse(offer_ids)
            case native.OperationUpdates(operations):
                for each in operations:
                    body = {"status": write_operation_status(each)}
                    self.client.send("UPDATE_OPERATION_STATUS", body)
            case native.Note(task_id, content) if executor := self.table.get(task_id):
                sender = {"agent_id": executor.agent_id, "executor_id": executor.mesos_id}
                body = {name: write_id(value) for name, value in sender.items()}
                self.client.send("MESSAGE", body | {"data": write_bytes(content)})

    def _offer(self, offers: tuple[native.Offer, ...]) -> None:
        listed, unwanted, state = [], [], self._state()
        for offer in offers:
            if not self.client.wants_offers(offer.role):  # It was made before the suppression.
                unwanted.append(offer.offer_id)
                continue
            self.offers[offer.offer_id] = offer
            self._hosts[offer.agent_id] = split_address(offer.address)[0]
            executor_ids = self.table.executor_ids(offer.agent_id)
            listed.append(write_offer(offer, self.client, executor_ids, state))
        self.decline(unwanted, NO_FILTER_NS)
        if listed:
            self.client.send("OFFERS", {"offers": listed})

    def _rescind(self, offer_ids: tuple[str, ...]) -> None:
        for each in offer_ids:
            if self.offers.pop(each, None):
                self.client.send("RESCIND", {"offer_id": write_id(each)})

    def _rescind_inverse(self, offer_ids: tuple[str, ...]) -> None:
        self.inverse_offers.difference_update(offer_ids)
        for each in offer_ids:
            self.client.send("RESCIND_INVERSE_OFFER", {"inverse_offer_id": write_id(each)})

    def _agent_ip(self, agent_id: str) -> str:
        if host := self._hosts.get(agent_id):
            return host
        agent = self._state().agents.get(AgentId(agent_id))
        return split_address(agent.address)[0] if agent else ""

    def _first_subscription(self, arguments: Message) -> native.Subscribe:
        given = self.client.framework_id
        is_native = NATIVE_ID.fullmatch(given) is not None
        token = token_for(given) if given and not is_native else secrets.token_hex(16)
        return replace(
            _read_subscription(arguments),
            framework_id=given if is_native else "",
            token=token,
            epoch=self._next_epoch(),
        )

    def _next_epoch(self) -> int:
        """Return an epoch that fences off the framework's earlier sessions on all gateways."""
        state = self._state()
        known = state.frameworks.get(find_native_id(state, self.client.framework_id))
        return max(time.time_ns(), known.epoch + 1 if known else 0)

    def _cancel_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()


def _read_subscription(arguments: Message) -> native.Subscribe:
    subscribe = read_framework(arguments["framework_info"], arguments.get("offer_constraints"))
    timeout_ns = max(subscribe.failover_timeout_ns, GATEWAY_GRACE_NS)
    return replace(subscribe, failover_timeout_ns=timeout_ns)
