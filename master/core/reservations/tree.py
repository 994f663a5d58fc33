"""The tree of reservations on one agent, and the operations that change it.

A reservation is made from unreserved resources, or refines a parent reservation for a sub-role of
the parent's role. Each resource is in at most one reservation.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from master.allocator.role_tree import is_within
from master.core.decision_builder import DecisionBuilder
from master.core.events import ResourcesReserved, ResourcesUnreserved
from master.core.records import Agent
from master.core.reservations.records import Reservation
from master.core.reservations.volume_events import check_whole
from master.core.settings import Settings
from master.core.timers import TimerKind
from master.core.validation import check_reservable
from protocol.messages import values as wire
from protocol.messages.framework import Reserve
from protocol.messages.values import StaticReservation
from protocol.model.bounds import check_count, check_duration, check_labels, check_resources
from protocol.model.ids import check_id
from protocol.model.reasons import Reason
from protocol.resources import Resources, sum_resources
from protocol.support.decision import Refused

STATIC = "static:"  # Name prefix of static reservations.
ADOPTED = "adopted-"  # Name prefix of reservations for volumes adopted from an agent.
# Characters. An offer may list 100 reservations and must fit in half a frame.
LABEL_TOTAL_MAX = 1024
# Ranges and set items. This also bounds the fragmentation of the agent's remainder.
RESERVATION_PARTS_MAX = 64
BOOKED = "booked:"  # Name prefix of the reservations of bookings.

Reservations = dict[str, Reservation]


@dataclass(frozen=True, slots=True)
class Reserver:
    """The creator of a reservation: a framework or an operator."""

    principal: str
    framework_id: str = ""
    name_offset: int = 0  # Added to the number in a generated name; see `restore_offset`.


def plan_reserve(
    agent: Agent, reservations: Reservations, request: Reserve, reserver: Reserver, now_ns: int
) -> ResourcesReserved | Refused:
    """Return the event for a reserve request. The caller checks that the resources are available.

    Resources taken from a reservation for a sub-role form a refinement. For any other role, they
    leave, in one step, every enclosing reservation whose role is not an ancestor of the new role.

    Refuses: BAD_RESOURCES for part of an indivisible resource, UNKNOWN_RESERVATION,
    STATIC_RESERVATION, OTHER_RESERVATION, RESERVATION_ENDING.
    """
    parent = check_whole(agent.id, agent.total, request.resources) or _parent_for(
        reservations, request.source, request.role
    )
    if isinstance(parent, Refused):
        return parent
    made = Reservation(
        id=request.reservation or _new_name(agent, reservations, reserver.name_offset),
        role=request.role,
        parent=parent,
        principal=reserver.principal,
        framework_id=reserver.framework_id,
        labels=request.labels,
        expires_ns=now_ns + request.ttl_ns if request.ttl_ns else 0,
        is_kept=request.is_kept,
    )
    known = reservations.get(made.id)
    if known is not None and (refused := _check_alike(agent, known, made)):
        return refused
    return ResourcesReserved(agent.id, made.to_wire(request.resources), request.source)


def check_reserve(request: Reserve, count: int, settings: Settings) -> Refused | None:
    """Validate a reserve request for an agent that has `count` reservations."""
    name = request.reservation
    if name and ((error := check_id(name)) or name.startswith((STATIC, ADOPTED, BOOKED))):
        error = error or f"the prefixes {STATIC} {ADOPTED} {BOOKED} are for internal use"
        return Refused(Reason.BAD_ID, f"reservation {name[:140]!r}: {error}")
    return (
        check_reservable(request.role)
        or check_resources(f"a reservation for {request.role}", request.resources)
        or check_labels(request.labels)
        or check_offer_footprint(
            f"a reservation for {request.role}", request.labels, request.resources
        )
        or check_duration("reservation TTL", request.ttl_ns, settings.ttl_max_ns)
        or check_count("reservations on the agent", count + 1, settings.agent_reservations_max)
    )


def find_reservation(agent: Agent, reservations: Reservations, name: str) -> Reservation | Refused:
    """Look up a reservation by name. Refuses: UNKNOWN_RESERVATION."""
    found = reservations.get(name)
    if found is None:
        text = f"agent {agent.id} has no reservation {name[:140]!r}"
        return Refused(Reason.UNKNOWN_RESERVATION, text)
    return found


def check_offer_footprint(
    subject: str, labels: Iterable[wire.Label], resources: Resources
) -> Refused | None:
    """Bound the labels and ranges, which every offer of the agent repeats."""
    size = sum(len(each.name) + len(each.value) for each in labels)
    parts = sum(map(len, (*resources.ranges.values(), *resources.sets.values())))
    return check_count(
        f"characters in the labels of {subject}", size, LABEL_TOTAL_MAX
    ) or check_count(f"ranges and items in {subject}", parts, RESERVATION_PARTS_MAX)


def check_dynamic(reservation: Reservation) -> Refused | None:
    """Refuse to change a static reservation."""
    if not reservation.is_static:
        return None
    text = f"{reservation.id} is set by its agent's configuration; change it there"
    return Refused(Reason.STATIC_RESERVATION, text)


def add_reservation(builder: DecisionBuilder, event: ResourcesReserved) -> None:
    """Add the event, and set a timer if the reservation expires."""
    builder.events.append(event)
    expires_ns = event.reservation.expires_ns
    key = (event.agent_id, event.reservation.id)
    if expires_ns:
        builder.set_timer(TimerKind.RESERVATION_EXPIRY, key, expires_ns - builder.now_ns)


def reserve(reservations: Reservations, event: ResourcesReserved, now_ns: int) -> None:
    """Add resources to a reservation, creating it if necessary."""
    added = event.reservation
    known = reservations.get(added.id)
    if known is None:
        known = reservations[added.id] = _reservation_of(added, now_ns)
    known.resources = known.resources + added.resources
    known.expires_ns, known.is_kept = added.expires_ns, added.is_kept
    if event.source:
        source = reservations[event.source]
        source.resources = source.resources - added.resources
        _drop_empty(reservations, source)


def unreserve(reservations: Reservations, event: ResourcesUnreserved) -> None:
    """Move resources from a reservation to its parent, or unreserve them if it has none."""
    known = reservations[event.reservation]
    known.resources = known.resources - event.resources
    if known.parent:
        parent = reservations[known.parent]
        parent.resources = parent.resources + event.resources
    _drop_empty(reservations, known)


def rebuild_reservations(
    agent: Agent | None, total: Resources, static: Iterable[StaticReservation]
) -> Reservations:
    """Return the agent's reservations after applying this total and these static reservations.

    Raises: ValueError if the existing dynamic reservations no longer fit.
    """
    before = {} if agent is None else agent.reservations
    after: Reservations = {
        STATIC + each.role: _static_of(before, each.role, each.resources) for each in static
    }
    for known in before.values():
        if not known.is_static:
            after[known.id] = replace(known)
        elif known.id not in after and agent is not None and _is_needed(agent, known):
            after[known.id] = replace(known, resources=sum_resources(_refined(before, known.id)))
    for known in after.values():
        if known.is_static:
            try:
                known.resources = known.resources - sum_resources(_refined(before, known.id))
            except ValueError:
                raise ValueError(f"{known.id} is smaller than its refinements") from None
    rest = total
    for known in after.values():
        if not rest.contains(known.resources):
            raise ValueError(f"that is too little for reservation {known.id}")
        rest = rest - known.resources
    return after


def depth_first(reservations: Reservations) -> list[Reservation]:
    """Sort reservations by descending depth, then by name."""
    return sorted(reservations.values(), key=lambda each: (-depth_of(reservations, each), each.id))


def depth_of(reservations: Mapping[str, Reservation], reservation: Reservation) -> int:
    """Return the number of the reservation's ancestors."""
    return sum(1 for _ in stack_of(reservations, reservation)) - 1


