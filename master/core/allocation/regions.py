"""Regions: agents far from the masters are for those frameworks that know of regions."""

from collections.abc import Iterable

from master.core.records import Agent
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.values import Constraint
from protocol.model.ids import FrameworkId

REGION = "region"  # the attribute of agents that names it


def region_of(agent: Agent) -> str:
    """Return where an agent says it is; one that says nothing is where the masters are."""
    return next((each.value for each in agent.attributes if each.name == REGION), "")


def is_remote(agent: Agent, settings: Settings) -> bool:
    """Whether an agent is in another region than the masters."""
    return bool(settings.region) and region_of(agent) not in ("", settings.region)


def is_aware(
    state: State, framework_id: FrameworkId, role: str, asked: Iterable[Constraint] = ()
) -> bool:
    """Whether a framework has said that it knows of regions, or chooses among them."""
    soft = state.soft
    if framework_id in soft.travellers or any(each.attribute == REGION for each in asked):
        return True
    return any(
        constraint.attribute == REGION
        for each in soft.filters.get(framework_id, ())
        if each.role in ("", role)
        for constraint in each.constraints
    )


def is_far(state: State, settings: Settings, seer: tuple[FrameworkId, str], agent: Agent) -> bool:
    """Whether an agent is not for a framework in a role, since it is in another region."""
    return is_remote(agent, settings) and not is_aware(state, *seer)
