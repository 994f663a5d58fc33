"""Totals: numbers of the whole cluster, for metrics."""

from dataclasses import dataclass

from master.core.state import State, charge
from master.core.views.listings import agent_state, framework_state, view_roles
from protocol.messages.operator import RoleView
from protocol.resources import EMPTY

Amounts = dict[str, int]
VOLUME_STATES = ("creating", "ready", "resizing", "destroying")


@dataclass(frozen=True, slots=True)
class Totals:
    """Numbers of the whole cluster; amounts as in `Resources.scalars`."""

    capacity: Amounts  # of all agents that are not unreachable
    allocated: Amounts
    offered: Amounts
    reserved: Amounts  # of the capacity, in use or not
    borrowed: Amounts  # by revocable tasks, in no other account
    slack: Amounts  # held by tasks and not used, as agents estimate
    agents: dict[str, int]  # by state, as the other counts
    volumes: dict[str, int]
    frameworks: dict[str, int]
    tasks: dict[str, int]
    tasks_ended: dict[str, int]  # ever
    offers: int
    roles: tuple[RoleView, ...]
    backed_off: int  # frameworks, in any of their roles
    agents_held: int  # silent for too long, and not given up because too many are
    offers_taken: int  # ever, by this leader: they were shared, and somebody else accepted
    placements: dict[str, int]  # of transactions, likewise
    reclaims: int  # tasks that were asked back and have not ended


def totals(state: State, excludes: frozenset[str] = frozenset()) -> Totals:
    """Return the numbers; cheap, whatever the number of tasks. `excludes` counts for no share."""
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
