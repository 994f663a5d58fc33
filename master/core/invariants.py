"""Invariants of the master's state, checked after every test step and sampled in production."""

from master.allocator.role_tree import WEIGHT_MILLI
from master.core.agents.maintenance import WINDOWS_MAX, window_timer_ns
from master.core.agents.registration import GONE_MAX
from master.core.offers.invariants import check_allocator, check_demand_state, check_offers
from master.core.records import REVOCABLE_SUFFIX, Agent, Framework, Task
from master.core.reservations.invariants import check_operations, check_reservations, check_volumes
from master.core.roles.revocable_pool import excess_of, revocable_available, revocable_offers
from master.core.settings import Settings
from master.core.state import State, charge, charge_role, charged_by_role, free_of, idle_of
from master.core.tasks.status_updates import (
    HISTORY_MAX,
    PENDING_MAX,
    REMOVED_HISTORY_MAX,
    REMOVED_MAX,
)
from master.core.timers import TimerKind
from protocol.model.description_size import estimate_description_bytes
from protocol.model.ids import task_key
from protocol.model.task import TERMINAL
from protocol.resources import sum_resources
from rlog.kv import invariants as spaces

DEFAULTS = Settings()
REVOCABLE_MIN = (("cpus", DEFAULTS.cpus_min), ("mem", DEFAULTS.memory_bytes_min))
TASKS_PER_DECISION = 200  # Updating more tasks of one agent may take several decisions.


def check(state: State, settings: Settings = DEFAULTS) -> None:
    """Assert all invariants of a master with these settings."""
    for agent in state.agents.values():
        _check_agent(state, agent)
    for framework in state.frameworks.values():
        _check_framework(state, framework)
    for task in state.tasks.values():
        _check_task(state, task)
    _check_accounts(state)
    _check_counts(state)
    check_offers(state)
    check_allocator(state, settings)
    check_demand_state(state)
    _check_connections(state)
    _check_timers(state)
    assert len(state.gone) <= GONE_MAX
    _check_windows(state)
    spaces.check(state.spaces)


def _check_agent(state: State, agent: Agent) -> None:
    """Check the agent's accounting: offered + allocated + free = total."""
    assert state.agents[agent.id] is agent
    tasks = [state.tasks[key] for key in agent.tasks]
    held = [task.held for task in tasks if not task.is_revocable]
    _check_revocable(state, agent)
    assert agent.allocated == sum_resources(held), agent.id
    for name, amount in agent.allocated.scalars.items():
        assert amount == sum(each.scalars.get(name, 0) for each in held), (agent.id, name)
    free = free_of(state, agent)  # Raises if the result would be negative.
    idle = sum_resources(idle_of(state, agent).values())
    idle = idle + sum_resources(each.held for each in agent.volumes.values())
    offer_ids = state.soft.offers_by_agent.get(agent.id, ())
    open_ = [state.soft.offers[each] for each in offer_ids]
    open_ = [each for each in open_ if not (each.rival_of or each.is_revocable)]
    offered = sum_resources(each.resources for each in open_)
    assert free + idle + offered + agent.allocated == agent.total, agent.id
    check_reservations(state, agent)
    assert agent.is_active or not offer_ids, agent.id
    assert agent.id not in state.gone
    assert agent.is_unreachable or not agent.gone
    check_volumes(state, agent)
    for key, launch in agent.tasks.items():
        task = state.tasks[key]
        assert task.launch == launch
        assert task.agent_id == agent.id
        assert not task.is_ended
        is_unreachable = task.status.state.name == "UNREACHABLE"
        is_reported = agent.id in state.soft.agent_links or len(agent.tasks) <= TASKS_PER_DECISION
        if is_reported and not agent.gone:
            assert is_unreachable == agent.is_unreachable


