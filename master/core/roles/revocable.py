"""Oversubscription: offers idle resources as revocable, and revokes them when they are needed.

Revocable offers draw on resources that are free, withheld by quotas, reserved but idle, or
allocated but unused (slack). Owners are offered and use their resources as if revocable tasks did
not exist. Revocable tasks that no longer fit get a preemption notice and are then killed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from master.allocator.allocate import AllocationResult, Allocator, AllocatorInput, Claimant
from master.allocator.supply import Grant, Supply
from master.core.allocation.candidates import Candidates
from master.core.allocation.demand_state import PreemptionBegun, is_paused
from master.core.allocation.policies import policy_of, schedule_preemption
from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.leader_state import SlackReported
from master.core.offers.offers import close_offers
from master.core.records import Agent, Preemption
from master.core.roles.revocable_pool import (
    cover,
    excess_of,
    is_stopping,
    revocable_available,
    revocable_offers,
    revocable_tasks,
    takes_only_revocable,
)
from master.core.settings import Settings
from master.core.state import State, charge, charge_role, shared_capacity
from protocol.messages.framework import Recall
from protocol.messages.operator import Finding
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.quantities import format_quantities
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources, validate
from protocol.support.decision import Decision, Refused

AGENTS_NAMED_MAX = 3


@dataclass(frozen=True, slots=True)
class ReportSlack:
    """An agent's estimate of the resources that its tasks hold but will not use."""

    agent_id: AgentId
    resources: Resources


def decide_slack(state: State, command: ReportSlack, now_ns: int, settings: Settings) -> Outcome:
    """Record the slack. The next pass offers an increase or revokes a decrease.

    Refuses: BAD_RESOURCES.
    """
    if error := validate(command.resources):
        return Refused(Reason.BAD_RESOURCES, f"slack of agent {command.agent_id}: {error}")
    is_known = state.soft.slack.get(command.agent_id) == command.resources
    if is_known or command.agent_id not in state.soft.agent_links:
        return Decision()  # Agents repeat their estimate periodically.
    builder = DecisionBuilder(now_ns, settings)
    builder.soft.append(SlackReported(command.agent_id, command.resources))
    builder.mark_dirty(command.agent_id)
    return builder.decision()


def revocable_supplies(
    state: State, agent_ids: Iterable[AgentId], result: AllocationResult, candidates: Candidates
) -> dict[str, Supply]:
    """Return each agent's revocable supply that remains after the grants of a pass."""
    supplies: dict[str, Supply] = {}
    if not state.soft.takers:
        return supplies
    given: dict[str, Resources] = {}
    for grant in result.grants:
        before = given.get(grant.supply.agent_id, EMPTY)
        given[grant.supply.agent_id] = before + grant.supply.everything
    for agent_id in agent_ids:
        spare = revocable_available(state, agent_id, given.get(agent_id, EMPTY))
        if candidates.is_worth_offering(spare):
            supplies[agent_id] = Supply(agent_id, spare)
    return supplies


def allocate_revocable(
    ledger: Allocator,
    supplies: dict[str, Supply],
    candidates: Candidates,
    only: tuple[FrameworkId, str] | None = None,
) -> tuple[tuple[Grant, ...], tuple[AgentId, ...]]:
    """Allocate revocable supplies. Returns the grants and the agents that have a remainder."""
    candidates.is_revocable = True
    grants = ledger.allocate(tuple(supplies.values()), candidates, only).grants
    left = dict(supplies)
    for grant in grants:
        left[grant.supply.agent_id] = left[grant.supply.agent_id].less(grant.supply)
    rest = (each for each in left.values() if candidates.is_worth_offering(each.resources))
    return grants, tuple(AgentId(each.agent_id) for each in rest)


def revoke_excess(builder: DecisionBuilder, state: State, agent_ids: Iterable[AgentId]) -> None:
    """Revoke resources that their owners need: rescind offers first, then preempt tasks."""
    for agent_id in agent_ids:
        agent = state.agents.get(agent_id)
        if agent is None or agent_id not in state.soft.agent_links:
            continue
        may_lend = state.soft.takers or agent.borrowed  # Only takers hold revocable offers.
        if not may_lend or not (excess := excess_of(state, agent)):
            continue
        for offer in reversed(revocable_offers(state, agent_id)):
            if excess and offer.id not in builder.closed:
                close_offers(builder, state, (offer.id,), send_rescind=True)
                cover(excess, offer.resources)
        _preempt_revocable(builder, state, agent, excess)


def explain_revocable(state: State, framework_id: FrameworkId, role: str) -> Iterator[Finding]:
    """Report the available revocable resources to a framework that accepts them."""
    if framework_id not in state.soft.takers:
        return
    spare: dict[str, int] = {}
    agent_ids: list[str] = []
    for agent_id in state.soft.lenders:
        if amounts := revocable_available(state, agent_id).quantities:
            agent_ids.append(agent_id)
            charge(spare, amounts)
    only = "only " if takes_only_revocable(state, framework_id) else ""
    has = format_quantities(spare) if spare else "none"
    text = f"accepts {only}revocable resources: {has} available"
    yield Finding(role, "REVOCABLE", text, len(agent_ids), tuple(agent_ids[:AGENTS_NAMED_MAX]))


def _preempt_revocable(
    builder: DecisionBuilder, state: State, agent: Agent, excess: dict[str, int]
) -> None:
    """Preempt revocable tasks until the excess is covered, lowest priority and newest first."""
    tasks = [task for task in revocable_tasks(state, agent) if not is_stopping(state, task)]
    tasks.sort(key=lambda task: (task.description.priority, -task.launch))
    grace_ns = builder.settings.reclaim_grace_ns
    asked: dict[tuple[FrameworkId, str], list[str]] = {}
    for task in tasks:
        if any(name in excess for name in task.held.scalars):
            cover(excess, task.held)
            preemption = Preemption("", builder.now_ns + grace_ns, 0)
            builder.soft.append(PreemptionBegun(task.key, preemption))
            put(asked, (task.framework_id, task.role), task.task_id)
    for (framework_id, role), task_ids in asked.items():
        if framework_id in state.soft.framework_links:
            put(
                builder.preemption_notices,
                framework_id,
                Recall(agent.id, role, tuple(task_ids), grace_ns),
            )
    if asked:
        schedule_preemption(builder, state, builder.settings.preemption_interval_ns)


def revocable_allocator_input(state: State, excludes: frozenset[str]) -> AllocatorInput:
    """Collect the revocable allocator's input. It ignores quotas and non-revocable allocations."""
    held: dict[str, dict[str, int]] = {}
    claimants = []
    for framework_id in state.soft.takers:
        framework = state.frameworks[framework_id]
        revocable: dict[str, dict[str, int]] = {}
        for offer_id in state.soft.offers_by_framework.get(framework_id, ()):
            offer = state.soft.offers[offer_id]
            if offer.is_revocable:
                charge_role(revocable, offer.role, offer.resources.quantities)
        for role, amounts in framework.borrowed.items():
            charge_role(revocable, role, amounts)
        for role, amounts in revocable.items():
            charge_role(held, role, amounts)
        claimants += [
            Claimant(
                framework_id, role, revocable.get(role, {}), is_paused(state, framework_id, role)
            )
            for role in framework.roles
            if role not in framework.suppressed and not policy_of(state, role).is_open
        ]
    return AllocatorInput(
        total=shared_capacity(state, excludes),
        held=held,
        weights_milli=state.weights,
        claimants=tuple(claimants),
    )
