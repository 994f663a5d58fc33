"""Agent timeouts and the mass-failure guard, a circuit breaker on agent removal.

A single agent that times out is marked unreachable at once. When many disconnect together, the
likely cause is the network or the masters, and marking them unreachable would make every framework
replace tasks that are still running. The guard therefore holds these agents and logs a warning
until an operator suspends it or most agents reconnect. The remaining agents then get another full
timeout.

The threshold applies to the whole cluster and to each zone. If every agent of one zone disconnects
while the other zones are healthy, the master treats it as a zone outage and does not hold them.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass

from master.core.agents.registration import add_removal, mark_unreachable
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.effects import LogGuardState
from master.core.events import GuardLifted
from master.core.leader_state import (
    AgentHandled,
    AgentOverdue,
    AgentsHeld,
    RemovalsCounted,
    ZonesHeld,
)
from master.core.records import Agent, Zone
from master.core.settings import DAY_NS, Settings
from master.core.state import State, wall_time_of
from master.core.timers import TimerKind
from protocol.messages.operator import GuardView, ZoneView
from protocol.model.bounds import check_duration, check_texts
from protocol.model.ids import AgentId

LIFTED_MAX_NS = DAY_NS
FRACTION_UNITS = 1000


@dataclass(frozen=True, slots=True)
class LiftGuard:
    """Suspend the guard for `duration_ns`, so that all timed-out agents are marked unreachable.

    A duration of 0 enables the guard again.
    """

    by: str
    duration_ns: int


def decide_lift(state: State, command: LiftGuard, now_ns: int, settings: Settings) -> Outcome:
    """Refuses: BAD_NAME, BAD_DURATION."""
    refused = check_texts((("operator", command.by),)) or check_duration(
        "guard suspension", command.duration_ns, LIFTED_MAX_NS
    )
    if refused:
        return refused
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(GuardLifted(command.by, now_ns + command.duration_ns))
    if state.soft.overdue or state.soft.held:
        builder.set_timer(TimerKind.FAILURE_GUARD, (), 0)
    return builder.decision()


def evaluate_guard(
    state: State, settings: Settings, now_ns: int, past: Collection[AgentId] = ()
) -> tuple[Zone, ...]:
    """Return the guard's status for the whole cluster, then for each zone if zones are in use.

    Agents that are draining, declared gone or listed in `past` are not counted.
    """
    counts: dict[str, list[int]] = {}
    for agent in state.agents.values():
        if agent.drain or agent.gone or agent.id in past:
            continue
        is_there = agent.id in state.soft.agent_links
        is_old = agent.is_unreachable and agent.unreachable_ns < now_ns - settings.absence_window_ns
        if is_there or not is_old:
            count = counts.setdefault(_zone_of(agent, settings), [0, 0])
            count[0] += 1
            count[1] += not is_there
    is_guarded = state.guard_lifted_ns <= now_ns
    is_mass_failure = is_guarded and _is_mass_failure(counts, settings)
    known, absent = (sum(count[each] for count in counts.values()) for each in (0, 1))
    zones = [Zone("", known, absent, is_mass_failure, is_all=True)]
    is_zoned = any(counts)  # At least one agent has a zone name.
    for name, (known, absent) in counts.items() if is_zoned else ():
        is_part = absent >= settings.absent_min and not (name and absent == known)
        is_held = is_guarded and is_part and _exceeds_threshold(known, absent, settings)
        zones.append(Zone(name, known, absent, is_mass_failure or is_held))
    return tuple(zones)


def held_of(zones: tuple[Zone, ...]) -> tuple[Zone, ...]:
    """Return the tripped entries: either the whole cluster or individual zones."""
    whole, *parts = zones
    return (whole,) if whole.is_held else tuple(zone for zone in parts if zone.is_held)


def view_guard(state: State, settings: Settings, now_ns: int) -> GuardView:
    """Return the guard's status for operators."""
    zones = evaluate_guard(state, settings, now_ns)
    is_lifted = state.guard_lifted_ns > now_ns
    return GuardView(
        zones=tuple(ZoneView(z.name, z.known, z.absent, z.is_held, z.is_all) for z in zones),
        waiting=len(state.soft.overdue),
        lifted_until_ns=wall_time_of(state, state.guard_lifted_ns) if is_lifted else 0,
    )