def _check_revocable(state: State, agent: Agent) -> None:
    """Check that revocable resources are allocated once and that any excess is being revoked."""
    borrowed = [task for key in agent.tasks if (task := state.tasks[key]).is_revocable]
    assert agent.borrowed == sum_resources(task.held for task in borrowed), agent.id
    assert not any(task.draws or task.description.volumes for task in borrowed), agent.id
    revocable = revocable_offers(state, agent.id)
    assert not any(each.draws or each.volumes or each.rival_of for each in revocable), agent.id
    assert all(each.framework_id in state.soft.takers for each in revocable), agent.id
    if agent.id in state.soft.agent_links and agent.id not in state.soft.touched:
        assert not excess_of(state, agent), agent.id
        amounts = revocable_available(state, agent.id).scalars
        is_known = agent.id in state.soft.spare or not state.soft.takers
        assert is_known or any(amounts.get(name, 0) < least for name, least in REVOCABLE_MIN), (
            agent.id
        )


def _check_framework(state: State, framework: Framework) -> None:
    assert state.frameworks[framework.id] is framework
    assert not (framework.is_removed and framework.is_connected)
    check_operations(state, framework)
    assert all(role in framework.roles for role in framework.suppressed)
    assert not framework.token or state.tokens[framework.token] == framework.id
    amounts: dict[str, dict[str, int]] = {}
    borrowed: dict[str, dict[str, int]] = {}
    tasks = [state.tasks[task_key(framework.id, task_id)] for task_id in framework.tasks]
    assert framework.live == sum(not task.is_ended for task in tasks), framework.id
    weights = [estimate_description_bytes(task.description) for task in tasks]
    assert framework.description_bytes == sum(weights), framework.id
    for task_id, launch in framework.tasks.items():
        task = state.tasks[task_key(framework.id, task_id)]
        assert task.launch == launch
        assert task_id not in framework.history
        if not task.is_ended:
            charge_role(borrowed if task.is_revocable else amounts, task.role, task.held.quantities)
    assert framework.allocated == amounts, framework.id
    assert framework.borrowed == borrowed, framework.id
    history_max = REMOVED_HISTORY_MAX if framework.is_removed else HISTORY_MAX
    assert len(framework.history) <= history_max
    for task_id, task in framework.history.items():
        assert task.task_id == task_id
        assert task.is_ended
        assert not task.pending


def _check_task(state: State, task: Task) -> None:
    framework = state.frameworks[task.framework_id]
    assert state.tasks[task.key] is task
    assert framework.tasks[task.task_id] == task.launch
    assert 0 < task.launch < state.launches_next
    assert task.is_ended or state.agents[task.agent_id].tasks[task.key] == task.launch
    assert not task.is_ended or task.pending, "an ended task waits for nothing but the framework"
    assert not (task.is_ended and (task.kill or task.resize))
    assert task.resize is None or task.resize.number == task.resizes
    assert task.status.sequence == task.updates_made
    assert len(task.pending) <= PENDING_MAX
    sequences = [each.sequence for each in task.pending]
    assert sequences == sorted(dict.fromkeys(sequences))
    assert not sequences or 0 < sequences[0] <= sequences[-1] == task.updates_made
    assert all(each.state not in TERMINAL for each in task.pending[:-1])
    if framework.is_removed:
        assert not task.pending
        assert task.kill


def _check_accounts(state: State) -> None:
    by_role: dict[str, dict[str, int]] = {}
    for framework in state.frameworks.values():
        for role, amounts in framework.allocated.items():
            charge(by_role.setdefault(role, {}), amounts)
    assert state.allocated == by_role
    capacity: dict[str, int] = {}
    for agent in state.agents.values():
        if not agent.is_unreachable:
            charge(capacity, agent.total.quantities)
    assert state.capacity == capacity
    reserved: dict[str, dict[str, int]] = {}
    for agent in state.agents.values():
        for each in () if agent.is_unreachable else agent.reservations.values():
            charge_role(reserved, each.role, each.resources.quantities)
    assert state.reserved == reserved
    drawn: dict[str, dict[str, int]] = {}
    for task in state.tasks.values():
        for draw in () if task.is_ended else task.draws:
            charge_role(drawn, task.role, draw.resources.quantities)
    assert state.drawn == drawn
    charged_by_role(state)  # Asserts that each role's reserved usage is part of its allocation.
    assert all(weight != WEIGHT_MILLI > 0 for weight in state.weights.values())


