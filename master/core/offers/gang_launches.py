"""Splits an accept that launches a gang into the parts for each agent."""

from collections.abc import Sequence
from typing import NamedTuple

from master.core.offers.accept import BYTES_MAX
from master.core.records import Offer
from protocol.messages.framework import Accept, LaunchTask, Operation
from protocol.model.bounds import check_count
from protocol.model.description_size import estimate_description_bytes
from protocol.model.reasons import Reason
from protocol.support.decision import Refused


class AgentPart(NamedTuple):
    """The offers of one agent, and the operations that use them."""

    offers: list[Offer]
    operations: list[Operation]


def is_gang_launch(accept: Accept) -> bool:
    """Return whether a launch of the accept names its agent."""
    return any(isinstance(each, LaunchTask) and each.agent_id for each in accept.operations)


def split_by_agent(accept: Accept, offers: Sequence[Offer]) -> list[AgentPart] | Refused:
    """Group the offers and launches by agent. Refuses: MIXED_OFFERS, NO_OFFERS, TOO_MANY."""
    if not is_gang_launch(accept):
        return [AgentPart(list(offers), list(accept.operations))]
    if len({(each.role, each.is_revocable) for each in offers}) > 1:
        text = "the offers of a gang must have one role, and be all revocable or all regular"
        return Refused(Reason.MIXED_OFFERS, text)
    parts: dict[str, AgentPart] = {}
    for offer in offers:
        parts.setdefault(offer.agent_id, AgentPart([], [])).offers.append(offer)
    size_bytes = 0
    for operation in accept.operations:
        if not isinstance(operation, LaunchTask) or not operation.agent_id:
            text = "every operation of a gang must be a launch that names its agent"
            return Refused(Reason.MIXED_OFFERS, text)
        if operation.agent_id not in parts:
            task, agent = operation.description.task_id[:140], operation.agent_id[:140]
            text = f"task {task!r} names agent {agent!r}, but the accept has no offer of that agent"
            return Refused(Reason.NO_OFFERS, text)
        parts[operation.agent_id].operations.append(operation)
        size_bytes += estimate_description_bytes(operation.description)
    return check_count("description bytes in one accept", size_bytes, BYTES_MAX) or [
        *parts.values()
    ]
