"""Translate offers, inverse offers, operation statuses and decline filters."""

import hashlib

from master.core.settings import Settings
from master.core.state import State
from protocol.messages.framework import InverseOffer, Offer
from protocol.messages.values import OperationState, OperationStatus, Reservation
from protocol.model.http_endpoint import find_http_endpoint
from protocol.model.ids import AgentId
from quorate.gateway.mesos.scheduler.client import Client
from quorate.gateway.mesos.translation.agents import (
    split_address,
    write_agent_url,
    write_attributes,
)
from quorate.gateway.mesos.translation.ids import decode_id
from quorate.gateway.mesos.translation.reservations import NativeReservation
from quorate.gateway.mesos.translation.resources import (
    ResourceFormat,
    write_volume,
    write_with_reservations,
)
from quorate.gateway.mesos.translation.values import (
    Message,
    read_seconds,
    write_bytes,
    write_id,
    write_unavailability,
)

REFUSE_DEFAULT_S = 5.0
REFUSE_MAX_NS = Settings().refuse_max_ns
NO_FILTER_NS = 1  # Natively, 0 selects the default.


def read_refuse_ns(arguments: Message) -> int:
    seconds = arguments.get("filters", {}).get("refuse_seconds", REFUSE_DEFAULT_S)
    seconds = seconds if seconds >= 0 else REFUSE_DEFAULT_S
    return read_seconds(seconds, REFUSE_MAX_NS) or NO_FILTER_NS


def reservations_of(offer: Offer, state: State) -> dict[str, NativeReservation]:
    """Return an offer's reservations. The state adds their parents and those of its volumes."""
    if not offer.reserved and not offer.volumes:
        return {}
    known: dict[str, NativeReservation] = {
        each.reservation: Reservation(each.reservation, each.role, principal=each.principal)
        for each in offer.volumes
    }
    if agent := state.agents.get(AgentId(offer.agent_id)):
        known.update(agent.reservations)
    known.update((each.id, each) for each in offer.reserved)
    return known


def http_endpoint_of(offer: Offer, state: State) -> tuple[str, str, int]:
    """Return the scheme, host and port of the agent's gateway, or else of the agent itself."""
    agent = state.agents.get(AgentId(offer.agent_id))
    scheme, address = find_http_endpoint(agent.isolation if agent else (), offer.address)
    return scheme, *split_address(address)


def write_offer(offer: Offer, client: Client, executor_ids: list[str], state: State) -> Message:
    has_stack = client.has("RESERVATION_REFINEMENT")
    form = ResourceFormat(offer.role, not has_stack, has_stack, offer.is_revocable)
    known = reservations_of(offer, state)
    reserved = {each.id: each.resources for each in offer.reserved}
    resources = write_with_reservations(offer.resources, reserved, known, form)
    resources += (
        write_volume(each, known, form)
        for each in offer.volumes
        if client.has("SHARED_RESOURCES") or not each.is_shared
    )
    scheme, host, port = http_endpoint_of(offer, state)
    message: Message = {
        "id": write_id(offer.offer_id),
        "framework_id": write_id(client.framework_id),
        "agent_id": write_id(offer.agent_id),
        "hostname": offer.hostname,
        "url": write_agent_url(offer.hostname, host, port, scheme),
        "resources": resources,
        "allocation_info": {"role": offer.role},
    }
    if offer.attributes:
        message["attributes"] = write_attributes(offer.attributes)
        named = {each.name: {"name": each.value} for each in offer.attributes}
        if "region" in named and "zone" in named:
            message["domain"] = {"fault_domain": {key: named[key] for key in ("region", "zone")}}
    if executor_ids:
        message["executor_ids"] = list(map(write_id, executor_ids))
    if offer.unavailable_ns:
        message["unavailability"] = write_unavailability(offer.unavailable_ns, offer.available_ns)
    return message


def write_inverse_offer(offer: InverseOffer, client: Client) -> Message:
    return {
        "id": write_id(offer.offer_id),
        "framework_id": write_id(client.framework_id),
        "agent_id": write_id(offer.agent_id),
        "unavailability": write_unavailability(offer.unavailable_ns, offer.available_ns),
    }


def write_operation_status(status: OperationStatus) -> Message:
    """Return an OperationStatus. A terminal one has a uuid, so the client acknowledges it."""
    message: Message = {
        "operation_id": write_id(decode_id(status.operation_id)),
        "state": f"OPERATION_{status.state.name}",
    }
    if status.agent_id:
        message["agent_id"] = write_id(status.agent_id)
    if status.message:
        message["message"] = status.message
    if status.state in (OperationState.FINISHED, OperationState.FAILED):
        digest = hashlib.sha256(f"{status.operation_id} {status.stamp_ns}".encode()).digest()
        message["uuid"] = {"value": write_bytes(digest[:16])}
    return message
