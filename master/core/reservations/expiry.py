"""Decides whether a reservation has expired.

Expiry is computed from the reservation's properties, so renewing or rebooking it in time undoes it.
Only an explicit unreserve marks a reservation as ending.
"""

from master.core.records import Agent
from master.core.reservations.booking_amounts import ANNOUNCED, OPEN, concerns, phase_of
from master.core.reservations.records import Reservation
from master.core.reservations.tree import BOOKED
from master.core.state import State, wall_time_of
from protocol.model.ids import FrameworkId


def is_over(state: State, agent: Agent, known: Reservation, now_ns: int) -> bool:
    """Return whether the reservation must be released: its idle part now, the rest as tasks end."""
    if known.is_ending or (known.expires_ns and known.expires_ns <= now_ns):
        return True
    if known.parent and is_over(state, agent, agent.reservations[known.parent], now_ns):
        return True
    if known.id.startswith(BOOKED):
        return not _is_booked(state, agent, known, now_ns)
    if known.is_kept or not known.framework_id:
        return False
    if any(volume.reservation == known.id for volume in agent.volumes.values()):
        return False  # The data in its volumes belongs to the role, so it outlives the framework.
    framework = state.frameworks.get(FrameworkId(known.framework_id))
    return framework is None or framework.is_removed


def _is_booked(state: State, agent: Agent, known: Reservation, now_ns: int) -> bool:
    booking = state.bookings.get(known.id.removeprefix(BOOKED))
    return (
        booking is not None
        and booking.role == known.role
        and phase_of(booking, wall_time_of(state, now_ns)) in (ANNOUNCED, OPEN)
        and concerns(booking, agent)
    )
