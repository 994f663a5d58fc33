"""Bookings: scheduled or percentage reservations that are maintained on all matching agents.

A booking creates one reservation per agent and adds missing resources to it as they become free.
While it is announced, it takes only free resources and sends inverse offers for conflicting tasks.
While its window is open, it also rescinds offers and, if configured to, kills tasks.
"""

from dataclasses import dataclass, replace
from itertools import islice

from master.allocator.quota_tracker import QuotaTracker
from master.core.agents.inverse_offers import refresh_inverse_offers
from master.core.allocation.dirty_agents import BookingsDirty, BookingsUpdated
from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.events import (
    BookingRemoved,
    BookingSet,
    ResourcesReserved,
    ResourcesUnreserved,
)
from master.core.leader_state import OfferMade
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.records import Agent
from master.core.reservations.booking_amounts import (
    ANNOUNCED,
    OPEN,
    OVER,
    booked_of,
    bookings_of,
    concerns,
    name_of,
    next_phase_ns,
    phase_of,
    wanted_of,
)
from master.core.reservations.booking_schedule import check_cron, window_at
from master.core.reservations.booking_victims import conflicting_tasks, victims_of
from master.core.reservations.expiry import is_over
from master.core.reservations.reserve import offers_of, release_reservation
from master.core.reservations.tree import BOOKED, check_offer_footprint
from master.core.roles.guarantees import (
    QuotaHeadroom,
    check_forced,
    describe_broken_guarantee,
    grown,
)
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, charge, free_of, idle_of, wall_time_of
from master.core.tasks.lifecycle import request_kill
from master.core.timers import TimerKind
from master.core.validation import check_reservable
from protocol.messages.values import Booking, Reservation, TaskReason
from protocol.model.bounds import check_count, check_duration, check_labels, check_resources
from protocol.model.ids import check_id
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources, format_resources, sum_resources
from protocol.support.decision import Refused
from protocol.support.text import count_of

MILLION = 1_000_000
QUOTA_RETRY_NS = 60 * SECOND_NS  # Retry interval for a booking that quotas hold back.
NAMED_MAX = 10  # Tasks listed in a reply.


@dataclass(frozen=True, slots=True)
class SetBooking:
    """Create a booking, or replace the one with this name. The reply is an `OperatorReply`."""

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
    wall_ns = wall_time_of(state, now_ns)
    if refused := _check(booking, wall_ns, settings):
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
        begin_ns, end_ns = window_at(booking.cron, booking.duration_ns, wall_ns)
        booking = replace(booking, begin_ns=begin_ns, end_ns=end_ns)
    agents = [each for each in state.agents.values() if concerns(booking, each)]
    broken = _find_broken(state, booking, agents)
    if refused := check_forced(broken, is_forced=booking.is_forced):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(BookingSet(booking))
    _schedule_phase_change(builder, booking, wall_ns)
    builder.soft.append(BookingsDirty(now_ns))
    whole = sum_resources(wanted_of(booking, each) for each in agents)
    amounts = format_resources(Resources(whole.scalars)) or "nothing yet"
    of = count_of(len(agents), "agent")
    text = f"booking {booking.id}: {amounts} on {of} for {booking.role}"
    if booking.is_killing:
        text += _describe_victims(state, booking, agents)
    text += f"; {broken}" if broken else ""
    return builder.decision(OperatorReply(text))


def decide_remove_booking(
    state: State, command: RemoveBooking, now_ns: int, settings: Settings
) -> Outcome:
    """Remove the booking and release its reservations. Refuses: UNKNOWN_BOOKING."""
    booking = state.bookings.get(command.booking_id)
    if booking is None:
        return Refused(Reason.UNKNOWN_BOOKING, f"there is no booking {command.booking_id[:140]!r}")
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(BookingRemoved(command.booking_id))
    builder.soft.append(BookingsDirty(now_ns))
    had = [has for each in state.agents.values() if (has := booked_of(each, name_of(booking)))]
    text = f"booking {booking.id}: removed"
    if had:
        amounts = format_resources(Resources(sum_resources(had).scalars))
        of = count_of(len(had), "agent")
        text += f"; {amounts} on {of} will be unreserved once no task or volume uses it"
    return builder.decision(OperatorReply(text))


