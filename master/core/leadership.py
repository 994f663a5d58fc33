"""Leader takeover, timer dispatch and regeneration of outstanding effects."""

from collections.abc import Callable
from dataclasses import dataclass

from master.core import kv
from master.core.agents import drain, failure_guard, inverse_offers, maintenance
from master.core.allocation.backoff import on_backoff_timer
from master.core.allocation.cycle import offer_of, run_allocation_pass
from master.core.allocation.holds import on_hold_timer
from master.core.decision_builder import DecisionBuilder, Outcome, put
from master.core.effects import Effect
from master.core.events import AgentRemoved, ClusterFounded, LeadershipTaken, LogRestored
from master.core.frameworks import lifecycle
from master.core.leader_state import AllocatorCached, DeclineFilterExpired, LeadershipBegun
from master.core.offers.early_rescind import on_early_rescind_timer
from master.core.offers.offers import on_offer_timeout
from master.core.offers.transactions import on_view_timer
from master.core.records import Task
from master.core.reservations import bookings, operations, reserve, volumes
from master.core.reservations.volume_events import send_volume
from master.core.roles.preemption import on_preemption_timer
from master.core.settings import Settings
from master.core.state import State, wall_time_of
from master.core.tasks import retry_batches
from master.core.tasks.agent_commands import send_kill, send_launch, send_resize, send_updates
from master.core.tasks.lifecycle import reconcile_page
from master.core.timers import TimerKind
from master.core.uploads import expiry
from protocol.messages.values import TaskState
from protocol.model.bounds import format_duration
from protocol.model.ids import AgentId, FrameworkId, TaskKey
from rlog.core.timers import AlarmsTaken
from rlog.kv.commands import restart_lease_timers
from rlog.kv.restore_floor import floor_of, resume_at, resume_spaces

LAUNCHES_SKIPPED = 1_000_000_000  # More launches than can occur between a backup and a restore.
FRAMEWORKS_SKIPPED = 100_000


@dataclass(frozen=True, slots=True)
class TakeOver:
    """The first command that a new leader decides."""

    term: int
    address: str
    log_id: str = ""  # The first log id becomes the cluster's origin.


@dataclass(frozen=True, slots=True)
class Tick:
    """Fire the timers that are due. An allocation pass offers at most `supplies_max` agents."""

    supplies_max: int | None = None


def decide_take_over(state: State, command: TakeOver, now_ns: int, settings: Settings) -> Outcome:
    """Record the new leader and set its timers. No agent or framework is connected to it yet."""
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(LeadershipTaken(command.term, command.address))
    if command.log_id and not state.origin:
        builder.events.append(ClusterFounded(command.log_id))
    elif command.log_id and command.log_id != (state.log_id or state.origin):
        skipped, floor = (LAUNCHES_SKIPPED, FRAMEWORKS_SKIPPED), floor_of(command.term)
        builder.events.append(LogRestored(*skipped, command.log_id, floor))
    builder.soft.append(LeadershipBegun())
    for agent in state.agents.values():
        if agent.drain:
            builder.set_timer(TimerKind.AGENT_DRAIN, (agent.id,), 0)
        if agent.drain or agent.id in state.window_of:
            inverse_offers.refresh_inverse_offers(builder, agent.id)
        if agent.gone:
            builder.set_timer(TimerKind.AGENT_REMOVAL, (agent.id,), 0)
        elif agent.is_unreachable:
            removal_ns = agent.unreachable_ns + settings.agent_removal_ns - now_ns
            after_ns = max(removal_ns, settings.agent_timeout_ns)
            builder.set_timer(TimerKind.AGENT_REMOVAL, (agent.id,), after_ns)
        else:
            builder.set_timer(TimerKind.AGENT_TIMEOUT, (agent.id,), settings.agent_timeout_ns)
    for window in state.windows.values():
        if (after_ns := maintenance.window_timer_ns(window, wall_time_of(state, now_ns))) >= 0:
            builder.set_timer(TimerKind.WINDOW, (window.name,), after_ns)
    builder.soft.extend(restart_lease_timers(state.spaces, now_ns))
    reserve.schedule_expiries(builder, state)
    bookings.schedule_bookings(builder, state)
    if state.uploads:
        expiry.schedule_sweep(builder)
    for framework in state.frameworks.values():
        if not framework.is_removed:
            away_ns = now_ns if framework.is_connected else framework.disconnected_ns
            builder.soft.append(lifecycle.failover_timer(framework, away_ns, now_ns, settings))
            if framework.has_left and framework.live == 0:
                builder.set_timer(TimerKind.FRAMEWORK_IDLE, (framework.id,), 0)
    return builder.decision()


