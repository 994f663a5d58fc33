"""Charges tasks to their agents, frameworks and roles. Revocable tasks have separate accounts."""

from master.core.records import Agent, Task, unreserved_quantities
from master.core.state import (
    State,
    charge_borrower,
    charge_role,
    credit_borrower,
    credit_role,
)


def take_up(state: State, task: Task) -> None:
    """Charge a task's resources when it is launched."""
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
    """Release a task's resources when it ends."""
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
    """Charge a task's reserved portions to the agent's reservations."""
    for draw in task.draws:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated + draw.resources
        charge_role(state.drawn, task.role, draw.resources.quantities)


def return_draws(state: State, agent: Agent, task: Task) -> None:
    """Release a task's reserved portions."""
    for draw in task.draws:
        known = agent.reservations[draw.reservation]
        known.allocated = known.allocated - draw.resources
        credit_role(state.drawn, task.role, draw.resources.quantities)
