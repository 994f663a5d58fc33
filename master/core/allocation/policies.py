"""Offer policies, which operators set for a role and its sub-roles."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from master.allocator.role_tree import lineage
from master.core.allocation.dirty_agents import IdleAgentsDirty
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.events import PolicySet
from master.core.records import Policy
from master.core.settings import Settings
from master.core.state import State
from master.core.timers import TimerKind
from master.core.validation import check_role
from protocol.model.bounds import check_count
from protocol.model.quantities import amounts_of, check_quantities, listed_quantities
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

SHARERS_MAX = 16  # Each additional framework makes conflicts, and thus wasted work, more likely.


@dataclass(frozen=True, slots=True)
class SetPolicy:
    """Set a role's offer policy (see `Policy`). Default values make it inherit its parent's."""

    role: str
    least: Mapping[str, int]
    sharers: int = 1
    is_open: bool = False
    reclaims: bool = False


def decide_policy(state: State, command: SetPolicy, now_ns: int, settings: Settings) -> Outcome:
    """Set the policy for future offers. Open offers are not affected.

    Refuses: BAD_ROLE, BAD_RESOURCES, BAD_POLICY, TOO_MANY.
    """
    role = command.role
    if refused := check_role(role):
        return refused
    if error := check_quantities(command.least):
        return Refused(Reason.BAD_RESOURCES, f"minimum offer of {role}: {error}")
    if not 1 <= command.sharers <= SHARERS_MAX:
        text = f"{command.sharers} sharers of an offer in {role}, 1 to {SHARERS_MAX} are allowed"
        return Refused(Reason.BAD_POLICY, text)
    policy = Policy(dict(command.least), command.sharers, command.is_open, command.reclaims)
    if policy == state.policies.get(role, Policy()):
        return Decision()
    if role not in state.policies and (
        refused := check_count("policies", len(state.policies) + 1, settings.roles_max)
    ):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(
        PolicySet(
            role=role,
            least=listed_quantities(command.least),
            sharers=command.sharers,
            is_open=command.is_open,
            reclaims=command.reclaims,
        )
    )
    builder.soft.append(IdleAgentsDirty(now_ns + settings.allocation_delay_ns))
    if command.reclaims:
        schedule_preemption(builder, state, settings.preemption_delay_ns)
    return builder.decision()


def apply_policy_set(state: State, event: PolicySet) -> None:
    policy = Policy(amounts_of(event.least), max(1, event.sharers), event.is_open, event.reclaims)
    state.soft.ledger = None
    if policy == Policy():
        state.policies.pop(event.role, None)
    else:
        state.policies[event.role] = policy


def schedule_preemption(builder: DecisionBuilder, state: State, after_ns: int) -> None:
    """Schedule a preemption round within `after_ns`, unless one is due sooner."""
    due_ns = state.soft.alarms.wanted.get((TimerKind.PREEMPTION, ()), builder.now_ns + after_ns)
    builder.set_timer(TimerKind.PREEMPTION, (), max(0, min(after_ns, due_ns - builder.now_ns)))


def policy_of(state: State, role: str) -> Policy:
    """Return the role's own policy, or that of its nearest ancestor that has one."""
    if not state.policies:
        return NONE
    found = [state.policies[branch] for branch in lineage(role) if branch in state.policies]
    return found[-1] if found else NONE


def open_among(state: State, roles: Iterable[str]) -> frozenset[str]:
    """Return the roles among these whose frameworks use transactions."""
    return frozenset(role for role in roles if policy_of(state, role).is_open)


NONE = Policy()
