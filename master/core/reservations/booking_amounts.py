"""Computes a booking's phase and the resources that it takes on an agent."""

from collections.abc import Iterator

from master.allocator.role_tree import is_within
from master.core.records import Agent
from master.core.reservations.tree import BOOKED, children_of
from master.core.state import State, free_of, wall_time_of
from protocol.messages.values import Announcement, Booking
from protocol.resources import EMPTY, Resources, is_indivisible, kind_of

MILLION = 1_000_000
MIB = 1 << 20  # A share of memory or disk is rounded down to a multiple of this.
WAITING, ANNOUNCED, OPEN, OVER = "waiting", "announced", "open", "over"


def phase_of(booking: Booking, wall_ns: int) -> str:
    """Return the booking's phase: waiting, announced, open or over."""
    if booking.end_ns and wall_ns >= booking.end_ns:
        return OVER
    if wall_ns >= booking.begin_ns:
        return OPEN
    return ANNOUNCED if wall_ns >= booking.begin_ns - booking.lead_ns else WAITING


def next_phase_ns(booking: Booking, wall_ns: int) -> int | None:
    """Return the time of the booking's next phase change, or None if there is none."""
    transitions = (booking.begin_ns - booking.lead_ns, booking.begin_ns, booking.end_ns)
    return min((at_ns for at_ns in transitions if at_ns > wall_ns), default=None)


def concerns(booking: Booking, agent: Agent) -> bool:
    """Return whether the agent has all attributes that the booking requires."""
    return all(each in agent.attributes for each in booking.attributes)


def wanted_of(booking: Booking, agent: Agent) -> Resources:
    """Return the resources that the booking takes on the agent, capped at the agent's total."""
    if not booking.share_millionths:
        found = booking.resources & agent.total
        parts = [
            name
            for name, amount in found.scalars.items()
            if is_indivisible(name) and amount < agent.total.scalars[name]
        ]
        return found.capped(dict.fromkeys(parts, 0)) if parts else found
    shares: dict[str, int] = {}
    for name, amount in agent.total.scalars.items():
        share = amount * booking.share_millionths // MILLION
        if is_indivisible(name) and share < amount:
            continue
        if kind_of(name) == "size" and share > MIB:
            share -= share % MIB
        if share:
            shares[name] = share
    return Resources(shares)


def name_of(booking: Booking) -> str:
    """Return the name of the booking's reservations."""
    return BOOKED + booking.id


def booked_of(agent: Agent, name: str) -> Resources:
    """Return the resources in a booking's reservation and in its refinements."""
    known = agent.reservations.get(name)
    total = EMPTY if known is None else known.resources
    for child in children_of(agent.reservations, name):
        total = total + booked_of(agent, child.id)
    return total


def bookings_of(state: State, agent: Agent, now_ns: int) -> Iterator[Booking]:
    """Yield the agent's bookings that are announced or open."""
    wall_ns = wall_time_of(state, now_ns)
    for booking in state.bookings.values():
        if phase_of(booking, wall_ns) in (ANNOUNCED, OPEN) and concerns(booking, agent):
            yield booking


def awaits_booking(state: State, agent: Agent, now_ns: int) -> bool:
    """Return whether a pending booking update may take some of the agent's free resources."""
    if agent.id not in state.soft.unbooked:
        return False
    for booking in bookings_of(state, agent, now_ns):
        wanted = wanted_of(booking, agent)
        lacking = wanted - (wanted & booked_of(agent, name_of(booking)))
        if lacking and lacking & free_of(state, agent):
            return True
    return False


def announcements_of(state: State, agent: Agent, role: str) -> tuple[Announcement, ...]:
    """Return the agent's announced or open bookings that this role cannot use."""
    return tuple(
        Announcement(each.role, wanted_of(each, agent), each.begin_ns, each.end_ns)
        for each in bookings_of(state, agent, state.now_ns)
        if not is_within(role, each.role)
    )
