"""Restricts agents outside the masters' region to region-aware frameworks."""

from collections.abc import Iterable

from master.core.records import Agent
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.values import Constraint
from protocol.model.ids import FrameworkId

REGION = "region"  # The agent attribute that names the region.


def region_of(agent: Agent) -> str:
    """Return the agent's region. An empty result counts as the masters' region."""
    return next((each.value for each in agent.attributes if each.name == REGION), "")


def is_remote(agent: Agent, settings: Settings) -> bool:
    """Return whether the agent is outside the masters' region."""
    return bool(settings.region) and region_of(agent) not in ("", settings.region)


def is_aware(
    state: State, framework_id: FrameworkId, role: str, asked: Iterable[Constraint] = ()
) -> bool:
    """Return whether a framework declared itself region-aware or has a constraint on the region."""
    soft = state.soft
    if framework_id in soft.travellers or any(each.attribute == REGION for each in asked):
        return True
    return any(
        constraint.attribute == REGION
        for each in soft.filters.get(framework_id, ())
        if each.role in ("", role)
        for constraint in each.constraints
    )


def is_out_of_region(
    state: State, settings: Settings, claim: tuple[FrameworkId, str], agent: Agent
) -> bool:
    """Return whether the agent is remote and the framework is not region-aware in this role."""
    return is_remote(agent, settings) and not is_aware(state, *claim)
