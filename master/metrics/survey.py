"""Surveys all agents for a scrape, a few at a time."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from master.core.records import Agent
from master.core.state import State, charge
from master.core.views.listings import eligibility_of
from master.core.views.totals import AgentTotals
from observability.metrics.pacer import Pacer
from observability.metrics.tables import Labels
from observability.metrics.topology import AgentSeries, Place, Topology
from observability.metrics.usage import AgentReport
from protocol.resources import Resources

RACK_ATTRIBUTE = "rack"
AGENTS_PER_BATCH = 12


class _Entry(NamedTuple):
    """An agent's contribution, which is valid while its first three fields are unchanged."""

    agent: Agent
    held: Resources
    state: str
    place: Labels
    capacity: dict[str, int]
    allocated: dict[str, int]
    series: AgentSeries


@dataclass(slots=True)
class Survey:
    """The result of one pass over the agents."""

    totals: AgentTotals = field(default_factory=AgentTotals)
    topology: Topology = field(default_factory=Topology)


class AgentSurveyor:
    """Surveys the agents, and reuses the rows of those that have not changed."""

    def __init__(self, zone_attribute: str) -> None:
        self._zone_attribute = zone_attribute
        self._entries: dict[str, _Entry] = {}

    async def survey(
        self, state: State, reports: Mapping[str, AgentReport], pacer: Pacer
    ) -> Survey:
        """Return the agents' totals and topology. `reports` holds their latest usage."""
        found = Survey()
        entries: dict[str, _Entry] = {}
        topology = found.topology
        async for batch in pacer.batches(list(state.agents.values()), AGENTS_PER_BATCH):
            rows = []
            for agent in batch:
                found.totals.add(state, agent)
                entry = entries[agent.id] = self._entry_of(agent)
                rack = topology.racks.get(entry.place) or topology.racks.setdefault(
                    entry.place, Place()
                )
                charge(rack.capacity, entry.capacity)
                charge(rack.allocated, entry.allocated)
                if report := reports.get(agent.id):
                    rack.cpus_micro += report.cpus_micro
                    rack.working_set_bytes += report.working_set_bytes
                rows.append((entry.series, report))
            topology.add_agents(rows)
        self._entries = entries
        async for racks in pacer.batches(topology.racks.items(), AGENTS_PER_BATCH):
            for labels, rack in racks:
                zone = topology.zones.setdefault(labels[:1], Place())
                charge(zone.capacity, rack.capacity)
                charge(zone.allocated, rack.allocated)
                zone.cpus_micro += rack.cpus_micro
                zone.working_set_bytes += rack.working_set_bytes
        return found

    def _entry_of(self, agent: Agent) -> _Entry:
        state = "unreachable" if agent.is_unreachable else eligibility_of(agent)
        entry = self._entries.get(agent.id)
        if (
            entry
            and entry.agent is agent
            and entry.held is agent.allocated
            and entry.state == state
        ):
            return entry
        place = locate(agent, self._zone_attribute)
        allocated = {} if agent.is_unreachable else agent.allocated.scalars
        capacity = agent.total.scalars
        if state != "active":
            capacity = dict.fromkeys(capacity, 0) | allocated
        series = AgentSeries((agent.id, agent.hostname, *place, state), capacity, allocated)
        return _Entry(agent, agent.allocated, state, place, capacity, allocated, series)


def locate(agent: Agent, zone_attribute: str) -> tuple[str, str]:
    """Return an agent's zone and rack. Each is empty if the agent lacks the attribute."""
    attributes = {each.name: each.value for each in agent.attributes}
    return attributes.get(zone_attribute, ""), attributes.get(RACK_ATTRIBUTE, "")
