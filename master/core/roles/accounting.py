"""Accounts: what tasks hold of agents, for frameworks and roles; revocable ones have their own."""

from master.core.records import Agent, Task, unreserved_quantities
from master.core.state import (
    State,
    charge_borrower,
    charge_role,
    credit_borrower,
    credit_role,
)


def take_up(state: State, task: Task) -> None:
    """Count what a task holds from its launch on."""
    framework, agent = state.frameworks[task.framework_id], state.agents[task.agent_id]
    amounts = task.held.quantities
    if task.is_revocable:
        agent.borrowed = agent.borrowed + task.held
        charge_role(framework.borrowed, task.role, amounts)
        charge_borrower(state, framework.id, task.role, amounts)
        return
    agent.allocated = agent.allocated + task.held
    take_draws(state, agent, task)
    charge_role(framework.allocated, task.role, amounts)
    charge_role(state.allocated, task.role, amounts)
    if state.soft.ledger is not None:
        unreserved = unreserved_quantities(task)
        state.soft.ledger.charge(framework.id, task.role, amounts, unreserved)


def give_back(state: State, task: Task) -> None:
    """Count it no more."""
    framework, agent = state.frameworks[task.framework_id], state.agents[task.agent_id]
    amounts = task.held.quantities
    if task.is_revocable:
        agent.borrowed = agent.borrowed - task.held
        credit_role(framework.borrowed, task.role, amounts)
        credit_borrower(state, framework.id, task.role, amounts)
        return
    agent.allocated = agent.allocated - task.held
    return_draws(state, agent, task)
    credit_role(framework.allocated, task.role, amounts)
    credit_role(state.allocated, task.role, amounts)
    if state.soft.ledger is not None:
        unreserved = unreserved_quantities(task)
        state.soft.ledger.credit(framework.id, task.role, amounts, unreserved)


def take_draws(state: State, agent: Agent, task: Task) -> None:
    """Count what a task uses of its agent's reservations."""
    for draw in task.draws:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated + draw.resources
        charge_role(state.drawn, task.role, draw.resources.quantities)


def return_draws(state: State, agent: Agent, task: Task) -> None:
    """Count it no more."""
    for draw in task.draws:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated - draw.resources
        credit_role(state.drawn, task.role, draw.resources.quantities)
