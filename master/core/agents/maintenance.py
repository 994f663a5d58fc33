"""Maintenance windows: announced periods during which agents are drained."""

from dataclasses import dataclass

from master.core.agents.drain_safety import check_needed
from master.core.agents.inverse_offers import answers_of, refresh_inverse_offers
from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.events import WindowBegun, WindowEnded, WindowScheduled
from master.core.offers.offers import close_offers
from master.core.records import Drain, Window
from master.core.settings import DAY_NS, Settings
from master.core.state import State, wall_time_of
from master.core.timers import TimerKind
from protocol.messages.operator import WindowView
from protocol.model.bounds import check_count, check_duration, check_texts
from protocol.model.ids import AgentId, check_id
from protocol.model.reasons import Reason
from protocol.support.decision import Decision, Refused

AGENTS_MAX = 2000  # Per window, which must fit in one log entry.
WINDOWS_MAX = 1000
OPAQUE_BYTES_MAX = 128 << 10
AHEAD_MAX_NS = 365 * DAY_NS


@dataclass(frozen=True, slots=True)
class ScheduleWindow:
    """Schedule a drain of these agents from `start_ns` to `end_ns` (0 for open-ended)."""

    name: str
    agents: tuple[str, ...]
    start_ns: int
    end_ns: int
    grace_ns: int
    by: str
    is_forced: bool = False  # Proceed even if the cluster needs the agents.
    is_advisory: bool = False  # Only announce it: it never begins, and an operator ends it.
    opaque: bytes = b""


@dataclass(frozen=True, slots=True)
class EndWindow:
    """Cancel a window or end it early. Its agents become active again."""

    name: str
    by: str


def decide_schedule(
    state: State, command: ScheduleWindow, now_ns: int, settings: Settings
) -> Outcome:
    """Schedule the window, and announce it through new offers and inverse offers.

    Refuses: BAD_ID, BAD_NAME, BAD_DURATION, TOO_MANY, UNKNOWN_AGENT; WINDOW_EXISTS if the name is
    taken; AGENT_IN_WINDOW if an agent is in another window; AGENTS_NEEDED unless forced.
    """
    wall_ns = wall_time_of(state, now_ns)
    refused = _check(state, command, wall_ns, settings)
    if refused:
        return refused
    known = state.windows.get(command.name)
    agents = tuple(map(AgentId, dict.fromkeys(command.agents)))
    if known is not None:
        scheduled = (known.agents, known.start_ns, known.end_ns, known.grace_ns)
        is_alike = (known.is_advisory, known.opaque) == (command.is_advisory, command.opaque)
        if is_alike and scheduled == (agents, command.start_ns, command.end_ns, command.grace_ns):
            return Decision()
        text = f"window {command.name} is already scheduled: end it first, or use another name"
        return Refused(Reason.WINDOW_EXISTS, text)
    span = max(wall_ns, command.start_ns), command.end_ns
    leaving = () if command.is_advisory else agents
    was_needed = check_needed(state, leaving, span, is_forced=command.is_forced)
    if isinstance(was_needed, Refused):
        return was_needed
    builder = DecisionBuilder(now_ns, settings)
    builder.events.append(
        WindowScheduled(
            name=command.name,
            agents=agents,
            start_ns=command.start_ns,
            end_ns=command.end_ns,
            grace_ns=command.grace_ns,
            by=command.by,
            is_forced=was_needed,
            is_advisory=command.is_advisory,
            opaque=command.opaque,
        )
    )
    if not command.is_advisory:
        builder.set_timer(TimerKind.WINDOW, (command.name,), max(0, command.start_ns - wall_ns))
    _announce(builder, state, agents)
    return builder.decision()


def decide_end(state: State, command: EndWindow, now_ns: int, settings: Settings) -> Outcome:
    """Refuses: UNKNOWN_WINDOW, BAD_NAME."""
    window = state.windows.get(command.name)
    if window is None:
        text = f"no window {command.name[:140]!r} is scheduled"
        return Refused(Reason.UNKNOWN_WINDOW, text)
    if refused := check_texts((("operator", command.by),)):
        return refused
    builder = DecisionBuilder(now_ns, settings)
    _end_window(builder, state, window, command.by)
    return builder.decision()


def window_timer_ns(window: Window, wall_ns: int) -> int:
    """Return the time until the window starts or ends, or -1 if only an operator ends it."""
    if window.is_advisory:
        return -1
    if not window.is_begun:
        return max(0, window.start_ns - wall_ns)
    return max(0, window.end_ns - wall_ns) if window.end_ns else -1