def on_booking_phase_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Advance a booking to its next phase. Remove it after its last window."""
    booking = state.bookings.get(key[0])
    if booking is None:
        return
    wall_ns = wall_time_of(state, builder.now_ns)
    phase = phase_of(booking, wall_ns)
    if phase == OVER and not booking.cron:
        builder.events.append(BookingRemoved(booking.id))
        builder.soft.append(BookingsDirty(builder.now_ns))
        return
    if booking.cron and phase != OPEN:
        # A window that is still to come may have been computed with a clock that was ahead.
        begin_ns, end_ns = window_at(booking.cron, booking.duration_ns, wall_ns)
        if phase == OVER or begin_ns < booking.begin_ns:
            booking = replace(booking, begin_ns=begin_ns, end_ns=end_ns)
            builder.events.append(BookingSet(booking))
    _schedule_phase_change(builder, booking, wall_ns)
    builder.soft.append(BookingsDirty(builder.now_ns))


def on_booking_update_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Update the bookings of a batch of changed agents. The rest follow in the next tick."""
    offered = {each.offer.agent_id for each in builder.soft if isinstance(each, OfferMade)}
    seen = [
        agent_id
        for agent_id in islice(state.soft.unbooked, builder.settings.booking_agents_max)
        if agent_id
        not in offered  # This tick's allocation pass may have offered the free resources.
    ]
    # This must precede the events that mark the agents dirty again.
    builder.soft.append(BookingsUpdated(tuple(seen)))
    headroom = QuotaHeadroom(state)
    for agent_id in seen:
        agent = state.agents.get(agent_id)
        if agent is not None:
            _AgentUpdate(builder, state, agent, headroom).run()
    if len(seen) < len(state.soft.unbooked):
        builder.set_timer(TimerKind.BOOKINGS_DUE, (), 0)


def schedule_bookings(builder: DecisionBuilder, state: State) -> None:
    """Set a new leader's timers for all bookings."""
    for booking in state.bookings.values():
        builder.set_timer(TimerKind.BOOKING_PHASE, (booking.id,), 0)


def apply_booking_set(state: State, event: BookingSet) -> None:
    state.bookings[event.booking.id] = event.booking


def apply_booking_removed(state: State, event: BookingRemoved) -> None:
    del state.bookings[event.booking_id]


class _AgentUpdate:
    """Updates one agent's booked reservations, tracking its remaining free resources."""

    def __init__(
        self, builder: DecisionBuilder, state: State, agent: Agent, headroom: QuotaHeadroom
    ) -> None:
        self._builder = builder
        self._state = state
        self._agent = agent
        self._headroom = headroom
        self._wall_ns = wall_time_of(state, builder.now_ns)
        self._free = free_of(state, agent)
        self._offers = [
            each
            for each in offers_of(state, agent)
            if each.id not in builder.closed and not each.rival_of
        ]

    def run(self) -> None:
        """Release obsolete reservations, fill the current ones and refresh inverse offers."""
        now_ns = self._builder.now_ns
        current = {name_of(each): each for each in bookings_of(self._state, self._agent, now_ns)}
        if self._agent.is_unreachable:
            current.clear()
        is_asked = self._agent.id in self._state.soft.asked.by_agent
        if is_asked or any(phase_of(each, self._wall_ns) == ANNOUNCED for each in current.values()):
            refresh_inverse_offers(self._builder, self._agent.id)
        for name, known in self._agent.reservations.items():
            if name.startswith(BOOKED) and is_over(self._state, self._agent, known, now_ns):
                # The name may belong to another role until it is released.
                current.pop(name, None)
                before = len(self._builder.events)
                release_reservation(self._builder, self._state, self._agent, known)
                if len(self._builder.events) > before:
                    return  # Continue after the release has been applied.
        for name, booking in current.items():
            self._fulfil(name, booking)

    def _fulfil(self, name: str, booking: Booking) -> None:
        wanted, has = wanted_of(booking, self._agent), booked_of(self._agent, name)
        if surplus := has - (has & wanted):
            idle = idle_of(self._state, self._agent).get(name, EMPTY) & surplus
            if idle:
                self._builder.events.append(ResourcesUnreserved(self._agent.id, name, idle))
                self._builder.mark_dirty(self._agent.id)
        lacking = wanted - (wanted & has)
        if not lacking:
            return
        if self._headroom.exceeds(booking.role, lacking) or (
            not booking.is_forced and self._headroom.breaks(booking.role, lacking)
        ):
            _schedule_phase_change(self._builder, booking, self._wall_ns, is_held_back=True)
            return
        is_open = phase_of(booking, self._wall_ns) == OPEN
        taken = self._take(lacking, is_open=is_open)
        if taken:
            reservation = Reservation(
                id=name,
                role=booking.role,
                resources=taken,
                principal=booking.principal,
                labels=booking.labels,
                is_kept=True,
            )
            self._builder.events.append(ResourcesReserved(self._agent.id, reservation))
            self._headroom.charge(booking.role, taken)
            self._builder.mark_dirty(self._agent.id)
        if is_open and booking.is_killing and (rest := lacking - taken):
            self._kill(booking.role, rest)

    def _take(self, lacking: Resources, *, is_open: bool) -> Resources:
        """Take the missing resources that are free. In an open window, rescind offers for more."""
        while is_open and not self._free.contains(lacking) and self._offers:
            offer = self._offers.pop()
            if offer.unreserved & lacking:
                offers = [each.id for each in group_of(self._state, offer)]
                close_offers(self._builder, self._state, offers, send_rescind=True)
                self._free = self._free + offer.unreserved
        taken = self._free & lacking
        self._free = self._free - taken
        return taken

    def _kill(self, role: str, rest: Resources) -> None:
        for task in victims_of(self._state, self._agent, role, rest):
            if task.kill is None:
                request_kill(self._builder, self._state, task, TaskReason.PREEMPTED, 0)


