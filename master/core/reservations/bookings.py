"""Bookings: scheduled or percentage reservations that are maintained on all matching agents.

A booking creates one reservation per agent and adds missing resources to it as they become free.
While it is announced, it takes only free resources and sends inverse offers for conflicting tasks.
While its window is open, it also rescinds offers and, if configured to, kills tasks.
"""

from dataclasses import dataclass, replace
from itertools import islice

from master.allocator.quota_tracker import Rations
from master.core.agents.inverse_offers import ask_soon
from master.core.allocation.dirty_agents import BookingsSeen, BookingsTouched
from master.core.decision_builder import Draft, Outcome, Said
from master.core.events import (
    BookingRemoved,
    BookingSet,
    ResourcesReserved,
    ResourcesUnreserved,
)
from master.core.leader_state import OfferMade
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.reasons import Reason
from master.core.records import Agent
from master.core.reservations.booking_amounts import (
    ANNOUNCED,
    OPEN,
    OVER,
    booked_of,
    bookings_of,
    concerns,
    name_of,
    next_turn_ns,
    phase_of,
    wanted_of,
)
from master.core.reservations.booking_schedule import check_cron, window_at
from master.core.reservations.booking_victims import in_the_way, victims_of
from master.core.reservations.expiry import is_over
from master.core.reservations.reserve import draft_ending, offers_of
from master.core.reservations.tree import BOOKED, check_told
from master.core.roles.guarantees import Allowance, check_forced, grown, tell_broken
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, charge, free_of, idle_of
from master.core.tasks.lifecycle import want_dead
from master.core.timers import AlarmKind
from master.core.validation import (
    check_count,
    check_duration,
    check_labels,
    check_reservable,
    check_resources,
)
from protocol.messages.values import Booking, Reservation, TaskReason
from protocol.model.ids import check_id
from protocol.resources import EMPTY, Resources, format_resources, sum_resources
from protocol.support.decision import Refused
from protocol.support.text import count_of

MILLION = 1_000_000
AGAIN_NS = 60 * SECOND_NS  # Retry interval for a booking that quotas hold back.
NAMED_MAX = 10  # Tasks listed in a reply.


@dataclass(frozen=True, slots=True)
class SetBooking:
    """Create a booking, or replace the one with this name. The reply is a `Said`."""

    booking: Booking
    principal: str = ""


@dataclass(frozen=True, slots=True)
class RemoveBooking:
    """Remove a booking. Its reservations are released as their tasks end."""

    booking_id: str


def decide_booking(state: State, command: SetBooking, now_ns: int, settings: Settings) -> Outcome:
    """Record the booking and schedule an update of all agents.

    Refuses: BAD_ID, BAD_ROLE, BAD_RESOURCES, BAD_NAME, BAD_DURATION, BAD_BOOKING, TOO_MANY, and
    QUOTA_OVERCOMMITS unless forced.
    """
    booking = replace(command.booking, principal=command.principal)
    if refused := _check(booking, now_ns, settings):
        return refused
    known = state.bookings.get(booking.id)
    if known is None:
        refused = check_count("bookings", len(state.bookings) + 1, settings.bookings_max)
    elif known.role != booking.role:
        text = f"booking {booking.id} is for role {known.role}; remove it, or use another name"
        refused = Refused(Reason.BAD_BOOKING, text)
    if refused:
        return refused
    if booking.cron:
        begin_ns, end_ns = window_at(booking.cron, booking.duration_ns, now_ns)
        booking = replace(booking, begin_ns=begin_ns, end_ns=end_ns)
    agents = [each for each in state.agents.values() if concerns(booking, each)]
    broken = _find_broken(state, booking, agents)
    if refused := check_forced(broken, is_forced=booking.is_forced):
        return refused
    draft = Draft(now_ns, settings)
    draft.events.append(BookingSet(booking))
    _await_turn(draft, booking)
    draft.soft.append(BookingsTouched(now_ns))
    whole = sum_resources(wanted_of(booking, each) for each in agents)
    what = format_resources(Resources(whole.scalars)) or "nothing yet"
    of = count_of(len(agents), "agent")
    text = f"booking {booking.id}: {what} on {of} for {booking.role}"
    if booking.is_killing:
        text += _tell_victims(state, booking, agents)
    text += f"; {broken}" if broken else ""
    return draft.decision(Said(text))


