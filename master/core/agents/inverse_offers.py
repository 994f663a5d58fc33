"""Inverse offers, which ask frameworks to vacate an agent before a drain or a booking."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import islice

from master.core.agents.inverse_offer_state import (
    Inverse,
    InverseAnswered,
    InverseClosed,
    InverseMade,
)
from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.records import Agent, Framework, Unavailability
from master.core.reservations.booking_amounts import ANNOUNCED, bookings_of, phase_of
from master.core.reservations.booking_victims import conflicting_tasks
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, find_framework, unavailability_of, wall_time_of
from master.core.timers import TimerKind
from master.core.validation import OPERATIONS_MAX
from protocol.messages import framework as wire
from protocol.messages.framework import AnswerInverse
from protocol.model.bounds import check_count, check_duration
from protocol.model.ids import AgentId, FrameworkId, OfferId, TaskId, TaskKey, task_key
from protocol.model.reasons import Reason
from protocol.support.decision import Refused

# Bounds of the interval at which an agent's inverse offers are refreshed.
REFRESH_MIN_NS, REFRESH_MAX_NS = 10 * SECOND_NS, 600 * SECOND_NS
REFRESH_DIVISOR = 100  # The refresh interval is the remaining time divided by this.
REFUSE_DEFAULT_NS = 300 * SECOND_NS
TASKS_NAMED_MAX = 1000
NO_ID = OfferId("")


@dataclass(frozen=True, slots=True)
class AnswerInverseOffers:
    """A framework's statement of whether it will vacate in time. It only informs operators."""

    framework_id: FrameworkId
    answer: AnswerInverse


def decide_answer(
    state: State, command: AnswerInverseOffers, now_ns: int, settings: Settings
) -> Outcome:
    """Record the response. Inverse offers that have been rescinded are skipped.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, TOO_MANY, BAD_DURATION, FOREIGN_OFFER, and
    UNKNOWN_OFFER if none of the inverse offers is open.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    answer = command.answer
    refused = check_count("inverse offers", len(answer.offers), OPERATIONS_MAX) or check_duration(
        "decline duration", answer.refuse_ns, settings.refuse_max_ns
    )
    if refused:
        return refused
    builder = DecisionBuilder(now_ns, settings)
    for offer_id in map(OfferId, dict.fromkeys(answer.offers)):
        inverse = state.soft.asked.inverse.get(offer_id)
        if inverse is None:
            continue
        if inverse.framework_id != framework.id:
            text = f"inverse offer {offer_id} was made to another framework"
            return Refused(Reason.FOREIGN_OFFER, text)
        again_ns = now_ns + (answer.refuse_ns or REFUSE_DEFAULT_NS)
        builder.soft.append(InverseAnswered(offer_id, answer.is_accepted, again_ns))
    if answer.offers and not builder.soft:
        text = f"inverse offer {answer.offers[0][:140]!r} is not open: it was rescinded"
        return Refused(Reason.UNKNOWN_OFFER, text)
    return builder.decision()


def refresh_inverse_offers(builder: DecisionBuilder, agent_id: AgentId) -> None:
    """Schedule an immediate refresh of the agent's inverse offers."""
    builder.set_timer(TimerKind.INVERSE, (agent_id,), 0)


def refresh_for_framework(builder: DecisionBuilder, state: State, framework: Framework) -> None:
    """Refresh the inverse offers that concern a framework which has resubscribed."""
    for agent in state.agents.values():  # There may be far fewer agents than tasks.
        if unavailability_of(state, agent) and framework.id in _tasks_by_framework(state, agent):
            refresh_inverse_offers(builder, agent.id)
    wall_ns = wall_time_of(state, builder.now_ns)
    if any(phase_of(each, wall_ns) == ANNOUNCED for each in state.bookings.values()):
        keys = (task_key(framework.id, each) for each in framework.tasks)
        for agent_id in {state.tasks[key].agent_id: None for key in keys}:
            refresh_inverse_offers(builder, agent_id)


