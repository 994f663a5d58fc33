"""Names the quota that keeps a role from launching a requested task."""

from master.allocator.demand import Want
from master.allocator.quota_tracker import QuotaTracker
from master.allocator.role_tree import is_within, lineage
from master.core.state import State, charged_by_role
from protocol.model.quantities import format_quantities

ROLES_NAMED_MAX = 3


def find_exceeded_limit(state: State, role: str, want: Want) -> str:
    """Describe a limit that leaves no room for the task even if the role is idle, or return ""."""
    for branch in lineage(role):
        quota = state.quotas.get(branch)
        for name, limit in quota.limit.items() if quota else ():
            if want.amounts.get(name, 0) > limit:
                most = format_quantities({name: limit})
                return f"the quota of role {branch}, which limits it to {most}"
    return ""


def find_quota_block(state: State, role: str, want: Want, subject: str = "a task") -> str:
    """Describe the limit or the guarantees that leave no room for one task, or return ""."""
    if not state.quotas:
        return ""
    tracker = QuotaTracker(state.quotas, charged_by_role(state, is_offered=False), state.capacity)
    for branch in lineage(role):
        quota, held = state.quotas.get(branch), tracker.held(branch)
        for name, limit in quota.limit.items() if quota else ():
            amounts = limit, held.get(name, 0), want.amounts.get(name, 0)
            if name in want.amounts and amounts[1] + amounts[2] > limit:
                most, used, needed = (format_quantities({name: each}) for each in amounts)
                return (
                    f"the quota of role {branch} limits it to {most}; "
                    f"it uses {used}, and {subject} needs {needed}"
                )
    for name, cap in tracker.caps(role, {}, is_owed=False).items():
        owed = [
            other
            for other, quota in state.quotas.items()
            if not is_within(role, other)
            and quota.guarantee.get(name, 0) > tracker.held(other).get(name, 0)
        ]
        if owed and want.amounts.get(name, 0) > cap:
            names = ", ".join(owed[:ROLES_NAMED_MAX])
            return f"the free amount of {name} is kept for the quota guarantee of {names}"
    return ""
