"""Suitable: which agents are for what a framework wants, however much of them is free.

Offers, transactions, preemption and explanations ask here: no task may end for a want that its
agent would not be offered to.
"""

from enum import Enum

from master.allocator.demand import Want
from master.core.allocation.regions import is_aware, is_remote
from master.core.allocation.scarce import asks_for, do_ask_for, scarce_of
from master.core.frameworks.filters import is_filtered
from master.core.records import Agent
from master.core.settings import Settings
from master.core.state import State
from protocol.constraints import is_admitted
from protocol.model.ids import AgentId, FrameworkId
from protocol.resources import Resources

Taker = tuple[FrameworkId, str]  # and the role in which it takes


class Obstacle(Enum):
    """Why an agent is not for somebody; the order is that in which they are looked for."""

    SCARCE = "it is kept for those who ask for what few agents have"
    CONSTRAINED = "it is not where the task is to be"
    OTHER_REGION = "the framework does not know of regions"
    FILTERED = "the framework cannot use it, as it said when it subscribed"


def obstacle_of(
    state: State,
    settings: Settings,
    taker: Taker,
    agent: Agent,
    want: Want | None,
    *,
    is_opened: bool = False,
) -> Obstacle | None:
    """Return what keeps an agent from a want; None for the want of who never said what it wants.

    `is_opened`: a reservation opens its agent to its role, whatever is scarce there.
    """
    framework_id, role = taker
    filters = state.soft.filters.get(framework_id, ())
    constraints = () if want is None else want.constraints
    if not is_opened and (scarce := scarce_of(agent, settings.scarce_resources)):
        is_asked_for = want is not None and asks_for(scarce, want.amounts)
        if not (is_asked_for or do_ask_for(scarce, filters, role)):
            return Obstacle.SCARCE
    if constraints and not is_admitted(constraints, agent.id, agent):
        return Obstacle.CONSTRAINED
    if is_remote(agent, settings) and not is_aware(state, framework_id, role, constraints):
        return Obstacle.OTHER_REGION
    if filters and is_filtered(filters, role, agent, agent.total):
        return Obstacle.FILTERED
    return None


def refused_of(state: State, taker: Taker, agent_id: AgentId, now_ns: int) -> Resources | None:
    """Return what a framework has refused of an agent, as long as that holds."""
    framework_id, role = taker
    refusal = state.soft.refusals.get(framework_id, {}).get((role, agent_id))
    return refusal.resources if refusal is not None and refusal.until_ns > now_ns else None
