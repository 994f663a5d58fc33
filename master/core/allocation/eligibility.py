"""Decides whether an agent is eligible for a request, regardless of its free resources.

Offers, transactions, preemption and `explain` share this check, so a task is never preempted for a
request that could not be offered its agent.
"""

from enum import Enum

from master.allocator.demand import Want
from master.core.allocation.regions import is_aware, is_remote
from master.core.allocation.scarce import asks_for, filters_ask_for, scarce_of
from master.core.frameworks.filters import is_filtered
from master.core.records import Agent
from master.core.settings import Settings
from master.core.state import State
from protocol.constraints import is_admitted
from protocol.model.ids import AgentId, FrameworkId
from protocol.resources import Resources

FrameworkRole = tuple[FrameworkId, str]  # A framework and one of its roles.


class Obstacle(Enum):
    """Reasons why an agent is ineligible, in the order in which they are checked."""

    SCARCE = "the agent has a scarce resource that the framework did not request"
    CONSTRAINED = "the agent does not satisfy the request's constraints"
    OTHER_REGION = "the agent is remote and the framework is not region-aware"
    FILTERED = "the framework's offer filters exclude the agent"


def obstacle_of(
    state: State,
    settings: Settings,
    claim: FrameworkRole,
    agent: Agent,
    want: Want | None,
    *,
    has_reservation: bool = False,
) -> Obstacle | None:
    """Return why the agent is ineligible, or None. `want` is None if the framework has no request.

    If the role `has_reservation` on the agent, the scarce-resource restriction does not apply.
    """
    framework_id, role = claim
    filters = state.soft.filters.get(framework_id, ())
    constraints = () if want is None else want.constraints
    if not has_reservation and (scarce := scarce_of(agent, settings.scarce_resources)):
        is_asked_for = want is not None and asks_for(scarce, want.amounts)
        if not (is_asked_for or filters_ask_for(scarce, filters, role)):
            return Obstacle.SCARCE
    if constraints and not is_admitted(constraints, agent.id, agent):
        return Obstacle.CONSTRAINED
    if is_remote(agent, settings) and not is_aware(state, framework_id, role, constraints):
        return Obstacle.OTHER_REGION
    if filters and is_filtered(filters, role, agent, agent.total):
        return Obstacle.FILTERED
    return None


def declined_of(
    state: State, claim: FrameworkRole, agent_id: AgentId, now_ns: int
) -> Resources | None:
    """Return the resources in the framework's unexpired decline filter for the agent, if any."""
    framework_id, role = claim
    refusal = state.soft.refusals.get(framework_id, {}).get((role, agent_id))
    return refusal.resources if refusal is not None and refusal.until_ns > now_ns else None
