"""Holds freed resources for a large task whose framework is next in the fair-share order.

Without a hold, small tasks of other frameworks would take each freed part before the large task
fits. A hold starts when such a framework is passed over. If it expires, the framework gets no hold
for the same length of time, and its next hold lasts twice as long, so that it can outlast longer
tasks.
"""

from collections.abc import Sequence
from itertools import islice

from master.allocator.allocate import Allocator
from master.allocator.demand import Want
from master.allocator.matcher import Hold
from master.allocator.supply import Grant
from master.core.allocation.demand_state import (
    HoldBegun,
    HoldEnded,
    demand_of,
    is_paused,
)
from master.core.allocation.eligibility import FrameworkRole, declined_of, obstacle_of
from master.core.allocation.gangs import gang_holds
from master.core.allocation.policies import policy_of
from master.core.decision_builder import DecisionBuilder
from master.core.records import Agent, HoldPause
from master.core.settings import SECOND_NS
from master.core.state import State, free_of
from master.core.timers import TimerKind
from protocol.model.ids import AgentId, FrameworkId
from protocol.resources import sum_resources

HOLDS_MAX = 16  # In the whole cluster, which bounds the idle resources.
CLAIMS_MAX = 64  # Frameworks examined after a pass, from the start of the order.
GRANTS_MAX = 8  # Grants examined after a pass.
DOUBLINGS_MAX = 5
CHECK_NS = SECOND_NS  # The interval at which a hold is checked for being obsolete.


def holds_in_force(state: State, now_ns: int) -> dict[str, Hold]:
    """Return the holds that have not expired and are still needed, by agent."""
    return {
        agent_id: hold
        for agent_id, hold in state.soft.holds.items()
        if hold.until_ns > now_ns and _is_needed(state, agent_id, hold)
    } | gang_holds(state, now_ns)


def end_served_holds(builder: DecisionBuilder, state: State, grants: Sequence[Grant]) -> None:
    """End the holds of the frameworks that are offered their held agent."""
    for grant in grants if state.soft.holds else ():
        agent_id = AgentId(grant.supply.agent_id)
        hold = state.soft.holds.get(agent_id)
        if hold is not None and _claim_of(hold) == _claim_of(grant):
            builder.soft.append(HoldEnded(agent_id))


def begin_hold(
    builder: DecisionBuilder, state: State, ledger: Allocator, grants: Sequence[Grant]
) -> None:
    """Start a hold for the first framework that these grants passed over for lack of room."""
    soft, settings = state.soft, builder.settings
    is_enabled = settings.hold_ns and settings.sorter == "drf"
    if not (is_enabled and grants and soft.demands) or len(soft.holds) >= HOLDS_MAX:
        return
    served = {*map(_claim_of, grants), *map(_claim_of, soft.holds.values())}
    later = [each for each in grants[:GRANTS_MAX] if each.supply.agent_id not in soft.holds]
    for role, framework_id in islice(ledger.in_order(), CLAIMS_MAX):
        claim = FrameworkId(framework_id), role
        later = [each for each in later if _claim_of(each) != claim]
        if not later:
            return
        demand = demand_of(state, *claim)
        pause = _pause_of(state, claim)
        if demand is None or demand.gang or claim in served or pause.until_ns > builder.now_ns:
            continue
        want = next(want for want, left in zip(demand.wants, demand.left, strict=True) if left)
        if policy_of(state, role).is_open or not ledger.is_within_limits(role, want.amounts):
            continue
        for grant in later:
            agent = state.agents[AgentId(grant.supply.agent_id)]
            if _may_fit_later(builder, state, claim, agent, want):
                until_ns = builder.now_ns + _duration_ns(builder, pause)
                builder.soft.append(HoldBegun(agent.id, Hold(framework_id, role, want, until_ns)))
                builder.set_timer(TimerKind.HOLD, (agent.id,), min(CHECK_NS, settings.hold_ns))
                return


def on_hold_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Release the agent's resources if its hold has expired or is no longer needed."""
    agent_id = AgentId(key[0])
    hold = state.soft.holds.get(agent_id)
    if hold is None or HoldEnded(agent_id) in builder.soft:  # This tick's pass may have ended it.
        return
    if not _is_needed(state, agent_id, hold):
        builder.soft.append(HoldEnded(agent_id))
    elif hold.until_ns <= builder.now_ns:
        before = _pause_of(state, _claim_of(hold))
        pause = HoldPause(before.expired + 1, builder.now_ns + _duration_ns(builder, before))
        builder.soft.append(HoldEnded(agent_id, pause))
    else:
        builder.set_timer(TimerKind.HOLD, key, min(CHECK_NS, hold.until_ns - builder.now_ns))
        return
    builder.mark_dirty(agent_id)


def _may_fit_later(
    builder: DecisionBuilder, state: State, claim: FrameworkRole, agent: Agent, want: Want
) -> bool:
    """Return whether the task does not fit on the agent now, but would without the others' work."""
    if not want.fits(agent.total.quantities):
        return False
    free = free_of(state, agent)
    if want.fits(free.quantities) or obstacle_of(state, builder.settings, claim, agent, want):
        return False
    declined = declined_of(state, claim, agent.id, builder.now_ns)
    if declined is not None and want.fits(declined.quantities):
        return False
    tasks = (state.tasks[key] for key in agent.tasks)
    others = sum_resources(
        task.unreserved
        for task in tasks
        if not task.is_revocable and (task.framework_id, task.role) != claim
    )
    return bool(want.fits((free + others).quantities))


def _is_needed(state: State, agent_id: AgentId, hold: Hold) -> bool:
    """Return whether the agent can be offered and the framework still waits for the task."""
    framework_id, role = _claim_of(hold)
    demand = demand_of(state, framework_id, role)
    if demand is None or demand.gang or agent_id not in state.soft.agent_links:
        return False
    framework = state.frameworks[framework_id]
    if framework.has_left or role in framework.suppressed or is_paused(state, framework_id, role):
        return False
    return state.agents[agent_id].is_active and any(
        left and (want.amounts, want.constraints) == (hold.want.amounts, hold.want.constraints)
        for want, left in zip(demand.wants, demand.left, strict=True)
    )


def _duration_ns(builder: DecisionBuilder, pause: HoldPause) -> int:
    return builder.settings.hold_ns << min(pause.expired, DOUBLINGS_MAX)


def _pause_of(state: State, claim: FrameworkRole) -> HoldPause:
    framework_id, role = claim
    return state.soft.hold_pauses.get(framework_id, {}).get(role, HoldPause())


def _claim_of(holder: Grant | Hold) -> FrameworkRole:
    return FrameworkId(holder.framework_id), holder.role
