"""Operator commands to reserve and unreserve, and the release of expired reservations."""

from dataclasses import dataclass

from master.core.decision_builder import DecisionBuilder, OperatorReply, Outcome
from master.core.events import (
    ReservationEnding,
    ResourcesReserved,
    ResourcesUnreserved,
)
from master.core.leader_state import OfferMade
from master.core.offers.offers import close_offers
from master.core.offers.shared_offers import group_of
from master.core.records import Agent, Offer
from master.core.reservations.expiry import is_over
from master.core.reservations.records import Reservation, part_of
from master.core.reservations.tree import (
    BOOKED,
    Reserver,
    add_reservation,
    check_dynamic,
    check_reserve,
    children_of,
    find_reservation,
    plan_reserve,
    reserve,
    unreserve,
)
from master.core.reservations.volume_events import check_whole
from master.core.restore_offset import restore_offset
from master.core.roles.guarantees import QuotaHeadroom, check_forced, describe_broken_guarantee
from master.core.settings import Settings
from master.core.state import (
    State,
    charge_role,
    credit_role,
    free_of,
    idle_of,
)
from master.core.timers import TimerKind
from protocol.messages.framework import Reserve
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources, format_resources, sum_resources
from protocol.support.decision import Refused

USERS_NAMED_MAX = 5  # Users listed in a refusal, which is one line.


@dataclass(frozen=True, slots=True)
class ReserveByOperator:
    """Reserve unallocated resources for a role. Conflicting offers are rescinded."""

    agent_id: str
    request: Reserve
    principal: str = ""
    is_forced: bool = False  # Proceed even if another role's guarantee would break.


@dataclass(frozen=True, slots=True)
class UnreserveByOperator:
    """Unreserve some resources of a reservation, or all. With `when_free`, wait for its tasks."""

    agent_id: str
    reservation: str
    resources: Resources = EMPTY
    when_free: bool = False


def decide_reserve(
    state: State, command: ReserveByOperator, now_ns: int, settings: Settings
) -> Outcome:
    """Reserve the resources. The reply is an `OperatorReply` that names the reservation.

    Refuses: UNKNOWN_AGENT, AGENT_UNREACHABLE, RESOURCES_IN_USE, OVER_CLAIMED, QUOTA_EXCEEDED,
    QUOTA_OVERCOMMITS unless forced, and the refusals of `check_reserve` and `plan_reserve`.
    """
    request = command.request
    agent = find_agent(state, command.agent_id)
    if isinstance(agent, Refused):
        return agent
    reserver = Reserver(command.principal, name_offset=restore_offset(state))
    refused = check_reserve(request, len(agent.reservations), settings)
    event = refused or plan_reserve(agent, agent.reservations, request, reserver, now_ns)
    if isinstance(event, Refused):
        return event
    if not request.resources and request.reservation not in agent.reservations:
        return Refused(Reason.BAD_RESOURCES, "specify the resources to reserve")
    before = agent.reservations[request.source].role if request.source else ""
    headroom = QuotaHeadroom(state)
    short = headroom.breaks(request.role, request.resources, before)
    broken = describe_broken_guarantee(state.quotas, short)
    if refused := headroom.exceeds(request.role, request.resources, before):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    closed = make_room(builder, state, agent, request.source, request.resources)
    if isinstance(closed, Refused):
        return closed
    if refused := check_forced(broken, is_forced=command.is_forced):
        return refused
    add_reservation(builder, event)
    builder.mark_dirty(agent.id)
    amounts = format_resources(request.resources) or "nothing more"
    text = f"{agent.id} {event.reservation.id}: {amounts} reserved for {request.role}"
    return builder.decision(
        OperatorReply(text + describe_rescinded(closed) + (f"; {broken}" if broken else ""))
    )


