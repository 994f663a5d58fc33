"""The operator calls that change reservations and persistent volumes."""

import contextlib
from collections.abc import Sequence
from dataclasses import replace

from master.core.records import Agent
from master.core.reservations.records import Reservation, Volume
from master.core.state import idle_of
from protocol.errors import QuorateError
from protocol.messages.operator import ChangeVolume, Done, ReserveByOperator, UnreserveByOperator
from protocol.model.ids import AgentId
from protocol.resources import Resources, format_resources
from quorate.cli.target import CommandError
from quorate.gateway.call import Call, Json
from quorate.gateway.mesos.translation.reservations import (
    ReservationKey,
    encode_volume_id,
    find_reservations,
    find_volume,
)
from quorate.gateway.mesos.translation.resources import (
    is_volume,
    read_amount,
    read_by_reservation,
    read_resource,
    read_volume,
)
from quorate.gateway.mesos.translation.values import read_id
from quorate.gateway.mesos.volume_changes import wait_until_settled
from schedulers.sdk.http.errors import HttpError

CONFIRMATION_S_MAX = 5.0  # Some clients give up on a request after 10 s.

Stack = tuple[ReservationKey, ...]


async def reserve(call: Call, arguments: Json) -> None:
    """Reserve unreserved resources, refine a reservation, or move resources out of `source`."""
    agent, sources = _find_agent(call, arguments), read_by_reservation(arguments.get("source", ()))
    if len(sources) > 1:
        raise HttpError(400, "all resources in `source` must have the same reservations")
    requests = []
    for stack, resources in _read_dynamic(arguments).items():
        key, source = stack[-1], next(iter(sources), stack[:-1])
        source_name = _find_with_room(call, agent, source, resources) if source else ""
        requests.append(
            ReserveByOperator(
                agent_id=agent.id,
                reservation=key.derive_name(call.principal, source_name),
                role=key.role,
                resources=resources,
                source=source_name,
                labels=key.native_labels,
            )
        )
    await _apply(call, requests)


async def unreserve(call: Call, arguments: Json) -> None:
    """Take the resources from all reservations that Mesos considers equal."""
    agent, requests = _find_agent(call, arguments), []
    idle = idle_of(call.gateway.mirror.state, agent)
    for stack, resources in _read_dynamic(arguments).items():
        missing = resources
        for reservation in _find_reservations(call, agent, stack):
            if part := missing & idle[reservation.id]:
                missing -= part
                requests.append(
                    UnreserveByOperator(
                        agent_id=agent.id, reservation=reservation.id, resources=part
                    )
                )
        if missing:
            text = f"the reservation for {stack[-1].role} has no unused {format_resources(missing)}"
            raise HttpError(409, text)
    await _apply(call, requests)


async def create_volumes(call: Call, arguments: Json) -> None:
    agent, requests = _find_agent(call, arguments), []
    for volume in map(read_volume, _listed(arguments, "volumes")):
        if not volume.reservations:
            raise HttpError(400, f"volume {volume.persistence_id!r} must be on reserved disk")
        size = Resources({volume.disk: volume.size_bytes})
        reservation = _find_with_room(call, agent, volume.reservations, size)
        if find_volume(volume.persistence_id, agent.volumes):
            raise HttpError(409, f"agent {agent.id} already has volume {volume.persistence_id!r}")
        requests.append(
            ChangeVolume(
                agent_id=agent.id,
                volume=encode_volume_id(volume.persistence_id, volume.container_path),
                verb="create",
                reservation=reservation,
                size_bytes=volume.size_bytes,
                is_shared=volume.is_shared,
                disk="" if volume.disk == "disk" else volume.disk,
            )
        )
    await _change_volumes(call, requests)


async def destroy_volumes(call: Call, arguments: Json) -> None:
    agent = _find_agent(call, arguments)
    volumes = [_find_volume(call, agent, each) for each in _listed(arguments, "volumes")]
    await _change_volumes(
        call, [ChangeVolume(agent_id=agent.id, volume=each.id, verb="destroy") for each in volumes]
    )


