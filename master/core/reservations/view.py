"""Listings of reservations, volumes, bookings and operations for operators."""

from collections.abc import Iterator
from dataclasses import replace

from master.core.records import Agent
from master.core.reservations.booking_amounts import (
    booked_of,
    concerns,
    name_of,
    phase_of,
    wanted_of,
)
from master.core.reservations.expiry import is_over
from master.core.reservations.operations import operation_key
from master.core.reservations.records import Reservation, Volume
from master.core.reservations.tree import stack_of
from master.core.reservations.volume_events import users_of
from master.core.state import State, log_time_of, wall_time_of
from master.core.views.listings import Page
from protocol.messages.operator import BookingView, OperationView, ReservationView, VolumeView
from protocol.messages.values import Booking, OperationStatus
from protocol.model.ids import AgentId
from protocol.resources import Resources, sum_resources


def view_reservations(
    state: State, page: Page | None = None, now_ns: int = 0
) -> tuple[ReservationView, ...]:
    """List reservations by `agent/reservation`. `now_ns` is the wall-clock time, if known."""
    found: list[tuple[Agent, Reservation]] = list(_reservations_of(state))
    if page is not None:
        found = page.take(found, _key_of)
    now_ns = max(now_ns and log_time_of(state, now_ns), state.now_ns)
    return tuple(view_reservation(state, *each, now_ns) for each in found)


def view_volumes(state: State, page: Page | None = None) -> tuple[VolumeView, ...]:
    """List volumes by `agent/volume`."""
    found = [(agent, each) for agent in state.agents.values() for each in agent.volumes.values()]
    if page is not None:
        found = page.take(found, _key_of)
    return tuple(
        VolumeView(
            agent_id=agent.id,
            hostname=agent.hostname,
            volume=volume.to_wire(agent.reservations[volume.reservation].role),
            tasks=tuple(users_of(state, agent, volume.id)),
            made_ns=volume.made_ns,
            fault=volume.fault,
        )
        for agent, volume in found
    )


def view_bookings(
    state: State, page: Page | None = None, now_ns: int = 0
) -> tuple[BookingView, ...]:
    """List bookings with their agent counts and their wanted and reserved resources."""
    names: list[str] = sorted(state.bookings)
    if page is not None:
        names = page.take(names, str)
    now_ns = now_ns or wall_time_of(state, state.now_ns)
    return tuple(_view_booking(state, state.bookings[name], now_ns) for name in names)


def view_operations(state: State, page: Page | None = None) -> tuple[OperationView, ...]:
    """List the recorded operations by `framework/operation`."""
    found = [each for known in state.frameworks.values() for each in known.operations.values()]
    if page is not None:
        found = page.take(found, _name_of)
    return tuple(_view_operation(state, each) for each in found)


def _name_of(status: OperationStatus) -> str:
    return operation_key(status.framework_id, status.operation_id)


def _view_operation(state: State, status: OperationStatus) -> OperationView:
    agent = state.agents.get(AgentId(status.agent_id))
    if agent is None:
        return OperationView(status)
    waiting = (each.id for each in agent.volumes.values() if each.operation == _name_of(status))
    return OperationView(status, agent.hostname, next(waiting, ""))


def _view_booking(state: State, booking: Booking, now_ns: int) -> BookingView:
    agents = [each for each in state.agents.values() if concerns(booking, each)]
    wanted = sum_resources(Resources(wanted_of(booking, each).scalars) for each in agents)
    name = name_of(booking)
    has = (booked_of(each, name) for each in state.agents.values() if name in each.reservations)
    return BookingView(
        booking=booking,
        state=phase_of(booking, now_ns),
        agents=len(agents),
        wanted=wanted,
        reserved=sum_resources(Resources(each.scalars) for each in has),
    )


def _reservations_of(state: State) -> Iterator[tuple[Agent, Reservation]]:
    for agent in state.agents.values():
        for known in agent.reservations.values():
            yield agent, known


def _key_of(found: tuple[Agent, Reservation] | tuple[Agent, Volume]) -> str:
    agent, known = found
    return f"{agent.id}/{known.id}"


def view_reservation(
    state: State, agent: Agent, known: Reservation, now_ns: int
) -> ReservationView:
    offers = (state.soft.offers[each] for each in state.soft.offers_by_agent.get(agent.id, ()))
    offered = sum_resources(
        draw.resources for offer in offers for draw in offer.draws if draw.reservation == known.id
    )
    kind = "static" if known.is_static else "dynamic"
    stack = stack_of(agent.reservations, known)  # A reservation expires with its ancestors.
    ends = [wall_time_of(state, each.expires_ns) for each in stack if each.expires_ns]
    return ReservationView(
        agent_id=agent.id,
        hostname=agent.hostname,
        reservation=replace(known.to_wire(known.resources), expires_ns=min(ends, default=0)),
        allocated=known.allocated,
        offered=offered,
        state="ending" if is_over(state, agent, known, now_ns) else kind,
        made_ns=known.made_ns,
    )