def decide_unreserve(
    state: State, command: UnreserveByOperator, now_ns: int, settings: Settings
) -> Outcome:
    """Return the resources to the parent reservation or the unreserved pool.

    Refuses: UNKNOWN_AGENT, UNKNOWN_RESERVATION, STATIC_RESERVATION, OVER_CLAIMED, and
    RESOURCES_IN_USE unless `when_free` is set.
    """
    agent = state.agents.get(AgentId(command.agent_id))
    if agent is None:
        return _unknown(command.agent_id)
    known = find_reservation(agent, agent.reservations, command.reservation)
    if isinstance(known, Refused):
        return known
    if refused := check_dynamic(known):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    name = f"{agent.id} {known.id}"
    if command.when_free:
        ended = release_reservation(builder, state, agent, known)
        if not known.is_ending and (known.allocated or _holds_more(agent, known)):
            builder.events.append(ReservationEnding(agent.id, known.id))
        text = f"{name}: unreserved"
        if known.allocated:
            text += f"; {format_resources(known.allocated)} will follow when its tasks end"
        if held := [each.id for each in agent.volumes.values() if each.reservation == known.id]:
            text += f"; disk will follow when these volumes are destroyed: {', '.join(held[:5])}"
        return builder.decision(OperatorReply(text + describe_rescinded(ended)))
    resources = command.resources or known.resources
    closed = check_whole(agent.id, agent.total, resources) or make_room(
        builder, state, agent, known.id, resources
    )
    if isinstance(closed, Refused):
        return closed
    builder.events.append(ResourcesUnreserved(agent.id, known.id, resources))
    builder.mark_dirty(agent.id)
    to = known.parent or "the unreserved pool"
    text = f"{name}: {format_resources(resources)} returned to {to}"
    return builder.decision(OperatorReply(text + describe_rescinded(closed)))


def release_reservation(
    builder: DecisionBuilder, state: State, agent: Agent, known: Reservation
) -> list[Offer]:
    """Unreserve the unused part of a reservation, and return the offers rescinded for that.

    The remainder is released later. The reservation's refinements end with it.
    """
    for child in children_of(agent.reservations, known.id):
        builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, child.id), 0)
    closed = [
        each
        for each in offers_of(state, agent)
        if any(draw.reservation == known.id for draw in each.draws)
    ]
    close_offers(builder, state, [each.id for each in closed], send_rescind=True)
    idle = idle_of(state, agent)[known.id]
    idle = idle + sum_resources(part_of(each.resources, each.draws, known.id) for each in closed)
    if idle:
        builder.events.append(ResourcesUnreserved(agent.id, known.id, idle))
        builder.mark_dirty(agent.id)
        parent = agent.reservations.get(known.parent)
        if parent is not None and is_over(state, agent, parent, builder.now_ns):
            builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, parent.id), 0)
    return closed


def _holds_more(agent: Agent, known: Reservation) -> bool:
    """Return whether volumes or refinements keep the reservation alive even without tasks."""
    return any(children_of(agent.reservations, known.id)) or any(
        volume.reservation == known.id for volume in agent.volumes.values()
    )


def on_reservation_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Release a reservation that has expired or lost its framework. Otherwise reset the timer."""
    agent = state.agents.get(AgentId(key[0]))
    known = agent.reservations.get(key[1]) if agent is not None else None
    if agent is None or known is None or known.is_static:
        return
    if not is_over(state, agent, known, builder.now_ns):
        schedule_expiry(builder, agent, known)
    elif known.id.startswith(BOOKED) and agent.id in state.soft.unbooked:
        return  # The booking update will release it.
    elif any(
        isinstance(each, OfferMade) and each.offer.agent_id == agent.id for each in builder.soft
    ):
        # This tick's allocation pass may have just offered it.
        builder.set_timer(TimerKind.RESERVATION_EXPIRY, key, 0)
    else:
        release_reservation(builder, state, agent, known)


def schedule_expiry(builder: DecisionBuilder, agent: Agent, known: Reservation) -> None:
    """Set a timer for the reservation's expiry, if it has one."""
    if known.expires_ns:
        after_ns = known.expires_ns - builder.now_ns
        builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, known.id), after_ns)


def schedule_expiries(builder: DecisionBuilder, state: State) -> None:
    """Set a new leader's timers for all reservations."""
    for agent in state.agents.values():
        for known in agent.reservations.values():
            if is_over(state, agent, known, builder.now_ns):
                builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, known.id), 0)
            else:
                schedule_expiry(builder, agent, known)


