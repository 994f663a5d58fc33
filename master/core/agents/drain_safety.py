"""Safety checks that keep operators from taking essential agents out of service by mistake.

At least one agent must stay active, the remaining agents must cover the quota guarantees, and an
agent with volumes must not be declared gone. An operator can override each check; the event then
records the override and the operator's name.
"""

from collections.abc import Iterable, Iterator

from master.allocator.quota_tracker import QuotaTracker
from master.core.records import Agent, Window
from master.core.roles.guarantees import describe_broken_guarantee
from master.core.state import State, charge, charge_role
from protocol.model.ids import AgentId
from protocol.model.reasons import Reason
from protocol.support.decision import Refused
from protocol.support.text import count_of

VOLUMES_NAMED_MAX = 10

Span = tuple[int, int]  # Start and end of an unavailability. An end of 0 is open-ended.
NOW: Span = 0, 0


def check_needed(
    state: State, leaving: Iterable[AgentId], span: Span = NOW, *, is_forced: bool
) -> Refused | bool:
    """Return whether the cluster needs these agents. Refuses: AGENTS_NEEDED unless forced."""
    need = need_of(state, leaving, span)
    if need and not is_forced:
        return Refused(Reason.AGENTS_NEEDED, f"{need}; use --force to proceed")
    return bool(need)


def check_volumes(agent: Agent, *, is_forced: bool) -> Refused | bool:
    """Return whether declaring the agent gone would lose volumes.

    Refuses: VOLUMES_LOST unless forced.
    """
    kept = [volume.id for volume in agent.volumes.values() if not volume.is_doomed]
    if kept and not is_forced:
        more = ", …" if len(kept) > VOLUMES_NAMED_MAX else ""
        text = (
            f"{count_of(len(kept), 'volume')} would be lost with agent {agent.id}: "
            f"{', '.join(kept[:VOLUMES_NAMED_MAX])}{more}; use --force to proceed"
        )
        return Refused(Reason.VOLUMES_LOST, text)
    return bool(kept)


def need_of(state: State, leaving: Iterable[AgentId], span: Span = NOW) -> str:
    """Describe why the cluster needs these agents, or return "" if it does not."""
    names = dict.fromkeys(leaving)
    serving = list(_serving(state, span))
    departing = [agent for agent in serving if agent.id in names]
    if not departing:
        return ""
    if len(departing) == len(serving):
        return f"no active agent would remain: {_describe(departing)}"
    return _find_broken(state, departing, [agent for agent in serving if agent.id not in names])


def _serving(state: State, span: Span) -> Iterator[Agent]:
    """Yield the active, reachable agents that have no maintenance window during the span."""
    for agent in state.agents.values():
        if agent.is_active and not agent.is_unreachable:
            name = state.window_of.get(agent.id)
            if name is None or span == NOW or not _overlaps(state.windows[name], span):
                yield agent


def _overlaps(window: Window, span: Span) -> bool:
    from_ns, until_ns = span
    begins_before = not until_ns or window.start_ns < until_ns
    return begins_before and (not window.end_ns or from_ns < window.end_ns)


def _find_broken(state: State, departing: list[Agent], staying: list[Agent]) -> str:
    """Describe a guarantee that would break, ignoring resources that are already overcommitted."""
    if not state.quotas:
        return ""
    already_short = _shortage_on(state, [*departing, *staying])
    short = _shortage_on(state, staying)
    return describe_broken_guarantee(
        state.quotas, {name: short[name] for name in short.keys() - already_short.keys()}
    )


def _shortage_on(state: State, agents: list[Agent]) -> dict[str, int]:
    """Return the shortfall of the guarantees on these agents, taking reservations into account."""
    capacity: dict[str, int] = {}
    reserved: dict[str, dict[str, int]] = {}
    for agent in agents:
        charge(capacity, agent.total.quantities)
        for known in agent.reservations.values():
            charge_role(reserved, known.role, known.resources.quantities)
    return QuotaTracker(state.quotas, reserved, capacity).shortage()


def _describe(agents: list[Agent]) -> str:
    if len(agents) == 1:
        return f"{agents[0].id} is the last one"
    return f"these {count_of(len(agents), 'agent')} are the last ones"