def stack_of(
    reservations: Mapping[str, Reservation], reservation: Reservation
) -> Iterator[Reservation]:
    """Yield the reservation and then its ancestors."""
    yield reservation
    while reservation.parent:
        reservation = reservations[reservation.parent]
        yield reservation


def children_of(reservations: Mapping[str, Reservation], name: str) -> Iterator[Reservation]:
    """Return the direct refinements of a reservation."""
    return (each for each in reservations.values() if each.parent == name)


def _new_name(agent: Agent, reservations: Reservations, offset: int) -> str:
    number = offset + agent.reservations_made + 1
    while f"r{number}" in reservations:
        number += 1
    return f"r{number}"


def _parent_for(reservations: Reservations, source: str, role: str) -> str | Refused:
    """Return the parent for a reservation that takes resources from `source` for this role."""
    if not source:
        return ""
    if source not in reservations:
        text = f"source reservation {source[:140]!r} does not exist"
        return Refused(Reason.UNKNOWN_RESERVATION, text)
    for each in stack_of(reservations, reservations[source]):
        if role != each.role and is_within(role, each.role):
            return each.id
        if refused := check_dynamic(each):
            return refused
    return ""


def _check_alike(agent: Agent, known: Reservation, made: Reservation) -> Refused | None:
    if known.is_ending:
        text = f"reservation {known.id} of agent {agent.id} is ending"
        return Refused(Reason.RESERVATION_ENDING, text)
    for subject in ("role", "parent", "principal", "framework_id", "labels"):
        ours, theirs = getattr(known, subject), getattr(made, subject)
        if ours != theirs:
            text = (
                f"agent {agent.id} already has a reservation {known.id} for role {known.role}; "
                f"it differs in its {subject.replace('_', ' ')}, so choose another name"
            )
            return Refused(Reason.OTHER_RESERVATION, text)
    return None


def _reservation_of(added: wire.Reservation, now_ns: int) -> Reservation:
    return Reservation(
        id=added.id,
        role=added.role,
        parent=added.parent,
        principal=added.principal,
        framework_id=added.framework_id,
        labels=added.labels,
        made_ns=now_ns,
    )


def _static_of(before: Reservations, role: str, resources: Resources) -> Reservation:
    name = STATIC + role
    known = before.get(name) or Reservation(id=name, role=role, is_static=True)
    return replace(known, resources=resources)


def _refined(reservations: Reservations, name: str) -> Iterator[Resources]:
    """Yield the resources of all of a reservation's descendants."""
    for child in children_of(reservations, name):
        yield child.resources
        yield from _refined(reservations, child.id)


def _is_needed(agent: Agent, known: Reservation) -> bool:
    return (
        bool(known.allocated)
        or any(children_of(agent.reservations, known.id))
        or any(each.reservation == known.id for each in agent.volumes.values())
    )


def _drop_empty(reservations: Reservations, known: Reservation) -> None:
    """Delete an empty reservation, and any ancestors that this leaves empty."""
    while not (known.resources or known.is_static or any(children_of(reservations, known.id))):
        del reservations[known.id]
        if not known.parent:
            return
        known = reservations[known.parent]