def schedule_framework_release(
    builder: DecisionBuilder, state: State, framework_id: FrameworkId
) -> None:
    """Schedule the release of a removed framework's reservations."""
    for agent in state.agents.values():
        for known in agent.reservations.values():
            if known.framework_id == framework_id and not known.is_kept:
                builder.set_timer(TimerKind.RESERVATION_EXPIRY, (agent.id, known.id), 0)


def apply_reserved(state: State, event: ResourcesReserved) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    added = event.reservation
    if not agent.is_unreachable:
        if event.source:
            source = agent.reservations[event.source]
            credit_role(state.reserved, source.role, added.resources.quantities)
        charge_role(state.reserved, added.role, added.resources.quantities)
    agent.reservations_made += added.id not in agent.reservations
    reserve(agent.reservations, event, state.now_ns)
    state.soft.ledger = None


def apply_unreserved(state: State, event: ResourcesUnreserved) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    known = agent.reservations[event.reservation]
    if not agent.is_unreachable:
        amounts = event.resources.quantities
        credit_role(state.reserved, known.role, amounts)
        if known.parent:
            charge_role(state.reserved, agent.reservations[known.parent].role, amounts)
    unreserve(agent.reservations, event)
    state.soft.ledger = None


def apply_ending(state: State, event: ReservationEnding) -> None:
    agent = state.agents[AgentId(event.agent_id)]
    agent.reservations[event.reservation].is_ending = True


def find_agent(state: State, agent_id: str) -> Agent | Refused:
    agent = state.agents.get(AgentId(agent_id))
    if agent is None:
        return _unknown(agent_id)
    if agent.is_unreachable:
        return Refused(Reason.AGENT_UNREACHABLE, f"agent {agent_id} is unreachable")
    return agent


def _unknown(agent_id: str) -> Refused:
    return Refused(Reason.UNKNOWN_AGENT, f"agent {agent_id[:140]!r} is not known")


def make_room(
    builder: DecisionBuilder, state: State, agent: Agent, source: str, wanted: Resources
) -> list[Offer] | Refused:
    """Rescind offers until `wanted` is free in the reservation `source` ("" for unreserved)."""
    free = idle_of(state, agent)[source] if source else free_of(state, agent)
    closed: list[Offer] = []
    for offer in offers_of(state, agent):
        if free.contains(wanted):
            break
        part = part_of(offer.resources, offer.draws, source)
        if not offer.rival_of and part & wanted:
            closed += group_of(state, offer)
            free = free + part
    if not free.contains(wanted):
        return _refuse_room(state, agent, source, wanted, free)
    close_offers(builder, state, [each.id for each in closed], send_rescind=True)
    return closed


def _refuse_room(
    state: State, agent: Agent, source: str, wanted: Resources, free: Resources
) -> Refused:
    tasks = (state.tasks[key] for key in agent.tasks)
    users: list[str] = [
        each.key
        for each in tasks
        if not each.is_revocable and part_of(each.held, each.draws, source) & wanted
    ]
    where = f"reservation {source} of agent {agent.id}" if source else f"agent {agent.id}"
    text = f"{format_resources(free) or 'nothing'} is free in {where}, but the request needs "
    text += format_resources(wanted)
    users += [
        f"volume {each.id}"
        for each in agent.volumes.values()
        if each.reservation == source and each.held & wanted
    ]
    if not users:
        return Refused(Reason.OVER_CLAIMED, text)
    more = f" and {len(users) - USERS_NAMED_MAX} more" if len(users) > USERS_NAMED_MAX else ""
    text += f"; in use by {', '.join(users[:USERS_NAMED_MAX])}{more}"
    return Refused(Reason.RESOURCES_IN_USE, text)


def offers_of(state: State, agent: Agent) -> list[Offer]:
    """Return the agent's non-revocable offers. Revocable ones never conflict with a reservation."""
    offers = (state.soft.offers[each] for each in state.soft.offers_by_agent.get(agent.id, ()))
    return [offer for offer in offers if not offer.is_revocable]


def describe_rescinded(closed: list[Offer]) -> str:
    count = len(closed)
    return f"; {count} offer{'s' if count > 1 else ''} rescinded" if count else ""
