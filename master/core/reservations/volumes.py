"""Operator commands for volumes, and the processing of agents' volume reports."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.events import ResourcesReserved, VolumeCreated, VolumeGone, VolumeSettled
from master.core.offers.offers import close_offers
from master.core.records import Agent
from master.core.reservations.operations import end_operation
from master.core.reservations.records import Volume
from master.core.reservations.reserve import describe_rescinded, find_agent, make_room, offers_of
from master.core.reservations.tree import ADOPTED, find_reservation
from master.core.reservations.volume_events import (
    check_change,
    check_disk,
    check_new,
    check_size,
    create_volume,
    destroy_volume,
    disk,
    find_volume,
    resize_volume,
    send_volume,
)
from master.core.settings import Settings
from master.core.state import State
from master.core.timers import TimerKind
from master.core.validation import check_reservable
from protocol.messages.agent import VolumeReport
from protocol.messages.operator import ChangeVolume
from protocol.messages.values import Reservation as WireReservation
from protocol.messages.values import Volume as WireVolume
from protocol.messages.values import VolumeState
from protocol.model.ids import AgentId, check_id
from protocol.model.reasons import Reason
from protocol.resources import Resources, format_amount
from protocol.support.decision import Refused


@dataclass(frozen=True, slots=True)
class ChangeVolumeByOperator:
    """Create, resize or destroy a volume. The reply does not wait for the agent."""

    change: ChangeVolume
    principal: str = ""


@dataclass(frozen=True, slots=True)
class ReportVolumes:
    """An agent reports the results of volume changes."""

    agent_id: AgentId
    reports: tuple[VolumeReport, ...]


def decide_change_volume(
    state: State, command: ChangeVolumeByOperator, now_ns: int, settings: Settings
) -> Outcome:
    """Request the change, and rescind the offers that hold the volume or the disk it needs.

    Refuses: UNKNOWN_AGENT, AGENT_UNREACHABLE, AGENT_DRAINING, UNKNOWN_RESERVATION, UNKNOWN_VOLUME,
    BAD_ID, BAD_RESOURCES, DUPLICATE_VOLUME, TOO_MANY, OVER_CLAIMED, RESOURCES_IN_USE, VOLUME_BUSY,
    VOLUME_IN_USE.
    """
    agent = find_agent(state, command.change.agent_id)
    if isinstance(agent, Refused):
        return agent
    builder = DecisionBuilder(now_ns, settings)
    result: str | Refused
    if command.change.verb == "create":
        result = _create(builder, state, agent, command)
    elif command.change.verb in ("resize", "destroy"):
        result = _change(builder, state, agent, command.change)
    else:
        result = Refused(Reason.BAD_NAME, f"unknown volume operation {command.change.verb[:40]!r}")
    if isinstance(result, Refused):
        return result
    builder.mark_dirty(agent.id)
    return builder.decision(OperatorReply(result))


def decide_report(state: State, command: ReportVolumes, now_ns: int, settings: Settings) -> Outcome:
    """Record an agent's volume reports.

    Refuses: AGENT_NOT_LINKED if the agent has not registered with this leader.
    """
    agent = state.agents.get(command.agent_id)
    if agent is None or command.agent_id not in state.soft.agent_links:
        text = f"agent {command.agent_id} has not registered with this master"
        return Refused(Reason.AGENT_NOT_LINKED, text)
    builder = DecisionBuilder(now_ns, settings)
    latest: dict[str, VolumeReport] = {each.volume.id: each for each in command.reports}
    for report in latest.values():
        volume = agent.volumes.get(report.volume.id)
        if volume is not None and volume.number == report.volume.number:
            _process_report(builder, state, agent, volume, report)
    return builder.decision()


def unknown_volumes(agent: Agent | None, reported: Iterable[WireVolume]) -> list[WireVolume]:
    """Return the valid reported volumes that the master has no record of."""
    known = {} if agent is None else agent.volumes
    numbers = {each.number for each in known.values()}
    return [
        each
        for each in reported
        if each.number not in numbers and each.id not in known and _is_valid(each)
    ]


def adopt_volumes(
    builder: DecisionBuilder, agent_id: AgentId, strays: Iterable[WireVolume], free: Resources
) -> None:
    """Adopt unknown volumes into new reservations for their roles, as far as free disk allows.

    A volume is unknown after a restore from backup or after its agent was removed. The master must
    not delete its data.
    """
    for each in strays:
        size = disk(each.size_bytes, each.disk)
        if free.contains(size):
            free = free - size
            name = f"{ADOPTED}{each.number}"
            reserved = WireReservation(name, each.role, size, is_kept=True)
            builder.events.append(ResourcesReserved(agent_id, reserved))
            builder.events.append(VolumeCreated(agent_id, replace(each, reservation=name)))
            builder.events.append(VolumeSettled(agent_id, each.id, each.size_bytes))


def schedule_volume_retries(builder: DecisionBuilder, agent: Agent) -> None:
    """Schedule the unconfirmed volume changes to be resent to a reregistered agent."""
    for volume in agent.volumes.values():
        if not volume.is_settled:
            builder.set_timer(TimerKind.VOLUME_RETRY, (agent.id, volume.id), 0)


def on_volume_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    agent = state.agents.get(AgentId(key[0]))
    volume = None if agent is None else agent.volumes.get(key[1])
    if agent is None or volume is None or volume.is_settled:
        return
    if agent.id in state.soft.keepers:
        send_volume(builder, agent.id, volume, agent.reservations[volume.reservation].role)


def _create(
    builder: DecisionBuilder, state: State, agent: Agent, command: ChangeVolumeByOperator
) -> str | Refused:
    change = command.change
    if agent.drain and agent.drain.marks_gone:
        text = f"agent {agent.id} will be declared gone once drained, and its volumes will be lost"
        return Refused(Reason.AGENT_DRAINING, text)
    known = find_reservation(agent, agent.reservations, change.reservation)
    if isinstance(known, Refused):
        return known
    name = change.volume or f"v{state.volumes_next}"
    refused = (
        check_new(state, agent, agent.volumes, name, builder.settings)
        or check_size(name, change.size_bytes)
        or check_disk(agent, change.disk, change.size_bytes)
    )
    wanted = disk(change.size_bytes, change.disk)
    closed = refused or make_room(builder, state, agent, known.id, wanted)
    if isinstance(closed, Refused):
        return closed
    volume = WireVolume(
        id=name,
        number=state.volumes_next,
        reservation=known.id,
        role=known.role,
        size_bytes=change.size_bytes,
        is_shared=change.is_shared,
        principal=command.principal,
        disk=change.disk,
    )
    create_volume(builder, agent, volume, "")
    size = format_amount("disk", change.size_bytes)
    return f"{agent.id} {name}: volume of {size} for {known.role}{describe_rescinded(closed)}"


def _change(
    builder: DecisionBuilder, state: State, agent: Agent, change: ChangeVolume
) -> str | Refused:
    known = find_volume(agent, agent.volumes, change.volume)
    if isinstance(known, Refused):
        return known
    if refused := check_change(state, agent, known, change.verb):
        return refused
    volume, role = replace(known), agent.reservations[known.reservation].role
    closed = [each for each in offers_of(state, agent) if known.id in each.volumes]
    close_offers(builder, state, [each.id for each in closed], send_rescind=True)
    if change.verb == "destroy":
        destroy_volume(builder, agent, volume, role, "")
        return (
            f"{agent.id} {known.id}: destroying the volume and its data{describe_rescinded(closed)}"
        )
    size_bytes = change.size_bytes
    if refused := check_size(known.id, size_bytes) or check_disk(agent, known.disk, size_bytes):
        return refused
    if change.size_bytes == known.wanted_bytes:
        return f"{agent.id} {known.id}: {format_amount('disk', change.size_bytes)}, unchanged"
    more = max(0, change.size_bytes - known.held_bytes)
    others = make_room(builder, state, agent, known.reservation, disk(more, known.disk))
    if isinstance(others, Refused):
        return others
    resize_volume(builder, agent, volume, role, change.size_bytes, "")
    before, after = (
        format_amount("disk", each) for each in (known.wanted_bytes, change.size_bytes)
    )
    closed += [each for each in others if each not in closed]
    return f"{agent.id} {known.id}: resizing from {before} to {after}{describe_rescinded(closed)}"


def _process_report(
    builder: DecisionBuilder, state: State, agent: Agent, volume: Volume, report: VolumeReport
) -> None:
    """Process one report. A report that does not match the desired state is stale and ignored."""
    reported, operation = report.volume, volume.operation
    error = report.message or "the agent gave no reason"
    if reported.state is VolumeState.GONE and volume.is_doomed:
        builder.events.append(VolumeGone(agent.id, volume.id))
        end_operation(builder, state, operation, agent.id)
    elif volume.is_settled or volume.is_doomed or reported.size_bytes != volume.wanted_bytes:
        return
    elif reported.state is VolumeState.READY:
        builder.events.append(VolumeSettled(agent.id, volume.id, volume.wanted_bytes))
        end_operation(builder, state, operation, agent.id)
    elif reported.state is VolumeState.FAILED and volume.kept_bytes:
        builder.events.append(VolumeSettled(agent.id, volume.id, volume.kept_bytes, error[:500]))
        end_operation(builder, state, operation, agent.id, error)
    elif reported.state is VolumeState.FAILED:
        builder.events.append(VolumeGone(agent.id, volume.id))
        end_operation(builder, state, operation, agent.id, error)
    builder.mark_dirty(agent.id)
    # The reservation may have been waiting for this volume.
    builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, volume.reservation), 0)


def _is_valid(reported: WireVolume) -> bool:
    """Return whether a reported volume has a valid number, name, role and size."""
    is_named = reported.number > 0 and check_id(reported.id) is None
    return (
        is_named
        and not check_reservable(reported.role)
        and not check_size(reported.id, reported.size_bytes)
    )
