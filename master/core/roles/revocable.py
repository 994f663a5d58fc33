"""Oversubscription: offers idle resources as revocable, and revokes them when they are needed.

Revocable offers draw on resources that are free, withheld by quotas, reserved but idle, or
allocated but unused (slack). Owners are offered and use their resources as if revocable tasks did
not exist. Revocable tasks that no longer fit get a preemption notice and are then killed.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from master.allocator.allocate import Allotment, Claimant, Grant, Ledger, Standings, Supply
from master.core.allocation.candidates import Wishes
from master.core.allocation.demand_state import ReclaimBegun, is_resting
from master.core.allocation.policies import await_reclaim, policy_of
from master.core.decision_builder import Draft, Outcome, put
from master.core.leader_state import SlackKnown
from master.core.offers.offers import close_offers
from master.core.reasons import Reason
from master.core.records import Agent, Reclaim
from master.core.roles.revocable_pool import (
    borrowers_of,
    cover,
    excess_of,
    is_going,
    lent_offers,
    spare_of,
    takes_only_lent,
)
from master.core.settings import Settings
from master.core.state import State, charge, charge_role, shared_capacity
from protocol.messages.framework import Recall
from protocol.messages.operator import Finding
from protocol.model.ids import AgentId, FrameworkId
from protocol.model.quantities import format_quantities
from protocol.resources import EMPTY, Resources, validate
from protocol.support.decision import Decision, Refused

LENDERS_NAMED_MAX = 3


@dataclass(frozen=True, slots=True)
class ReportSlack:
    """An agent's estimate of the resources that its tasks hold but will not use."""

    agent_id: AgentId
    resources: Resources


def decide_slack(state: State, command: ReportSlack, now_ns: int, settings: Settings) -> Outcome:
    """Record the slack. The next pass offers an increase or revokes a decrease.

    Refuses: BAD_RESOURCES.
    """
    if fault := validate(command.resources):
        return Refused(Reason.BAD_RESOURCES, f"slack of agent {command.agent_id}: {fault}")
    is_known = state.soft.slack.get(command.agent_id) == command.resources
    if is_known or command.agent_id not in state.soft.agent_links:
        return Decision()  # Agents repeat their estimate periodically.
    draft = Draft(now_ns, settings)
    draft.soft.append(SlackKnown(command.agent_id, command.resources))
    draft.touch(command.agent_id)
    return draft.decision()


def find_spare(
    state: State, agent_ids: Iterable[AgentId], allotment: Allotment, wishes: Wishes
) -> dict[str, Supply]:
    """Return each agent's revocable supply that remains after the grants of a pass."""
    supplies: dict[str, Supply] = {}
    if not state.soft.takers:
        return supplies
    given: dict[str, Resources] = {}
    for grant in allotment.grants:
        before = given.get(grant.supply.agent_id, EMPTY)
        given[grant.supply.agent_id] = before + grant.supply.everything
    for agent_id in agent_ids:
        spare = spare_of(state, agent_id, given.get(agent_id, EMPTY))
        if wishes.is_worth_offering(spare):
            supplies[agent_id] = Supply(agent_id, spare)
    return supplies


def lend_spare(
    ledger: Ledger,
    supplies: dict[str, Supply],
    wishes: Wishes,
    only: tuple[FrameworkId, str] | None = None,
) -> tuple[tuple[Grant, ...], tuple[AgentId, ...]]:
    """Allocate revocable supplies. Returns the grants and the agents that have a remainder."""
    wishes.is_lending = True
    grants = ledger.allocate(supplies.values(), wishes, only).grants
    left = dict(supplies)
    for grant in grants:
        left[grant.supply.agent_id] = left[grant.supply.agent_id].less(grant.supply)
    rest = (each for each in left.values() if wishes.is_worth_offering(each.resources))
    return grants, tuple(AgentId(each.agent_id) for each in rest)


def revoke_excess(draft: Draft, state: State, agent_ids: Iterable[AgentId]) -> None:
    """Revoke resources that their owners need: rescind offers first, then preempt tasks."""
    for agent_id in agent_ids:
        agent = state.agents.get(agent_id)
        if agent is None or agent_id not in state.soft.agent_links:
            continue
        if not (excess := excess_of(state, agent)):
            continue
        for offer in reversed(lent_offers(state, agent_id)):
            if excess and offer.id not in draft.closed:
                close_offers(draft, state, (offer.id,), is_told=True)
                cover(excess, offer.resources)
        _ask_back(draft, state, agent, excess)


def explain_lending(state: State, framework_id: FrameworkId, role: str) -> Iterator[Finding]:
    """Report the available revocable resources to a framework that accepts them."""
    if framework_id not in state.soft.takers:
        return
    spare: dict[str, int] = {}
    lenders: list[str] = []
    for agent_id in state.soft.lenders:
        if amounts := spare_of(state, agent_id).quantities:
            lenders.append(agent_id)
            charge(spare, amounts)
    only = "only " if takes_only_lent(state, framework_id) else ""
    has = format_quantities(spare) if spare else "none"
    text = f"accepts {only}revocable resources: {has} available"
    yield Finding(role, "REVOCABLE", text, len(lenders), tuple(lenders[:LENDERS_NAMED_MAX]))


def _ask_back(draft: Draft, state: State, agent: Agent, excess: dict[str, int]) -> None:
    """Preempt revocable tasks until the excess is covered, lowest priority and newest first."""
    tasks = [task for task in borrowers_of(state, agent) if not is_going(state, task)]
    tasks.sort(key=lambda task: (task.description.priority, -task.launch))
    grace_ns = draft.settings.reclaim_grace_ns
    asked: dict[tuple[FrameworkId, str], list[str]] = {}
    for task in tasks:
        if any(name in excess for name in task.held.scalars):
            cover(excess, task.held)
            reclaim = Reclaim("", draft.now_ns + grace_ns, 0)
            draft.soft.append(ReclaimBegun(task.key, reclaim))
            put(asked, (task.framework_id, task.role), task.task_id)
    for (framework_id, role), task_ids in asked.items():
        if framework_id in state.soft.framework_links:
            put(draft.recalls, framework_id, Recall(agent.id, role, tuple(task_ids), grace_ns))
    if asked:
        await_reclaim(draft, state, draft.settings.reclaim_look_ns)


def standings_of_borrowers(state: State, excludes: frozenset[str]) -> Standings:
    """Collect the revocable allocator's input. It ignores quotas and non-revocable allocations."""
    held: dict[str, dict[str, int]] = {}
    claimants = []
    for framework_id in state.soft.takers:
        framework = state.frameworks[framework_id]
        lent: dict[str, dict[str, int]] = {}
        for offer_id in state.soft.offers_by_framework.get(framework_id, ()):
            offer = state.soft.offers[offer_id]
            if offer.is_revocable:
                charge_role(lent, offer.role, offer.resources.quantities)
        for role, amounts in framework.borrowed.items():
            charge_role(lent, role, amounts)
        for role, amounts in lent.items():
            charge_role(held, role, amounts)
        claimants += [
            Claimant(framework_id, role, lent.get(role, {}), is_resting(state, framework_id, role))
            for role in framework.roles
            if role not in framework.suppressed and not policy_of(state, role).is_open
        ]
    return Standings(
        total=shared_capacity(state, excludes),
        held=held,
        weights_milli=state.weights,
        claimants=tuple(claimants),
    )
