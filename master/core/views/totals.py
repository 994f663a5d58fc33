"""Cluster-wide totals for metrics."""

from dataclasses import dataclass

from master.core.state import State, charge
from master.core.views.listings import agent_state, framework_state, view_roles
from protocol.messages.operator import RoleView
from protocol.resources import EMPTY

Amounts = dict[str, int]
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


def totals(state: State, excludes: frozenset[str] = frozenset()) -> Totals:
    """Compute the totals without iterating over tasks. Shares ignore the `excludes` resources."""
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
    agents = dict.fromkeys(("connected", "disconnected", "unreachable"), 0)
    volumes = dict.fromkeys(VOLUME_STATES, 0)
    borrowed: Amounts = {}
    slack: Amounts = {}
    for agent in state.agents.values():
        charge(borrowed, agent.borrowed.scalars)
        charge(slack, state.soft.slack.get(agent.id, EMPTY).scalars)
        agents[agent_state(state, agent)] += 1
        for volume in agent.volumes.values():
            volumes[volume.state.name.lower()] += 1
    frameworks = dict.fromkeys(("connected", "disconnected", "left", "removed"), 0)
    for framework in state.frameworks.values():
        frameworks[framework_state(framework)] += 1
    return Totals(
        capacity=dict(state.capacity),
        allocated=allocated,
        offered=offered,
        reserved=reserved,
        borrowed=borrowed,
        slack=slack,
        agents=agents,
        volumes=volumes,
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