def on_window_timer(builder: DecisionBuilder, state: State, key: tuple[str, ...]) -> None:
    """Start or end the window when it is due."""
    window = state.windows.get(key[0])
    if window is None or window.is_advisory:
        return
    wall_ns = wall_time_of(state, builder.now_ns)
    if window.is_begun:
        if window.end_ns > wall_ns:
            builder.set_timer(TimerKind.WINDOW, key, window.end_ns - wall_ns)
        elif window.end_ns:
            _end_window(builder, state, window, "")
        return
    if window.start_ns > wall_ns:
        builder.set_timer(TimerKind.WINDOW, key, window.start_ns - wall_ns)
        return
    builder.events.append(WindowBegun(window.name))
    for agent_id in window.agents:
        if agent_id in state.agents:
            offer_ids = tuple(state.soft.offers_by_agent.get(agent_id, ()))
            close_offers(builder, state, offer_ids, send_rescind=True)
            builder.set_timer(TimerKind.AGENT_DRAIN, (agent_id,), 0)
    if window.end_ns:
        builder.set_timer(TimerKind.WINDOW, key, max(0, window.end_ns - wall_ns))


def view_window(state: State, window: Window) -> WindowView:
    """Return the window's status for operators."""
    agents = [state.agents[each] for each in window.agents if each in state.agents]
    answers = [answers_of(state, agent.id) for agent in agents]
    asked, accepted, declined = (
        (sum(each) for each in zip(*answers, strict=True)) if answers else (0, 0, 0)
    )
    return WindowView(
        name=window.name,
        start_ns=window.start_ns,
        end_ns=window.end_ns,
        is_begun=window.is_begun,
        by=window.by,
        grace_ns=window.grace_ns,
        agents=len(window.agents),
        drained=sum(agent.drain is not None and not agent.tasks for agent in agents),
        tasks=sum(len(agent.tasks) for agent in agents),
        asked=asked,
        accepted=accepted,
        declined=declined,
        members=window.agents,
    )


def apply_window_scheduled(state: State, event: WindowScheduled) -> None:
    assert event.name not in state.windows
    agents = tuple(map(AgentId, event.agents))
    state.windows[event.name] = Window(
        name=event.name,
        agents=agents,
        start_ns=event.start_ns,
        end_ns=event.end_ns,
        grace_ns=event.grace_ns,
        by=event.by,
        is_advisory=event.is_advisory,
        opaque=event.opaque,
    )
    state.window_of |= dict.fromkeys(agents, event.name)


def apply_window_begun(state: State, event: WindowBegun) -> None:
    """Start a drain on each of the window's agents that is not already draining."""
    window = state.windows[event.name]
    assert not window.is_begun
    window.is_begun = True
    for agent_id in window.agents:
        agent = state.agents.get(agent_id)
        if agent is not None and agent.drain is None:
            agent.drain = Drain(
                by=window.by,
                began_ns=state.now_ns,
                kill_ns=state.now_ns,
                grace_ns=window.grace_ns,
                window=window.name,
            )


def apply_window_ended(state: State, event: WindowEnded) -> None:
    window = state.windows.pop(event.name)
    for agent_id in window.agents:
        del state.window_of[agent_id]
        agent = state.agents.get(agent_id)
        if agent is not None and agent.drain and agent.drain.window == window.name:
            agent.drain = None


def _check(
    state: State, command: ScheduleWindow, wall_ns: int, settings: Settings
) -> Refused | None:
    if error := check_id(command.name):
        return Refused(Reason.BAD_ID, f"window {command.name[:140]!r}: {error}")
    if not command.agents and not command.is_advisory:
        return Refused(Reason.UNKNOWN_AGENT, f"window {command.name} has no agents")
    refused = (
        check_texts((("operator", command.by),))
        or check_count("agents in one window", len(command.agents), AGENTS_MAX)
        or check_count("windows", len(state.windows) + 1, WINDOWS_MAX)
        or check_duration("kill grace", command.grace_ns, settings.grace_max_ns)
        or check_count("opaque bytes of a window", len(command.opaque), OPAQUE_BYTES_MAX)
        or (None if command.is_advisory else _check_times(command, wall_ns))
    )
    if refused:
        return refused
    for agent_id in map(AgentId, command.agents):
        if agent_id not in state.agents:
            return Refused(Reason.UNKNOWN_AGENT, f"agent {agent_id[:140]!r} is not known")
        window = state.window_of.get(agent_id, command.name)
        if window != command.name:
            text = f"agent {agent_id} is already in window {window}: end that window first"
            return Refused(Reason.AGENT_IN_WINDOW, text)
    return None


def _check_times(command: ScheduleWindow, wall_ns: int) -> Refused | None:
    until_start_ns = max(0, command.start_ns - wall_ns)
    refused = check_duration("time until the start", until_start_ns, AHEAD_MAX_NS)
    if refused or not command.end_ns:
        return refused
    length_ns = command.end_ns - max(command.start_ns, wall_ns)
    return check_duration("remaining window length", length_ns, AHEAD_MAX_NS)


def _end_window(builder: DecisionBuilder, state: State, window: Window, by: str) -> None:
    builder.events.append(WindowEnded(window.name, by))
    _announce(builder, state, window.agents)


def _announce(builder: DecisionBuilder, state: State, agents: tuple[AgentId, ...]) -> None:
    """Replace the agents' offers, which carry the unavailability, and refresh inverse offers."""
    for agent_id in agents:
        offer_ids = tuple(state.soft.offers_by_agent.get(agent_id, ()))
        close_offers(builder, state, offer_ids, send_rescind=True)
        refresh_inverse_offers(builder, agent_id)
    builder.mark_dirty(*agents)
