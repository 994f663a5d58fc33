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
from master.core.decision_builder import Draft, Outcome, put
from master.core.reasons import Reason
from master.core.records import Agent, Framework
from master.core.reservations.booking_amounts import ANNOUNCED, bookings_of, phase_of
from master.core.reservations.booking_victims import in_the_way
from master.core.settings import SECOND_NS, Settings
from master.core.state import State, find_framework, unavailability_of
from master.core.timers import AlarmKind
from master.core.validation import OPERATIONS_MAX, check_count, check_duration
from protocol.messages import framework as wire
from protocol.messages.framework import AnswerInverse
from protocol.model.ids import AgentId, FrameworkId, OfferId, TaskId, TaskKey, task_key
from protocol.support.decision import Refused

# Bounds of the interval at which an agent's inverse offers are refreshed.
ASK_MIN_NS, ASK_MAX_NS = 10 * SECOND_NS, 600 * SECOND_NS
ASK_PARTS = 100  # The refresh interval is the remaining time divided by this.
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
    draft = Draft(now_ns, settings)
    for offer_id in map(OfferId, dict.fromkeys(answer.offers)):
        inverse = state.soft.asked.inverse.get(offer_id)
        if inverse is None:
            continue
        if inverse.framework_id != framework.id:
            text = f"inverse offer {offer_id} was made to another framework"
            return Refused(Reason.FOREIGN_OFFER, text)
        again_ns = now_ns + (answer.refuse_ns or REFUSE_DEFAULT_NS)
        draft.soft.append(InverseAnswered(offer_id, answer.is_accepted, again_ns))
    if answer.offers and not draft.soft:
        text = f"inverse offer {answer.offers[0][:140]!r} is not open: it was rescinded"
        return Refused(Reason.UNKNOWN_OFFER, text)
    return draft.decision()


def ask_soon(draft: Draft, agent_id: AgentId) -> None:
    """Schedule an immediate refresh of the agent's inverse offers."""
    draft.alarm(AlarmKind.INVERSE, (agent_id,), 0)


def ask_again(draft: Draft, state: State, framework: Framework) -> None:
    """Refresh the inverse offers that concern a framework which has resubscribed."""
    for agent in state.agents.values():  # There may be far fewer agents than tasks.
        if unavailability_of(state, agent) and framework.id in _tasks_there(state, agent):
            ask_soon(draft, agent.id)
    if any(phase_of(each, draft.now_ns) == ANNOUNCED for each in state.bookings.values()):
        keys = (task_key(framework.id, each) for each in framework.tasks)
        for agent_id in {state.tasks[key].agent_id: None for key in keys}:
            ask_soon(draft, agent_id)


def ring_inverse(draft: Draft, state: State, key: tuple[str, ...]) -> None:
    """Send the agent's missing inverse offers and rescind its obsolete ones."""
    agent_id = AgentId(key[0])
    agent = state.agents.get(agent_id)
    leaving = _leaving(state, agent, draft.now_ns) if agent else {}
    asked = state.soft.asked
    open_: dict[FrameworkId, None] = {}
    for framework_id, offer_id in asked.by_agent.get(agent_id, {}).items():
        leave = leaving.get(framework_id)
        if leave and _is_good(asked.inverse[offer_id], leave, draft.now_ns):
            open_[framework_id] = None
        else:
            draft.soft.append(InverseClosed(offer_id))
            put(draft.inverse_rescinded, framework_id, offer_id)
    made = sum(map(len, draft.inverse_offers.values()))  # Made for other agents in this decision.
    for framework_id, leave in leaving.items():
        if framework_id in asked.takers and framework_id not in open_:
            made += 1
            number = asked.made + made
            inverse = replace(leave, id=OfferId(f"i{state.leaderships}-{number}"))
            draft.soft.append(InverseMade(inverse))
            put(draft.inverse_offers, framework_id, inverse_offer_of(state, inverse))
    times = [each.unavailable_ns for each in leaving.values()]
    if agent and (absence := unavailability_of(state, agent)) and absence.from_ns > draft.now_ns:
        times.append(absence.from_ns)  # New tasks may be launched until then.
    if times:
        left_ns = min(times) - draft.now_ns
        draft.alarm(AlarmKind.INVERSE, key, max(ASK_MIN_NS, min(left_ns // ASK_PARTS, ASK_MAX_NS)))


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
    keys = _tasks_there(state, agent).get(inverse.framework_id, [])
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


def _leaving(state: State, agent: Agent, now_ns: int) -> dict[FrameworkId, Inverse]:
    """Return the earliest inverse offer that each framework needs, without an id.

    Drains and bookings that have already begun produce none.
    """
    found: dict[FrameworkId, Inverse] = {}
    for booking in sorted(bookings_of(state, agent, now_ns), key=lambda each: each.begin_ns):
        if booking.begin_ns > now_ns:
            there: dict[FrameworkId, list[TaskId]] = {}
            for task in in_the_way(state, agent, booking):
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
    absence = unavailability_of(state, agent)
    if absence and absence.from_ns > now_ns:
        for framework_id in _tasks_there(state, agent):
            known = found.get(framework_id)
            if known is None or absence.from_ns <= known.unavailable_ns:
                span = absence.from_ns, absence.until_ns
                found[framework_id] = Inverse(NO_ID, framework_id, agent.id, *span)
    return found


def _is_good(inverse: Inverse, leave: Inverse, now_ns: int) -> bool:
    """Return whether an open inverse offer is still accurate and its response has not expired."""
    said, is_ = (
        (each.booking, each.unavailable_ns, each.available_ns, each.may_stay)
        for each in (inverse, leave)
    )
    is_told = said == is_ and all(task in inverse.tasks for task in leave.tasks)
    return is_told and not (inverse.is_declined and inverse.again_ns <= now_ns)


def _tasks_there(state: State, agent: Agent) -> dict[FrameworkId, list[TaskKey]]:
    there: dict[FrameworkId, list[TaskKey]] = {}
    for key in agent.tasks:
        there.setdefault(state.tasks[key].framework_id, []).append(key)
    return there