def on_inverse_offer_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Send the agent's missing inverse offers and rescind its obsolete ones."""
    agent_id = AgentId(key[0])
    agent = state.agents.get(agent_id)
    leaving = _needed_inverse_offers(state, agent, builder.now_ns) if agent else {}
    asked = state.soft.asked
    open_: dict[FrameworkId, None] = {}
    for framework_id, offer_id in asked.by_agent.get(agent_id, {}).items():
        leave = leaving.get(framework_id)
        if leave and _is_still_valid(asked.inverse[offer_id], leave, builder.now_ns):
            open_[framework_id] = None
        else:
            builder.soft.append(InverseClosed(offer_id))
            put(builder.inverse_rescinded, framework_id, offer_id)
    made = sum(map(len, builder.inverse_offers.values()))  # Made for other agents in this decision.
    for framework_id, leave in leaving.items():
        if framework_id in asked.takers and framework_id not in open_:
            made += 1
            number = asked.made + made
            inverse = replace(leave, id=OfferId(f"i{state.leaderships}-{number}"))
            builder.soft.append(InverseMade(inverse))
            put(builder.inverse_offers, framework_id, inverse_offer_of(state, inverse))
    wall_ns = wall_time_of(state, builder.now_ns)
    times = [each.unavailable_ns for each in leaving.values()]
    if agent and (absence := _announced_absence(state, agent, wall_ns)):
        times.append(absence.from_ns)  # New tasks may be launched until then.
    if times:
        left_ns = min(times) - wall_ns
        builder.set_timer(
            TimerKind.INVERSE,
            key,
            max(REFRESH_MIN_NS, min(left_ns // REFRESH_DIVISOR, REFRESH_MAX_NS)),
        )


def answers_of(state: State, agent_id: AgentId) -> tuple[int, int, int]:
    """Count the agent's drain inverse offers: total, accepted and declined."""
    asked = state.soft.asked
    open_ = (asked.inverse[each] for each in asked.by_agent.get(agent_id, {}).values())
    found = [inverse for inverse in open_ if not inverse.booking]
    accepted = sum(each.is_accepted for each in found)
    return len(found), accepted, sum(each.is_declined for each in found)


def inverse_offer_of(state: State, inverse: Inverse) -> wire.InverseOffer:
    """Convert an inverse offer to its wire form."""
    agent = state.agents[inverse.agent_id]
    keys = _tasks_by_framework(state, agent).get(inverse.framework_id, [])
    tasks = inverse.tasks or (state.tasks[each].task_id for each in keys)
    return wire.InverseOffer(
        offer_id=inverse.id,
        agent_id=agent.id,
        hostname=agent.hostname,
        unavailable_ns=inverse.unavailable_ns,
        available_ns=inverse.available_ns,
        tasks=tuple(islice(tasks, TASKS_NAMED_MAX)),
        booking=inverse.booking,
        may_stay=inverse.may_stay,
    )


def open_inverse(state: State) -> Iterator[tuple[FrameworkId, wire.InverseOffer]]:
    """Yield the unanswered inverse offers with their frameworks."""
    for inverse in state.soft.asked.inverse.values():
        if not (inverse.is_accepted or inverse.is_declined):
            yield inverse.framework_id, inverse_offer_of(state, inverse)


def _needed_inverse_offers(state: State, agent: Agent, now_ns: int) -> dict[FrameworkId, Inverse]:
    """Return the earliest inverse offer that each framework needs, without an id.

    Drains and bookings that have already begun produce none.
    """
    found: dict[FrameworkId, Inverse] = {}
    wall_ns = wall_time_of(state, now_ns)
    for booking in sorted(bookings_of(state, agent, now_ns), key=lambda each: each.begin_ns):
        if booking.begin_ns > wall_ns:
            there: dict[FrameworkId, list[TaskId]] = {}
            for task in conflicting_tasks(state, agent, booking):
                if task.kill is None:
                    there.setdefault(task.framework_id, []).append(task.task_id)
            for framework_id, tasks in there.items():
                asked = Inverse(
                    id=NO_ID,
                    framework_id=framework_id,
                    agent_id=agent.id,
                    unavailable_ns=booking.begin_ns,
                    available_ns=booking.end_ns,
                    booking=booking.id,
                    tasks=tuple(tasks),
                    may_stay=not booking.is_killing,
                )
                found.setdefault(framework_id, asked)
    if absence := _announced_absence(state, agent, wall_ns):
        for framework_id in _tasks_by_framework(state, agent):
            known = found.get(framework_id)
            if known is None or absence.from_ns <= known.unavailable_ns:
                span = absence.from_ns, absence.until_ns
                found[framework_id] = Inverse(NO_ID, framework_id, agent.id, *span)
    return found


def _announced_absence(state: State, agent: Agent, wall_ns: int) -> Unavailability | None:
    """Return an unavailability that lies ahead. That of an advisory window does until a drain."""
    absence = unavailability_of(state, agent)
    window = state.windows.get(state.window_of.get(agent.id, ""))
    is_pending = window is not None and window.is_advisory and agent.drain is None
    return absence if absence and (is_pending or absence.from_ns > wall_ns) else None


def _is_still_valid(inverse: Inverse, leave: Inverse, now_ns: int) -> bool:
    """Return whether an open inverse offer is still accurate and its response has not expired."""
    sent, needed = (
        (each.booking, each.unavailable_ns, each.available_ns, each.may_stay)
        for each in (inverse, leave)
    )
    is_current = sent == needed and all(task in inverse.tasks for task in leave.tasks)
    return is_current and not (inverse.is_declined and inverse.again_ns <= now_ns)


def _tasks_by_framework(state: State, agent: Agent) -> dict[FrameworkId, list[TaskKey]]:
    there: dict[FrameworkId, list[TaskKey]] = {}
    for key in agent.tasks:
        there.setdefault(state.tasks[key].framework_id, []).append(key)
    return there
