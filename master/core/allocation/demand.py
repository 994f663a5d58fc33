"""Resource requests: a framework states its needs and is offered free resources immediately."""

from dataclasses import dataclass

from master.allocator.demand import Demand, Gang, Want
from master.core.allocation.backoff import is_backed_off, try_end_pause
from master.core.allocation.cycle import serve_request
from master.core.allocation.demand_state import DemandStated, cover_offers, demand_of
from master.core.allocation.dirty_agents import IdleAgentsDirty
from master.core.allocation.eligibility import FrameworkRole
from master.core.allocation.policies import policy_of, schedule_preemption
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.frameworks.filters import check_constraints, check_patterns
from master.core.leader_state import DeclineFilterExpired
from master.core.records import REVOCABLE_SUFFIX
from master.core.roles.revocable_pool import takes_only_revocable
from master.core.settings import Settings
from master.core.state import State, find_framework
from master.core.timers import TimerKind
from protocol.messages import framework as wire
from protocol.model.bounds import check_count
from protocol.model.gangs import GANG_AGENTS_MAX
from protocol.model.ids import FrameworkId
from protocol.model.quantities import amounts_of, check_quantities
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

WANTS_MAX = 64  # Task sizes per role. Each one is tried on every agent.
TASKS_MAX = 1_000_000  # Tasks of one size.


@dataclass(frozen=True, slots=True)
class RequestResources:
    """Replace the framework's resource request for a role."""

    framework_id: FrameworkId
    request: wire.Request


def decide_request(
    state: State, command: RequestResources, now_ns: int, settings: Settings
) -> Outcome:
    """Record the request, and offer matching resources from idle agents.

    If those do not meet the request, agents that the framework declined earlier are offered too.

    Refuses: UNKNOWN_FRAMEWORK, FRAMEWORK_REMOVED, NOT_ITS_ROLE, BAD_RESOURCES, TOO_MANY, BAD_NAME,
    and for a gang BAD_POLICY and IS_REVOCABLE.
    """
    framework = find_framework(state, command.framework_id)
    if isinstance(framework, Refused):
        return framework
    role, wants = command.request.role, command.request.wants
    if role not in framework.roles:
        text = f"framework {framework.id} is not in role {role[:140]!r}"
        return Refused(Reason.NOT_ITS_ROLE, text)
    if refused := _check_wants(wants) or _check_gang(state, command):
        return refused
    if framework.id not in state.soft.framework_links or framework.has_left:
        return Decision()
    demand = Demand(
        Want(amounts_of(each.amounts), each.count, each.constraints) for each in wants if each.count
    )
    if command.request.is_gang and demand.wants:
        demand.gang = Gang(command.request.per_agent, now_ns, state.launches_next)
    before = demand_of(state, framework.id, role)
    is_growing = demand.exceeds(before)
    filters = _filters_to_clear(state, (framework.id, role), is_growing=is_growing)
    if before is not None and before.is_same(demand):
        if not filters:
            return Decision()
        demand.gang = demand.gang and before.gang  # The gang keeps its place in the queue.
    demand.start_waiting(before, now_ns)
    cover_offers(state, framework.id, role, demand)
    builder = DecisionBuilder(now_ns, settings)
    builder.soft.append(DemandStated(framework.id, role, demand))
    if role in framework.suppressed:
        return builder.decision()
    if demand.gang is not None:
        is_met = False
        builder.set_timer(TimerKind.ALLOCATION, (), 0)
    elif policy_of(state, role).is_open:
        is_met = demand.is_met
        builder.soft.append(IdleAgentsDirty(now_ns))  # The role may have reservations to offer.
    else:
        declined = {each.agent_id for each in filters}
        is_met = serve_request(builder, state, framework.id, (role, demand), declined)
        if not is_met:
            builder.set_timer(TimerKind.EARLY_RESCIND, (), 0)
        if wants and policy_of(state, role).reclaims:
            schedule_preemption(builder, state, settings.preemption_delay_ns)
    if not is_met:
        # Declined agents come last, so a framework that cannot use one agent reaches the others.
        for each in filters:
            builder.soft.append(each)
            builder.mark_dirty(each.agent_id)
        was_paused = is_backed_off(state, framework.id, role)
        if is_growing and was_paused and not try_end_pause(builder, state, framework.id, role):
            builder.soft.append(IdleAgentsDirty(now_ns + settings.allocation_delay_ns))
    return builder.decision()


def _filters_to_clear(
    state: State, claim: FrameworkRole, *, is_growing: bool
) -> list[DeclineFilterExpired]:
    """Return the removal of each decline filter that a request overrides.

    A request for more than before overrides all filters of the role. Any other request overrides
    only filters of the default duration, and none during a backoff, which bounds a loop of declines
    and requests.
    """
    framework_id, role = claim
    if not is_growing and is_backed_off(state, framework_id, role):
        return []
    return [
        DeclineFilterExpired(framework_id, name, agent_id)
        for (name, agent_id), each in state.soft.refusals.get(framework_id, {}).items()
        if name.removesuffix(REVOCABLE_SUFFIX) == role and (is_growing or each.is_default)
    ]


def _check_gang(state: State, command: RequestResources) -> Refused | None:
    request = command.request
    if not request.is_gang:
        text = "a limit of tasks per agent needs a gang request"
        return Refused(Reason.BAD_RESOURCES, text) if request.per_agent else None
    if policy_of(state, request.role).is_open:
        text = f"role {request.role} uses transactions; send an all-or-nothing transaction"
        return Refused(Reason.BAD_POLICY, f"{text}, or request the gang in another role")
    if takes_only_revocable(state, command.framework_id):
        return Refused(Reason.IS_REVOCABLE, "a gang cannot use revocable resources")
    if not all(each.count for each in request.wants):
        return Refused(Reason.BAD_RESOURCES, "an item of the gang has no tasks; omit it")
    tasks = sum(each.count for each in request.wants)
    agents = -(-tasks // request.per_agent) if request.per_agent else 1
    return check_count("agents in one gang", agents, GANG_AGENTS_MAX)


def _check_wants(wants: tuple[wire.Want, ...]) -> Refused | None:
    refused = check_count("task sizes in one request", len(wants), WANTS_MAX) or check_patterns(
        constraint for each in wants for constraint in each.constraints
    )
    if refused:
        return refused
    for number, each in enumerate(wants, start=1):
        amounts = amounts_of(each.amounts)
        error = check_quantities(amounts)
        for name in ("cpus", "mem"):
            error = error or (None if amounts.get(name) else f"no {name}; every task needs it")
        for name, amount in amounts.items():
            error = error or (None if amount else f"{name} is 0; omit it")
        if error:
            return Refused(Reason.BAD_RESOURCES, f"item {number} of the request: {error}")
        refused = check_count("tasks of one size", each.count, TASKS_MAX) or check_constraints(
            each.constraints
        )
        if refused:
            return refused
    return None