def _check_counts(state: State) -> None:
    counts: dict[str, int] = {}
    for task in state.tasks.values():
        if not task.is_ended:
            charge(counts, {task.status.state.name: 1})
    assert state.task_counts == counts
    tasks = sum(len(framework.tasks) for framework in state.frameworks.values())
    assert len(state.tasks) == tasks
    assert all(framework_id in state.frameworks for framework_id in state.tokens.values())
    idle = [each for each in state.frameworks.values() if each.is_removed and not each.tasks]
    assert len(idle) <= REMOVED_MAX


def _check_windows(state: State) -> None:
    """Check that each agent is in at most one window and that inverse offers are consistent."""
    assert len(state.windows) <= WINDOWS_MAX
    named = {each: window.name for window in state.windows.values() for each in window.agents}
    assert state.window_of == named
    assert sum(len(window.agents) for window in state.windows.values()) == len(named)
    for window in state.windows.values():
        if state.soft.is_leading and window_timer_ns(window, state.now_ns) >= 0:
            assert (TimerKind.WINDOW, (window.name,)) in state.soft.alarms.wanted, window.name
    for agent in state.agents.values():
        if agent.drain and agent.drain.window:
            assert state.windows[agent.drain.window].is_begun
    asked = state.soft.asked
    assert sum(map(len, asked.by_agent.values())) == len(asked.inverse)
    for inverse in asked.inverse.values():
        assert asked.by_agent[inverse.agent_id][inverse.framework_id] == inverse.id
        assert inverse.framework_id in asked.takers
        assert not (inverse.is_accepted and inverse.is_declined)
    assert all(each in state.soft.framework_links for each in asked.takers)


def _check_connections(state: State) -> None:
    assert all(agent_id in state.soft.agent_links for agent_id in state.soft.resizers)
    for agent_id in state.soft.overdue:
        assert agent_id in state.agents
        assert agent_id not in state.soft.agent_links
    for agent_id in state.soft.agent_links:
        assert not state.agents[agent_id].is_unreachable
    for framework_id in state.soft.framework_links:
        framework = state.frameworks[framework_id]
        assert framework.is_connected
        assert not framework.is_removed
    for framework_id, refusals in state.soft.refusals.items():
        assert refusals
        for role, agent_id in refusals:
            assert role.removesuffix(REVOCABLE_SUFFIX) in state.frameworks[framework_id].roles
            key = (framework_id, role, agent_id)
            assert (TimerKind.FILTER_EXPIRY, key) in state.soft.alarms.wanted


def _check_timers(state: State) -> None:
    """Check that every timer is queued on time and that the leader has set all required timers."""
    alarms = state.soft.alarms
    entries = dict.fromkeys(alarms.heap)
    for subject, wanted_ns in alarms.wanted.items():
        scheduled_ns = alarms.scheduled[subject]
        assert scheduled_ns <= wanted_ns
        assert (scheduled_ns, *subject) in entries
    if not state.soft.is_leading:
        return
    if state.soft.unbooked:
        assert (TimerKind.BOOKINGS_DUE, ()) in alarms.wanted
    for agent in state.agents.values():
        if agent.drain and any(state.tasks[key].kill is None for key in agent.tasks):
            assert (TimerKind.AGENT_DRAIN, (agent.id,)) in alarms.wanted, agent.id
        if agent.id not in state.soft.agent_links:
            kind = TimerKind.AGENT_REMOVAL if agent.is_unreachable else TimerKind.AGENT_TIMEOUT
            is_overdue = agent.id in state.soft.overdue
            subject = (TimerKind.FAILURE_GUARD, ()) if is_overdue else (kind, (agent.id,))
            assert subject in alarms.wanted, agent.id
        idle = idle_of(state, agent)
        for each in agent.reservations.values():
            if idle[each.id] and each.expires_ns > state.now_ns and not each.is_ending:
                assert (TimerKind.RESERVATION_EXPIRY, (agent.id, each.id)) in alarms.wanted, each.id
    for framework in state.frameworks.values():
        if not framework.is_removed and framework.id not in state.soft.framework_links:
            assert (TimerKind.FAILOVER_TIMEOUT, (framework.id,)) in alarms.wanted, framework.id
        if not framework.is_removed and framework.has_left and framework.live == 0:
            assert (TimerKind.FRAMEWORK_IDLE, (framework.id,)) in alarms.wanted, framework.id