def decide_no_booking(
    state: State, command: RemoveBooking, now_ns: int, settings: Settings
) -> Outcome:
    """Remove the booking and release its reservations. Refuses: UNKNOWN_BOOKING."""
    booking = state.bookings.get(command.booking_id)
    if booking is None:
        return Refused(Reason.UNKNOWN_BOOKING, f"there is no booking {command.booking_id[:140]!r}")
    draft = Draft(now_ns, settings)
    draft.events.append(BookingRemoved(command.booking_id))
    draft.soft.append(BookingsTouched(now_ns))
    had = [has for each in state.agents.values() if (has := booked_of(each, name_of(booking)))]
    text = f"booking {booking.id}: removed"
    if had:
        what = format_resources(Resources(sum_resources(had).scalars))
        of = count_of(len(had), "agent")
        text += f"; {what} on {of} will be unreserved once no task or volume uses it"
    return draft.decision(Said(text))


def ring_booking_turns(draft: Draft, state: State, key: tuple[str, ...]) -> None:
    """Advance a booking to its next phase. Remove it after its last window."""
    booking = state.bookings.get(key[0])
    if booking is None:
        return
    if phase_of(booking, draft.now_ns) == OVER:
        if not booking.cron:
            draft.events.append(BookingRemoved(booking.id))
            draft.soft.append(BookingsTouched(draft.now_ns))
            return
        begin_ns, end_ns = window_at(booking.cron, booking.duration_ns, draft.now_ns)
        booking = replace(booking, begin_ns=begin_ns, end_ns=end_ns)
        draft.events.append(BookingSet(booking))
    _await_turn(draft, booking)
    draft.soft.append(BookingsTouched(draft.now_ns))


def ring_bookings_due(draft: Draft, state: State, key: tuple[str, ...]) -> None:
    """Update the bookings of a batch of changed agents. The rest follow in the next tick."""
    lent = {each.offer.agent_id for each in draft.soft if isinstance(each, OfferMade)}
    seen = [
        agent_id
        for agent_id in islice(state.soft.unbooked, draft.settings.look_agents_max)
        if agent_id not in lent  # This tick's allocation pass may have offered the free resources.
    ]
    # This must precede the events that mark the agents dirty again.
    draft.soft.append(BookingsSeen(tuple(seen)))
    allowance = Allowance(state)
    for agent_id in seen:
        agent = state.agents.get(agent_id)
        if agent is not None:
            _Look(draft, state, agent, allowance).see()
    if len(seen) < len(state.soft.unbooked):
        draft.alarm(AlarmKind.BOOKINGS_DUE, (), 0)


def await_bookings(draft: Draft, state: State) -> None:
    """Set a new leader's timers for all bookings."""
    for booking in state.bookings.values():
        draft.alarm(AlarmKind.BOOKING_TURNS, (booking.id,), 0)


def apply_booking_set(state: State, event: BookingSet) -> None:
    state.bookings[event.booking.id] = event.booking


def apply_booking_removed(state: State, event: BookingRemoved) -> None:
    del state.bookings[event.booking_id]


class _Look:
    """Updates one agent's booked reservations, tracking its remaining free resources."""

    def __init__(self, draft: Draft, state: State, agent: Agent, allowance: Allowance) -> None:
        self._draft = draft
        self._state = state
        self._agent = agent
        self._allowance = allowance
        self._free = free_of(state, agent)
        self._lent = [
            each
            for each in offers_of(state, agent)
            if each.id not in draft.closed and not each.rival_of
        ]

    def see(self) -> None:
        """Release obsolete reservations, fill the current ones and refresh inverse offers."""
        now_ns = self._draft.now_ns
        standing = {name_of(each): each for each in bookings_of(self._state, self._agent, now_ns)}
        if self._agent.is_unreachable:
            standing.clear()
        is_asked = self._agent.id in self._state.soft.asked.by_agent
        if is_asked or any(phase_of(each, now_ns) == ANNOUNCED for each in standing.values()):
            ask_soon(self._draft, self._agent.id)
        for name, known in self._agent.reservations.items():
            if name.startswith(BOOKED) and is_over(self._state, self._agent, known, now_ns):
                # The name may belong to another role until it is released.
                standing.pop(name, None)
                before = len(self._draft.events)
                draft_ending(self._draft, self._state, self._agent, known)
                if len(self._draft.events) > before:
                    return  # Continue after the release has been applied.
        for name, booking in standing.items():
            self._fulfil(name, booking)

    def _fulfil(self, name: str, booking: Booking) -> None:
        wanted, has = wanted_of(booking, self._agent), booked_of(self._agent, name)
        if surplus := has - (has & wanted):
            idle = idle_of(self._state, self._agent).get(name, EMPTY) & surplus
            if idle:
                self._draft.events.append(ResourcesUnreserved(self._agent.id, name, idle))
                self._draft.touch(self._agent.id)
        lacking = wanted - (wanted & has)
        if not lacking:
            return
        if self._allowance.exceeds(booking.role, lacking) or (
            not booking.is_forced and self._allowance.breaks(booking.role, lacking)
        ):
            _await_turn(self._draft, booking, is_held_back=True)
            return
        is_open = phase_of(booking, self._draft.now_ns) == OPEN
        taken = self._take(lacking, is_open=is_open)
        if taken:
            told = Reservation(
                id=name,
                role=booking.role,
                resources=taken,
                principal=booking.principal,
                labels=booking.labels,
                is_kept=True,
            )
            self._draft.events.append(ResourcesReserved(self._agent.id, told))
            self._allowance.charge(booking.role, taken)
            self._draft.touch(self._agent.id)
        if is_open and booking.is_killing and (rest := lacking - taken):
            self._kill(booking.role, rest)

    def _take(self, lacking: Resources, *, is_open: bool) -> Resources:
        """Take the missing resources that are free. In an open window, rescind offers for more."""
        while is_open and not self._free.contains(lacking) and self._lent:
            offer = self._lent.pop()
            if offer.unreserved & lacking:
                offers = [each.id for each in group_of(self._state, offer)]
                close_offers(self._draft, self._state, offers, is_told=True)
                self._free = self._free + offer.unreserved
        taken = self._free & lacking
        self._free = self._free - taken
        return taken

    def _kill(self, role: str, rest: Resources) -> None:
        for task in victims_of(self._state, self._agent, role, rest):
            if task.kill is None:
                want_dead(self._draft, self._state, task, TaskReason.KILLED_BY_OPERATOR, 0)