async def grow_volume(call: Call, arguments: Json) -> None:
    await _resize(call, arguments, sum(read_resource(arguments["addition"]).scalars.values()))


async def shrink_volume(call: Call, arguments: Json) -> None:
    await _resize(call, arguments, -read_amount("disk", arguments["subtract"]["value"]))


async def _resize(call: Call, arguments: Json, change_bytes: int) -> None:
    agent = _find_agent(call, arguments)
    volume = _find_volume(call, agent, arguments["volume"])
    if not change_bytes or (size_bytes := volume.wanted_bytes + change_bytes) <= 0:
        raise HttpError(400, "the change must be above 0, and must leave the volume a size above 0")
    request = ChangeVolume(
        agent_id=agent.id, volume=volume.id, verb="resize", size_bytes=size_bytes
    )
    await _change_volumes(call, [request])


async def _change_volumes(call: Call, requests: Sequence[ChangeVolume]) -> None:
    """Apply the changes, and wait briefly for the agent so that the next call can build on them."""
    await _apply(call, requests)
    agent_id, volumes = requests[0].agent_id, [each.volume for each in requests]
    with contextlib.suppress(QuorateError, CommandError, HttpError):  # The changes are committed.
        await wait_until_settled(call.gateway.mirror, agent_id, volumes, CONFIRMATION_S_MAX)


async def _apply(
    call: Call, requests: Sequence[ReserveByOperator | UnreserveByOperator | ChangeVolume]
) -> None:
    """Send the requests. If there are several, dry runs first check each of them."""
    plans = [replace(each, plan=True) for each in requests] if len(requests) > 1 else []
    for request in (*plans, *requests):
        await call.ask_leader(request, Done)


def _listed(arguments: Json, field: str) -> list[Json]:
    listed: list[Json] = arguments.get(field, [])
    if not listed:
        raise HttpError(400, "the list is empty", field=field)
    return listed


def _read_dynamic(arguments: Json) -> dict[Stack, Resources]:
    listed = _listed(arguments, "resources")
    if any(map(is_volume, listed)):
        raise HttpError(400, "the resources must not contain a persistent volume")
    stacks = read_by_reservation(listed)
    if any(not stack or stack[-1].is_static for stack in stacks):
        raise HttpError(400, "every resource needs a dynamic reservation with a role")
    return stacks


def _find_agent(call: Call, arguments: Json) -> Agent:
    agent_id = read_id(arguments, "agent_id")
    if (agent := call.gateway.mirror.state.agents.get(AgentId(agent_id))) is None:
        raise HttpError(400, f"agent {agent_id!r} is not known")
    return agent


def _find_reservations(call: Call, agent: Agent, stack: Stack) -> list[Reservation]:
    key = stack[-1]
    call.require("view", key.role)
    if not (names := find_reservations(key, agent.reservations.values())):
        text = f"agent {agent.id} has no reservation for {key.role} with this principal and labels"
        raise HttpError(409, text)
    return [agent.reservations[name] for name in names]


def _find_with_room(call: Call, agent: Agent, stack: Stack, wanted: Resources) -> str:
    """Return a matching reservation that has the resources, or else any matching one."""
    idle, found = idle_of(call.gateway.mirror.state, agent), _find_reservations(call, agent, stack)
    return max(found, key=lambda each: idle[each.id].contains(wanted)).id


def _find_volume(call: Call, agent: Agent, resource: Json) -> Volume:
    persistence_id = read_volume(resource).persistence_id
    visible = (
        name
        for name, each in agent.volumes.items()
        if call.rights.sees(agent.reservations[each.reservation].role)
    )
    if not (name := find_volume(persistence_id, visible)):
        raise HttpError(400, f"agent {agent.id} has no volume {persistence_id!r}")
    return agent.volumes[name]