def decide_tick(state: State, command: Tick, now_ns: int, settings: Settings) -> Outcome:
    """Fire a bounded number of due timers.

    The allocation pass runs first, because it cannot see the changes that other timers make in this
    decision. An agent's removal ends the tick, because later timers would still see the agent.
    """
    subjects = state.soft.alarms.upcoming(now_ns, settings.tick_timers_max)
    builder = DecisionBuilder(now_ns, settings)
    if (TimerKind.ALLOCATION, ()) in subjects:
        if any(subject and subject[0] is TimerKind.WINDOW for subject in subjects):
            # Defer the pass: it would offer agents that are about to drain.
            builder.set_timer(TimerKind.ALLOCATION, (), 0)
        else:
            run_allocation_pass(builder, state, command.supplies_max)
    passed = seen = len(builder.events)
    count = 0
    while count < len(subjects) and len(builder.events) < settings.tick_events_max:
        if any(isinstance(each, AgentRemoved) for each in builder.events[seen:]):
            break
        subject, seen = subjects[count], len(builder.events)
        count += 1
        if subject and subject[0] is not TimerKind.ALLOCATION:
            _TIMER_HANDLERS[subject[0]](builder, state, subject[1])
    if len(builder.events) > passed:  # A newly built allocator does not reflect these events.
        builder.soft = [each for each in builder.soft if not isinstance(each, AllocatorCached)]
    builder.soft.insert(0, AlarmsTaken(count, now_ns))
    return builder.decision()


def reconcile(state: State, settings: Settings) -> tuple[Effect, ...]:
    """Return all outstanding effects, to replace any that were lost."""
    builder = DecisionBuilder(state.now_ns, settings)
    for task in state.tasks.values():
        _resend_pending(builder, state, task)
    for agent_id in state.soft.agent_links:
        agent = state.agents[agent_id]
        for volume in agent.volumes.values():
            if not volume.is_settled:
                role = agent.reservations[volume.reservation].role
                send_volume(builder, agent_id, volume, role)
    for offer in state.soft.offers.values():
        put(builder.offers, offer.framework_id, offer_of(state, offer))
    for framework_id, asked in inverse_offers.open_inverse(state):
        put(builder.inverse_offers, framework_id, asked)
    return tuple(builder.effects())


def apply_cluster_founded(state: State, event: ClusterFounded) -> None:
    state.origin = event.origin


def apply_log_restored(state: State, event: LogRestored) -> None:
    """Advance the counters past any id that the lost log entries may have issued."""
    skipped, floor = event.launches_skipped, event.floor
    state.log_id = event.log_id
    # Offer ids contain this counter.
    state.leaderships = resume_at(state.leaderships, skipped, floor)
    state.launches_next = resume_at(state.launches_next, skipped, floor)
    state.volumes_next = resume_at(state.volumes_next, skipped, floor)
    state.frameworks_next = resume_at(state.frameworks_next, event.frameworks_skipped, floor)
    resume_spaces(state.spaces, skipped, floor)


def apply_leadership_taken(state: State, event: LeadershipTaken) -> None:
    state.term, state.leader = event.term, event.address
    state.leaderships += 1
    state.taken_over_ns = state.now_ns
    for framework in state.frameworks.values():
        if framework.is_connected:
            framework.is_connected, framework.disconnected_ns = False, state.now_ns


def _resend_pending(builder: DecisionBuilder, state: State, task: Task) -> None:
    if task.agent_id in state.soft.agent_links and not task.is_ended:
        if task.reported is TaskState.STAGING:
            send_launch(builder, state, task)
        if task.kill:
            send_kill(builder, task, task.kill)
        if task.resize:
            send_resize(builder, state, task, task.resize)
    if task.pending and task.framework_id in state.soft.framework_links:
        send_updates(builder, state, task)


