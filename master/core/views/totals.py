"""Cluster-wide totals for metrics."""

from dataclasses import dataclass, field

from master.core.records import Agent
from master.core.state import State, charge
from master.core.views.listings import agent_state, framework_state, view_roles
from protocol.messages.operator import RoleView

Amounts = dict[str, int]
AGENT_STATES = ("connected", "disconnected", "unreachable")
VOLUME_STATES = ("creating", "ready", "resizing", "destroying")


@dataclass(frozen=True, slots=True)
class Totals:
    """Cluster-wide totals. Amounts use the units of `Resources.scalars`."""

    capacity: Amounts  # Total of all reachable agents.
    allocated: Amounts
    offered: Amounts
    reserved: Amounts  # The reserved portion of the capacity, whether in use or not.
    borrowed: Amounts  # Used by revocable tasks; not included in the other amounts.
    slack: Amounts  # Allocated but unused, as estimated by the agents.
    agents: dict[str, int]  # Counts by state, as are the next three fields.
    volumes: dict[str, int]
    frameworks: dict[str, int]
    tasks: dict[str, int]
    tasks_ended: dict[str, int]  # Cumulative.
    offers: int
    roles: tuple[RoleView, ...]
    backed_off: int  # Frameworks that are backed off in at least one role.
    agents_held: int  # Timed-out agents that the mass-failure guard is holding.
    offers_taken: int  # Shared offers lost to another framework under this leader.
    placements: dict[str, int]  # Transaction placements under this leader, by outcome.
    reclaims: int  # Tasks that have a preemption notice and have not ended.


@dataclass(slots=True)
class AgentTotals:
    """The sums over agents, which a caller can accumulate a few agents at a time."""

    # An agent that gets no new tasks counts only with the resources that its tasks hold.
    capacity: Amounts = field(default_factory=dict)
    unavailable: dict[str, Amounts] = field(default_factory=dict)  # The rest, by agent state.
    borrowed: Amounts = field(default_factory=dict)
    slack: Amounts = field(default_factory=dict)
    states: dict[str, int] = field(default_factory=lambda: dict.fromkeys(AGENT_STATES, 0))
    volumes: dict[str, int] = field(default_factory=lambda: dict.fromkeys(VOLUME_STATES, 0))

    def add(self, state: State, agent: Agent) -> None:
        """Count one agent."""
        total = agent.total.quantities
        if agent.is_unreachable:
            charge(self.unavailable.setdefault("unreachable", {}), total)
        elif agent.is_active:
            charge(self.capacity, total)
        else:
            charge(self.capacity, dict.fromkeys(total, 0) | agent.allocated.quantities)
            idle = agent.total - agent.allocated
            charge(self.unavailable.setdefault("inactive", {}), idle.quantities)
        charge(self.borrowed, agent.borrowed.scalars)
        if slack := state.soft.slack.get(agent.id):
            charge(self.slack, slack.scalars)
        name = agent_state(state, agent)
        self.states[name] = self.states.get(name, 0) + 1
        for volume in agent.volumes.values():
            self.volumes[volume.state.name.lower()] += 1


def totals(
    state: State, excludes: frozenset[str] = frozenset(), agents: AgentTotals | None = None
) -> Totals:
    """Compute the totals, with the sums in `agents` if given. Shares ignore `excludes`."""
    allocated: Amounts = {}
    for amounts in state.allocated.values():
        charge(allocated, amounts)
    offered: Amounts = {}
    for by_role in state.soft.offered.values():
        for amounts in by_role.values():
            charge(offered, amounts)
    reserved: Amounts = {}
    for amounts in state.reserved.values():
        charge(reserved, amounts)
    if agents is None:
        agents = AgentTotals()
        for agent in state.agents.values():
            agents.add(state, agent)
    frameworks = dict.fromkeys(("connected", "disconnected", "left", "removed"), 0)
    for framework in state.frameworks.values():
        frameworks[framework_state(framework)] += 1
    return Totals(
        capacity=dict(state.capacity),
        allocated=allocated,
        offered=offered,
        reserved=reserved,
        borrowed=agents.borrowed,
        slack=agents.slack,
        agents=agents.states,
        volumes=agents.volumes,
        frameworks=frameworks,
        tasks=dict(state.task_counts),
        tasks_ended=dict(state.ended_counts),
        offers=len(state.soft.offers),
        roles=view_roles(state, excludes=excludes),
        offers_taken=state.soft.offers_taken,
        placements={
            "committed": state.soft.placements_made,
            "conflict": state.soft.placements_lost,
        },
        reclaims=len(state.soft.reclaims),
        backed_off=sum(
            any(each.is_paused for each in by_role.values())
            for by_role in state.soft.back_offs.values()
        ),
        agents_held=sum(held_ns > 0 for held_ns in state.soft.overdue.values()),
    )
