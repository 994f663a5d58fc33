"""Endings: when a reservation has nothing to stand for any more.

That follows from its terms, so one that is renewed or booked again in time is as good as new;
only what was let go by hand is marked as ending.
"""

from master.core.records import Agent
from master.core.reservations.booking_amounts import ANNOUNCED, OPEN, concerns, phase_of
from master.core.reservations.records import Reservation
from master.core.reservations.tree import BOOKED
from master.core.state import State
from protocol.model.ids import FrameworkId


def is_over(state: State, agent: Agent, known: Reservation, now_ns: int) -> bool:
    """Whether what is free of a reservation is to be let go, and the rest as tasks end."""
    if known.is_ending or (known.expires_ns and known.expires_ns <= now_ns):
        return True
    if known.parent and is_over(state, agent, agent.reservations[known.parent], now_ns):
        return True
    if known.id.startswith(BOOKED):
        return not _is_booked(state, agent, known, now_ns)
    if known.is_kept or not known.framework_id:
        return False
    if any(volume.reservation == known.id for volume in agent.volumes.values()):
        return False  # what is in them is its role's
    framework = state.frameworks.get(FrameworkId(known.framework_id))
    return framework is None or framework.is_removed


def _is_booked(state: State, agent: Agent, known: Reservation, now_ns: int) -> bool:
    booking = state.bookings.get(known.id.removeprefix(BOOKED))
    return (
        booking is not None
        and booking.role == known.role
        and phase_of(booking, now_ns) in (ANNOUNCED, OPEN)
        and concerns(booking, agent)
    )