def _find_broken(state: State, booking: Booking, agents: list[Agent]) -> str:
    """Describe a guarantee that would break once the booking is fully reserved, if any."""
    if not state.quotas:
        return ""
    more: dict[str, int] = {}
    for agent in agents:
        if not agent.is_unreachable:
            wanted = wanted_of(booking, agent)
            charge(more, (wanted - (wanted & booked_of(agent, name_of(booking)))).quantities)
    rations = Rations(state.quotas, state.reserved, state.capacity)
    before = rations.shortage()
    rations.charge(booking.role, more)
    return tell_broken(state.quotas, grown(before, rations.shortage()))


def _tell_victims(state: State, booking: Booking, agents: list[Agent]) -> str:
    """Describe the tasks that would be killed if the window opened now."""
    victims: list[str] = []
    for agent in agents:
        victims += (
            f"{task.framework_id}/{task.task_id}"
            for task in in_the_way(state, agent, booking)
            if task.kill is None
        )
    if not victims:
        return "; would kill no task if it began now"
    more = ", …" if len(victims) > NAMED_MAX else ""
    names = ", ".join(victims[:NAMED_MAX]) + more
    return f"; would kill {count_of(len(victims), 'task')} if it began now: {names}"


def _check(booking: Booking, now_ns: int, settings: Settings) -> Refused | None:
    if fault := check_id(booking.id):
        return Refused(Reason.BAD_ID, f"booking {booking.id[:140]!r}: {fault}")
    refused = (
        check_reservable(booking.role)
        or check_resources(f"booking {booking.id}", booking.resources)
        or check_labels(booking.labels)
        or check_told(f"booking {booking.id}", booking.labels, booking.resources)
        or check_labels(booking.attributes)
        or check_duration("booking lead time", booking.lead_ns, settings.ttl_max_ns)
        or check_duration("booking window", booking.duration_ns, settings.ttl_max_ns)
    )
    return refused or _check_terms(booking, now_ns)


def _check_terms(booking: Booking, now_ns: int) -> Refused | None:
    fault: str | None = None
    if booking.share_millionths > MILLION:
        fault = "the share exceeds 100% of an agent"
    elif bool(booking.share_millionths) == bool(booking.resources):
        fault = "specify either a share or resources per agent"
    elif booking.cron:
        fault = check_cron(booking.cron)
        if fault is None and not booking.duration_ns:
            fault = "a recurring booking needs a duration"
    elif booking.end_ns and booking.end_ns <= max(now_ns, booking.begin_ns):
        fault = "the end must be in the future and after the start"
    return Refused(Reason.BAD_BOOKING, f"booking {booking.id}: {fault}") if fault else None


def _await_turn(draft: Draft, booking: Booking, *, is_held_back: bool = False) -> None:
    """Set a timer for the next phase change, or for an earlier retry if `is_held_back` by quotas."""
    turn_ns = next_turn_ns(booking, draft.now_ns)
    after_ns = None if turn_ns is None else turn_ns - draft.now_ns
    if is_held_back:
        after_ns = min(AGAIN_NS, AGAIN_NS if after_ns is None else after_ns)
    if after_ns is not None:
        draft.alarm(AlarmKind.BOOKING_TURNS, (booking.id,), after_ns)