def on_agent_timeout(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Queue an agent whose timeout expired to be marked unreachable."""
    agent = state.agents.get(AgentId(key[0]))
    if agent is not None and agent.id not in state.soft.agent_links and not agent.is_unreachable:
        builder.soft.append(AgentOverdue(agent.id))
        builder.set_timer(TimerKind.FAILURE_GUARD, (), 0)


def on_removal_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Queue an unreachable agent for removal. Remove an agent that was declared gone at once."""
    agent = state.agents.get(AgentId(key[0]))
    if agent is None or agent.id in state.soft.agent_links:
        return
    if agent.gone:
        add_removal(builder, state, agent)
    else:
        builder.soft.append(AgentOverdue(agent.id))
        builder.set_timer(TimerKind.FAILURE_GUARD, (), 0)


def on_guard_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Process overdue agents as far as the guard and the rate limit allow; log guard changes."""
    settings, soft = builder.settings, state.soft
    held = held_of(evaluate_guard(state, settings, builder.now_ns))
    if [(each.is_all, each.name) for each in held] != [(z.is_all, z.name) for z in soft.held]:
        builder.guard_notices.append(LogGuardState(held))
    builder.soft.append(ZonesHeld(held))
    counted_ns = soft.removals_counted_ns
    for agent in _releasable(builder, state, held):
        counted_ns = max(counted_ns, builder.now_ns)
        if counted_ns > builder.now_ns + settings.removal_interval_ns * (
            settings.removals_burst - 1
        ):
            builder.set_timer(TimerKind.FAILURE_GUARD, (), settings.removal_interval_ns)
            break
        if len(builder.events) >= settings.tick_events_max:
            builder.set_timer(TimerKind.FAILURE_GUARD, (), 0)
            break
        process = add_removal if agent.is_unreachable else mark_unreachable
        if not process(builder, state, agent):
            builder.set_timer(TimerKind.FAILURE_GUARD, (), 0)
            break
        counted_ns += settings.removal_interval_ns
        builder.soft.append(AgentHandled(agent.id))
    else:
        if held:
            builder.set_timer(TimerKind.FAILURE_GUARD, (), settings.guard_check_interval_ns)
    builder.soft.append(RemovalsCounted(counted_ns))


def apply_guard_lifted(state: State, event: GuardLifted) -> None:
    state.guard_lifted_ns = event.until_ns


def _releasable(builder: DecisionBuilder, state: State, held: tuple[Zone, ...]) -> list[Agent]:
    """Return the overdue agents that may be processed now.

    An agent that the guard releases gets another full timeout. An agent that disconnects long after
    the held ones is an independent failure, so it is evaluated without them.
    """
    settings, soft = builder.settings, state.soft
    since_ns = builder.now_ns - settings.absence_window_ns
    past = {each: None for each, held_ns in soft.overdue.items() if 0 < held_ns < since_ns}
    lately = held_of(evaluate_guard(state, settings, builder.now_ns, past)) if past else held
    is_held, is_held_lately = (_guard_of(zones, settings) for zones in (held, lately))
    releasable: list[Agent] = []
    newly: list[AgentId] = []
    for agent_id, held_ns in soft.overdue.items():
        agent = state.agents[agent_id]
        if is_held(agent) and (held_ns or is_held_lately(agent)):
            if not held_ns:
                newly.append(agent_id)
        elif held_ns and state.guard_lifted_ns <= builder.now_ns and not agent.drain:
            kind = TimerKind.AGENT_REMOVAL if agent.is_unreachable else TimerKind.AGENT_TIMEOUT
            builder.set_timer(kind, (agent_id,), settings.agent_timeout_ns)
            builder.soft.append(AgentHandled(agent_id))
        else:
            releasable.append(agent)
    if newly:
        builder.soft.append(AgentsHeld(tuple(newly), builder.now_ns))
    return releasable


def _guard_of(held: tuple[Zone, ...], settings: Settings) -> Callable[[Agent], bool]:
    """Return a predicate for whether the guard holds an agent. It never holds a draining one."""
    is_all = any(zone.is_all for zone in held)
    names = {zone.name: None for zone in held}
    return lambda agent: not agent.drain and (is_all or _zone_of(agent, settings) in names)


def _is_mass_failure(counts: dict[str, list[int]], settings: Settings) -> bool:
    """Return whether so many agents are disconnected that the guard trips for the whole cluster.

    The loss of one entire zone is discounted, because services are spread over zones for that case.
    If all agents are disconnected, no task could be replaced anyway, so two agents are enough.
    """
    known, absent = (sum(count[each] for count in counts.values()) for each in (0, 1))
    if absent == known:
        return known > 1 and _exceeds_threshold(known, absent, settings)
    wholes = (known for name, (known, absent) in counts.items() if name and absent == known)
    whole = max(wholes, default=0)
    return absent >= settings.absent_min and _exceeds_threshold(
        known - whole, absent - whole, settings
    )


def _exceeds_threshold(known: int, absent: int, settings: Settings) -> bool:
    return absent * FRACTION_UNITS > known * settings.absent_milli_max


def _zone_of(agent: Agent, settings: Settings) -> str:
    """Return the agent's zone. Agents without the zone attribute form the zone ""."""
    found = (each.value for each in agent.attributes if each.name == settings.zone_attribute)
    return next(found, "")
