"""Role weights, and the suppression and revival of offers in a role."""

from dataclasses import dataclass

from master.allocator.role_tree import WEIGHT_MILLI
from master.core.allocation.backoff import try_end_pause
from master.core.allocation.dirty_agents import AllAgentsDirty
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.events import RolesRevived, RolesSuppressed, WeightSet
from master.core.leader_state import DeclineFiltersCleared
from master.core.records import Framework
from master.core.settings import Settings
from master.core.state import State, find_framework, weight_of
from master.core.validation import check_role
from protocol.messages.framework import Revive, Suppress
from protocol.model.bounds import check_count
from protocol.model.ids import FrameworkId
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

# A weight of one million. Larger ratios would starve the other roles.
WEIGHT_MILLI_MAX = 1_000_000_000


@dataclass(frozen=True, slots=True)
class ReviveOffers:
    """Resume offers and clear the decline filters."""

    framework_id: FrameworkId
    revive: Revive


@dataclass(frozen=True, slots=True)
class SuppressOffers:
    """Stop offers until they are revived."""

    framework_id: FrameworkId
    suppress: Suppress


@dataclass(frozen=True, slots=True)
class SetWeight:
    role: str
    weight_milli: int


def decide_revive(state: State, command: ReviveOffers, now_ns: int, settings: Settings) -> Outcome:
    """Clear suppression and decline filters in the listed roles, or in all roles if none are
    listed.

    A framework that alternates between decline and revive stays backed off.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, NOT_ITS_ROLE.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    roles = _roles_of(framework, command.revive.roles)
    if isinstance(roles, Refused):
        return roles
    builder = DecisionBuilder(now_ns, settings)
    suppressed = tuple(role for role in roles if role in framework.suppressed)
    if suppressed:
        builder.events.append(RolesRevived(framework.id, suppressed))
    lifted = tuple(role for role in roles if not try_end_pause(builder, state, framework.id, role))
    if lifted:
        builder.soft.append(DeclineFiltersCleared(framework.id, lifted))
        builder.soft.append(AllAgentsDirty(now_ns + settings.allocation_delay_ns))
    return builder.decision()


def decide_suppress(
    state: State, command: SuppressOffers, now_ns: int, settings: Settings
) -> Outcome:
    """Stop offers in the listed roles, or in all roles if none are listed. Open offers remain.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, NOT_ITS_ROLE.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    roles = _roles_of(framework, command.suppress.roles)
    if isinstance(roles, Refused):
        return roles
    unsuppressed = tuple(role for role in roles if role not in framework.suppressed)
    return Decision(events=(RolesSuppressed(framework.id, unsuppressed),) if unsuppressed else ())


def decide_weight(state: State, command: SetWeight, now_ns: int, settings: Settings) -> Outcome:
    """Set a role's weight, effective from the next allocation pass.

    Refuses: BAD_ROLE, BAD_WEIGHT, TOO_MANY.
    """
    role, weight_milli = command.role, command.weight_milli
    if refused := check_role(role):
        return refused
    if not 0 < weight_milli <= WEIGHT_MILLI_MAX:
        text = (
            f"weight of {role} is {weight_milli} thousandths, 1 to {WEIGHT_MILLI_MAX} are allowed"
        )
        return Refused(Reason.BAD_WEIGHT, text)
    if weight_milli == weight_of(state, role):
        return Decision()
    if role not in state.weights and (
        refused := check_count("weights", len(state.weights) + 1, settings.roles_max)
    ):
        return refused
    return Decision(events=(WeightSet(role, weight_milli),))


def apply_roles_revived(state: State, event: RolesRevived) -> None:
    framework = state.frameworks[FrameworkId(event.framework_id)]
    framework.suppressed = tuple(role for role in framework.suppressed if role not in event.roles)
    state.soft.ledger = None


def apply_roles_suppressed(state: State, event: RolesSuppressed) -> None:
    framework = state.frameworks[FrameworkId(event.framework_id)]
    framework.suppressed = tuple(dict.fromkeys((*framework.suppressed, *event.roles)))
    state.soft.ledger = None


def apply_weight_set(state: State, event: WeightSet) -> None:
    state.soft.ledger = None
    if event.weight_milli == WEIGHT_MILLI:
        del state.weights[event.role]
    else:
        state.weights[event.role] = event.weight_milli


def _roles_of(framework: Framework, roles: tuple[str, ...]) -> tuple[str, ...] | Refused:
    """Return the roles that a call refers to. An empty list means all of the framework's roles."""
    for role in roles:
        if role not in framework.roles:
            text = f"framework {framework.id} is not in role {role[:140]!r}"
            return Refused(Reason.NOT_ITS_ROLE, text)
    return tuple(dict.fromkeys(roles)) or framework.roles