def _on_failover_timeout(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    framework = state.frameworks.get(FrameworkId(key[0]))
    if framework is not None and not framework.is_removed:
        assert not framework.is_connected
        timeout = format_duration(framework.failover_timeout_ns)
        text = f"disconnected for longer than its failover timeout of {timeout}"
        lifecycle.add_removal(builder, state, framework, text)


def _on_framework_idle(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    framework = state.frameworks.get(FrameworkId(key[0]))
    is_known = framework is not None and not framework.is_removed
    if framework is not None and is_known and framework.has_left and framework.live == 0:
        text = "its scheduler left and its last task has ended"
        lifecycle.add_removal(builder, state, framework, text)


def _on_filter_expiry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    framework_id, role, agent_id = key
    builder.soft.append(DeclineFilterExpired(FrameworkId(framework_id), role, AgentId(agent_id)))
    builder.mark_dirty(AgentId(agent_id))


def _on_launch_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    task = state.tasks.get(TaskKey(key[0]))
    if task and task.reported is TaskState.STAGING and _is_reachable(state, task):
        send_launch(builder, state, task)


def _on_kill_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    task = state.tasks.get(TaskKey(key[0]))
    if task and task.kill and _is_reachable(state, task):
        send_kill(builder, task, task.kill)


def _on_resize_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    task = state.tasks.get(TaskKey(key[0]))
    if task and task.resize and _is_reachable(state, task):
        send_resize(builder, state, task, task.resize)


def _on_update_retry(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    task = state.tasks.get(TaskKey(key[0]))
    if task and task.pending and task.framework_id in state.soft.framework_links:
        send_updates(builder, state, task)


def _on_reconcile_page(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    framework_id, after, page = FrameworkId(key[0]), int(key[1]), int(key[2])
    if framework_id in state.soft.framework_links:
        framework = state.frameworks[framework_id]
        answers = reconcile_page(builder, state, framework, after, page)
        builder.updates.setdefault(framework_id, []).extend(answers)


def _is_reachable(state: State, task: Task) -> bool:
    return not task.is_ended and task.agent_id in state.soft.agent_links


_TIMER_HANDLERS: dict[TimerKind, Callable[[DecisionBuilder, State, tuple[str, ...]], None]] = {
    TimerKind.AGENT_TIMEOUT: failure_guard.on_agent_timeout,
    TimerKind.AGENT_REMOVAL: failure_guard.on_removal_timer,
    TimerKind.FAILURE_GUARD: failure_guard.on_guard_timer,
    TimerKind.INVERSE: inverse_offers.on_inverse_offer_timer,
    TimerKind.WINDOW: maintenance.on_window_timer,
    TimerKind.AGENT_DRAIN: drain.on_drain_timer,
    TimerKind.FAILOVER_TIMEOUT: _on_failover_timeout,
    TimerKind.FRAMEWORK_IDLE: _on_framework_idle,
    TimerKind.LEASE_EXPIRY: kv.on_lease_timer,
    TimerKind.OFFER_TIMEOUT: on_offer_timeout,
    TimerKind.BACKOFF_EXPIRY: on_backoff_timer,
    TimerKind.EARLY_RESCIND: on_early_rescind_timer,
    TimerKind.HOLD: on_hold_timer,
    TimerKind.VIEWS_DUE: on_view_timer,
    TimerKind.PREEMPTION: on_preemption_timer,
    TimerKind.FILTER_EXPIRY: _on_filter_expiry,
    TimerKind.LAUNCH_RETRY: _on_launch_retry,
    TimerKind.LAUNCH_BATCH: retry_batches.on_launch_batch,
    TimerKind.UPDATE_BATCH: retry_batches.on_update_batch,
    TimerKind.KILL_RETRY: _on_kill_retry,
    TimerKind.RESIZE_RETRY: _on_resize_retry,
    TimerKind.UPDATE_RETRY: _on_update_retry,
    TimerKind.RECONCILE_PAGE: _on_reconcile_page,
    TimerKind.FRAMEWORK_KILLS: lifecycle.on_framework_kills_timer,
    TimerKind.RESERVATION_EXPIRY: reserve.on_reservation_timer,
    TimerKind.BOOKING_PHASE: bookings.on_booking_phase_timer,
    TimerKind.BOOKINGS_DUE: bookings.on_booking_update_timer,
    TimerKind.VOLUME_RETRY: volumes.on_volume_retry,
    TimerKind.UPLOAD_SWEEP: expiry.on_sweep_timer,
    TimerKind.OPERATION_RETRY: operations.on_operation_retry,
}
