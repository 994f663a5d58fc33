"""Spare: what of agents nobody misses now, what of it is lent, and what is too much of that."""

from collections.abc import Iterator

from master.core.records import Agent, Offer, Task
from master.core.state import State, offered_of
from protocol.messages.framework import Revocable
from protocol.model.ids import AgentId, FrameworkId
from protocol.resources import EMPTY, Resources

LENT = ("cpus", "mem")  # what a machine can take from a running process at once


def spare_of(state: State, agent_id: AgentId, given: Resources = EMPTY) -> Resources:
    """Return what can be lent of an agent beside what is, and what is `given` just now."""
    agent = state.agents.get(agent_id)
    if agent is None or agent_id not in state.soft.lenders or not agent.is_active:
        return EMPTY
    used = (agent.allocated, offered_of(state, agent_id), given, agent.borrowed)
    left = _room(state, agent)
    for name in LENT:
        taken = sum(each.scalars.get(name, 0) for each in used)
        taken += sum(each.resources.scalars.get(name, 0) for each in lent_offers(state, agent_id))
        left[name] -= taken
    return Resources({name: amount for name, amount in left.items() if amount > 0})


def excess_of(state: State, agent: Agent, *, is_all: bool = False) -> dict[str, int]:
    """Return how much more is lent of an agent than nobody misses.

    Tasks that are going count only if all do. Nothing is missed before the agent has said what of
    it is slack: a new leader does not know.
    """
    offers = lent_offers(state, agent.id)
    if not (agent.borrowed or offers) or agent.id not in state.soft.slack:
        return {}
    left = _room(state, agent)
    lent = [agent.borrowed, *(offer.resources for offer in offers)]
    excess = {}
    for name in LENT:
        taken = sum(each.scalars.get(name, 0) for each in lent) + agent.allocated.scalars.get(
            name, 0
        )
        if taken > left[name]:
            excess[name] = taken - left[name]
    if excess and not is_all:
        for task in borrowers_of(state, agent):
            if is_going(state, task):
                cover(excess, task.held)
    return excess


def cover(excess: dict[str, int], resources: Resources) -> None:
    """Take off an excess what these resources make up of it."""
    for name, amount in resources.scalars.items():
        if name in excess:
            excess[name] -= amount
            if excess[name] <= 0:
                del excess[name]


def lent_offers(state: State, agent_id: AgentId) -> list[Offer]:
    """Return the open offers of what is revocable of an agent, oldest first."""
    offers = (state.soft.offers[each] for each in state.soft.offers_by_agent.get(agent_id, ()))
    return [offer for offer in offers if offer.is_revocable]


def borrowers_of(state: State, agent: Agent) -> Iterator[Task]:
    """Return the revocable tasks of an agent."""
    if agent.borrowed:
        yield from (task for key in agent.tasks if (task := state.tasks[key]).is_revocable)


def is_going(state: State, task: Task) -> bool:
    """Whether a task is to end already."""
    return task.kill is not None or task.key in state.soft.reclaims


def takes_only_lent(state: State, framework_id: FrameworkId) -> bool:
    """Whether a framework wants nothing that it could keep."""
    return state.soft.takers.get(framework_id) is Revocable.ONLY


def _room(state: State, agent: Agent) -> dict[str, int]:
    """Return what an agent has in all, with what its tasks hold and do not use counted twice."""
    slack, held = state.soft.slack.get(agent.id, EMPTY).scalars, agent.allocated.scalars
    return {
        name: agent.total.scalars.get(name, 0) + min(slack.get(name, 0), held.get(name, 0))
        for name in LENT
    }