def _find_broken(state: State, booking: Booking, agents: list[Agent]) -> str:
    """Describe a guarantee that would break once the booking is fully reserved, if any."""
    if not state.quotas:
        return ""
    more: dict[str, int] = {}
    for agent in agents:
        if not agent.is_unreachable:
            wanted = wanted_of(booking, agent)
            charge(more, (wanted - (wanted & booked_of(agent, name_of(booking)))).quantities)
    quota_tracker = QuotaTracker(state.quotas, state.reserved, state.capacity)
    before = quota_tracker.shortage()
    quota_tracker.charge(booking.role, more)
    return describe_broken_guarantee(state.quotas, grown(before, quota_tracker.shortage()))


def _describe_victims(state: State, booking: Booking, agents: list[Agent]) -> str:
    """Describe the tasks that would be killed if the window opened now."""
    victims: list[str] = []
    for agent in agents:
        victims += (
            f"{task.framework_id}/{task.task_id}"
            for task in conflicting_tasks(state, agent, booking)
            if task.kill is None
        )
    if not victims:
        return "; would kill no task if it began now"
    more = ", …" if len(victims) > NAMED_MAX else ""
    names = ", ".join(victims[:NAMED_MAX]) + more
    return f"; would kill {count_of(len(victims), 'task')} if it began now: {names}"


def _check(booking: Booking, wall_ns: int, settings: Settings) -> Refused | None:
    if error := check_id(booking.id):
        return Refused(Reason.BAD_ID, f"booking {booking.id[:140]!r}: {error}")
    refused = (
        check_reservable(booking.role)
        or check_resources(f"booking {booking.id}", booking.resources)
        or check_labels(booking.labels)
        or check_offer_footprint(f"booking {booking.id}", booking.labels, booking.resources)
        or check_labels(booking.attributes)
        or check_duration("booking lead time", booking.lead_ns, settings.ttl_max_ns)
        or check_duration("booking window", booking.duration_ns, settings.ttl_max_ns)
    )
    return refused or _check_terms(booking, wall_ns)


def _check_terms(booking: Booking, wall_ns: int) -> Refused | None:
    error: str | None = None
    if booking.share_millionths > MILLION:
        error = "the share exceeds 100% of an agent"
    elif bool(booking.share_millionths) == bool(booking.resources):
        error = "specify either a share or resources per agent"
    elif booking.cron:
        error = check_cron(booking.cron)
        if error is None and not booking.duration_ns:
            error = "a recurring booking needs a duration"
    elif booking.end_ns and booking.end_ns <= max(wall_ns, booking.begin_ns):
        error = "the end must be in the future and after the start"
    return Refused(Reason.BAD_BOOKING, f"booking {booking.id}: {error}") if error else None


def _schedule_phase_change(
    builder: DecisionBuilder, booking: Booking, wall_ns: int, *, is_held_back: bool = False
) -> None:
    """Set a timer for the next phase change, or an earlier retry if `is_held_back` by quotas."""
    change_ns = next_phase_ns(booking, wall_ns)
    after_ns = None if change_ns is None else change_ns - wall_ns
    if is_held_back:
        after_ns = min(QUOTA_RETRY_NS, QUOTA_RETRY_NS if after_ns is None else after_ns)
    if after_ns is not None:
        builder.set_timer(TimerKind.BOOKING_PHASE, (booking.id,), after_ns)
