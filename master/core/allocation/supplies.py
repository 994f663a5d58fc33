"""Computes the resources that agents can offer."""

from collections.abc import Iterable

from master.allocator.supply import ReservedSupply, Supply
from master.core.allocation.candidates import Candidates
from master.core.records import Agent
from master.core.reservations.volume_events import users_of
from master.core.state import State, free_of, idle_of, without_busy_ports
from protocol.model.ids import AgentId
from protocol.resources import EMPTY


def offerable_supplies(
    state: State, agent_ids: Iterable[AgentId], candidates: Candidates
) -> list[Supply]:
    """Return the supplies that are worth offering."""
    supplies = (
        supply_of(state, agent)
        for agent in _active_agents(state, agent_ids)
        if agent.reservations or _has_unallocated_cpus(agent)
    )
    return [
        each for each in supplies if each.reserved or candidates.is_worth_offering(each.resources)
    ]


def limit_supplies(
    state: State, agent_ids: tuple[AgentId, ...], candidates: Candidates, supplies_max: int
) -> tuple[AgentId, ...]:
    """Return the first agents, up to and including `supplies_max` with something to offer."""
    if len(agent_ids) > supplies_max:
        found = 0
        for count, agent_id in enumerate(agent_ids, start=1):
            found += len(offerable_supplies(state, (agent_id,), candidates))
            if found == supplies_max:
                return agent_ids[:count]
    return agent_ids


def active_supplies(state: State, agent_ids: Iterable[AgentId]) -> list[Supply]:
    """Return the supplies of the active agents."""
    return [supply_of(state, agent) for agent in _active_agents(state, agent_ids)]


def _active_agents(state: State, agent_ids: Iterable[AgentId]) -> list[Agent]:
    """Return the connected, active agents. A disconnected agent may have been removed."""
    agents = (state.agents[each] for each in agent_ids if each in state.soft.agent_links)
    return [agent for agent in agents if agent.is_active and agent.id not in state.soft.stopping]


def _has_unallocated_cpus(agent: Agent) -> bool:
    """Return False for a full agent, which is the usual state after an accept."""
    return agent.total.scalars.get("cpus", 0) > agent.allocated.scalars.get("cpus", 0)


def supply_of(state: State, agent: Agent) -> Supply:
    """Return the agent's offerable resources, both unreserved and by reservation."""
    free = without_busy_ports(state, agent, free_of(state, agent))
    if not agent.reservations:
        return Supply(agent.id, free)
    volumes = _free_volumes(state, agent) if agent.volumes else {}
    reserved_parts = []
    for name, idle in idle_of(state, agent).items():
        known = agent.reservations[name]
        offerable = EMPTY if known.is_ending else without_busy_ports(state, agent, idle)
        if offerable or name in volumes:
            reserved_parts.append(
                ReservedSupply(name, known.role, offerable, *volumes.get(name, ((), 0)))
            )
    return Supply(agent.id, free, tuple(reserved_parts))


def _free_volumes(state: State, agent: Agent) -> dict[str, tuple[tuple[str, ...], int]]:
    """Return the names and total size of the offerable volumes, by reservation."""
    offered: dict[str, None] = {}
    for offer_id in state.soft.offers_by_agent.get(agent.id, ()):
        offered |= dict.fromkeys(state.soft.offers[offer_id].volumes)
    free: dict[str, tuple[tuple[str, ...], int]] = {}
    for name, volume in agent.volumes.items():
        if volume.is_doomed or not volume.kept_bytes or name in offered:
            continue
        if volume.is_shared or not users_of(state, agent, name):
            names, size_bytes = free.get(volume.reservation, ((), 0))
            free[volume.reservation] = ((*names, name), size_bytes + volume.held_bytes)
    return free
