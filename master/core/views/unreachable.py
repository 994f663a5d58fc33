"""Allocations without the tasks on unreachable agents, whose resources are not in the capacity."""

from master.core.state import State, charge_role, credit_role
from protocol.model.ids import FrameworkId

Amounts = dict[str, int]


def unreachable_allocations(state: State) -> dict[FrameworkId, dict[str, Amounts]]:
    """Return the quantities that tasks hold on unreachable agents, by framework and role."""
    found: dict[FrameworkId, dict[str, Amounts]] = {}
    for agent in state.agents.values() if "UNREACHABLE" in state.task_counts else ():
        for key in agent.tasks if agent.is_unreachable else ():
            task = state.tasks[key]
            if not task.is_revocable:
                by_role = found.setdefault(task.framework_id, {})
                charge_role(by_role, task.role, task.held.quantities)
    return found


def reachable_allocated(state: State) -> dict[str, Amounts]:
    """Return the quantities that each role's tasks hold on reachable agents."""
    allocated = {role: dict(amounts) for role, amounts in state.allocated.items()}
    for by_role in unreachable_allocations(state).values():
        for role, amounts in by_role.items():
            credit_role(allocated, role, amounts)
    return allocated
