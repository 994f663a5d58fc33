"""Leader-local state of inverse offers and of the frameworks' responses."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from protocol.model.ids import AgentId, FrameworkId, OfferId, TaskId


@dataclass(frozen=True, slots=True)
class Inverse:
    """A request that a framework vacate an agent, or stop specific tasks, by a given time."""

    id: OfferId
    framework_id: FrameworkId
    agent_id: AgentId
    unavailable_ns: int
    available_ns: int  # 0 if unknown.
    booking: str = ""  # The booking that needs the resources of `tasks`; empty for a drain.
    tasks: tuple[TaskId, ...] = ()
    may_stay: bool = False  # The tasks will not be killed.
    is_accepted: bool = False
    is_declined: bool = False
    again_ns: int = 0  # Time at which a declined inverse offer is sent again.


@dataclass(slots=True)
class InverseOfferState:
    """The open inverse offers, at most one per framework and agent."""

    inverse: dict[OfferId, Inverse] = field(default_factory=dict)
    by_agent: dict[AgentId, dict[FrameworkId, OfferId]] = field(default_factory=dict)
    made: int = 0
    # Connected frameworks that accept inverse offers.
    takers: dict[FrameworkId, None] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class InverseMade:
    inverse: Inverse


@dataclass(frozen=True, slots=True)
class InverseAnswered:
    offer_id: OfferId
    is_accepted: bool
    again_ns: int


@dataclass(frozen=True, slots=True)
class InverseClosed:
    """The framework vacated the agent, no longer has to, or disconnected."""

    offer_id: OfferId


@dataclass(frozen=True, slots=True)
class InverseSupportSet:
    """Records whether a connected framework accepts inverse offers."""

    framework_id: FrameworkId
    takes_inverse: bool


InverseOfferEvent: TypeAlias = InverseMade | InverseAnswered | InverseClosed | InverseSupportSet


def apply_inverse_made(asked: InverseOfferState, event: InverseMade) -> None:
    inverse = event.inverse
    of_agent = asked.by_agent.setdefault(inverse.agent_id, {})
    assert inverse.framework_id not in of_agent
    of_agent[inverse.framework_id] = inverse.id
    asked.inverse[inverse.id] = inverse
    asked.made += 1


def apply_inverse_answered(asked: InverseOfferState, event: InverseAnswered) -> None:
    inverse = asked.inverse[event.offer_id]
    asked.inverse[event.offer_id] = replace(
        inverse,
        is_accepted=event.is_accepted,
        is_declined=not event.is_accepted,
        again_ns=event.again_ns,
    )


def apply_inverse_closed(asked: InverseOfferState, event: InverseClosed) -> None:
    inverse = asked.inverse.pop(event.offer_id)
    of_agent = asked.by_agent[inverse.agent_id]
    del of_agent[inverse.framework_id]
    if not of_agent:
        del asked.by_agent[inverse.agent_id]


def apply_inverse_support_set(asked: InverseOfferState, event: InverseSupportSet) -> None:
    """Update the framework's support and close its inverse offers, so that they are sent again."""
    if event.takes_inverse:
        asked.takers[event.framework_id] = None
    else:
        asked.takers.pop(event.framework_id, None)
    for inverse in tuple(asked.inverse.values()):
        if inverse.framework_id == event.framework_id:
            apply_inverse_closed(asked, InverseClosed(inverse.id))


APPLY: dict[type, Callable[[InverseOfferState, Any], None]] = {
    InverseMade: apply_inverse_made,
    InverseAnswered: apply_inverse_answered,
    InverseClosed: apply_inverse_closed,
    InverseSupportSet: apply_inverse_support_set,
}
