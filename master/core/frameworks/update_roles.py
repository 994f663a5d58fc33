"""Changes a subscribed framework's roles and offer filters."""

from dataclasses import dataclass

from master.core.allocation.demand_state import FiltersUpdated
from master.core.allocation.dirty_agents import AllAgentsDirty
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.events import RolesSet
from master.core.frameworks.filters import check_filters
from master.core.leader_state import DeclineFiltersCleared
from master.core.offers.offers import close_offers
from master.core.settings import Settings
from master.core.state import State, find_framework
from master.core.validation import check_roles
from protocol.messages.framework import OfferFilter
from protocol.model.ids import FrameworkId
from protocol.support.decision import Refused


@dataclass(frozen=True, slots=True)
class SetRoles:
    """Replace the framework's roles and offer filters."""

    framework_id: FrameworkId
    roles: tuple[str, ...]
    filters: tuple[OfferFilter, ...] = ()


def decide_roles(state: State, command: SetRoles, now_ns: int, settings: Settings) -> Outcome:
    """Update the roles and rescind the offers of the dropped ones. Tasks keep running.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, BAD_ROLE, and the refusals of `check_filters`.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    roles = tuple(dict.fromkeys(command.roles))
    if refused := check_roles(roles) or check_filters(command.filters, roles):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    left = tuple(role for role in framework.roles if role not in roles)
    offer_ids = state.soft.offers_by_framework.get(framework.id, ())
    void = [each for each in offer_ids if state.soft.offers[each].role in left]
    close_offers(builder, state, void, send_rescind=True)
    if roles != framework.roles:
        builder.events.append(RolesSet(framework.id, roles))
    builder.soft.append(DeclineFiltersCleared(framework.id, left))
    builder.soft.append(FiltersUpdated(framework.id, command.filters, left))
    builder.soft.append(AllAgentsDirty(now_ns + settings.allocation_delay_ns))
    return builder.decision()


def apply_roles_set(state: State, event: RolesSet) -> None:
    state.soft.ledger = None
    framework = state.frameworks[FrameworkId(event.framework_id)]
    framework.roles = event.roles
    framework.suppressed = tuple(role for role in framework.suppressed if role in event.roles)
