"""Needed: agents that operators do not take out of service by mistake.

Some agents always stay that take tasks, and as much as roles are guaranteed, and one with volumes
is not given up for good, unless an operator insists; the event then says so, beside who it was.
"""

from collections.abc import Iterable, Iterator

from master.allocator.quota_tracker import Rations
from master.core.reasons import Reason
from master.core.records import Agent, Window
from master.core.roles.guarantees import tell_broken
from master.core.state import State, charge, charge_role
from protocol.model.ids import AgentId
from protocol.support.decision import Refused
from protocol.support.text import count_of

VOLUMES_NAMED_MAX = 10

Span = tuple[int, int]  # from and until when agents are away; until 0: open
NOW: Span = 0, 0


def check_needed(
    state: State, leaving: Iterable[AgentId], span: Span = NOW, *, is_forced: bool
) -> Refused | bool:
    """Return whether agents are taken that are needed. Refuses: AGENTS_NEEDED unless forced."""
    need = need_of(state, leaving, span)
    if need and not is_forced:
        return Refused(Reason.AGENTS_NEEDED, f"{need}; force it if that is meant")
    return bool(need)


def check_volumes(agent: Agent, *, is_forced: bool) -> Refused | bool:
    """Return whether data is lost with an agent that never comes back.

    Refuses: VOLUMES_LOST unless forced.
    """
    kept = [volume.id for volume in agent.volumes.values() if not volume.is_doomed]
    if kept and not is_forced:
        more = ", …" if len(kept) > VOLUMES_NAMED_MAX else ""
        text = (
            f"{count_of(len(kept), 'volume')} would be lost with agent {agent.id}: "
            f"{', '.join(kept[:VOLUMES_NAMED_MAX])}{more}; force it if that is meant"
        )
        return Refused(Reason.VOLUMES_LOST, text)
    return bool(kept)


def need_of(state: State, leaving: Iterable[AgentId], span: Span = NOW) -> str:
    """Return what the cluster would lack without these agents, empty when it can do without."""
    names = dict.fromkeys(leaving)
    serving = list(_serving(state, span))
    going = [agent for agent in serving if agent.id in names]
    if not going:
        return ""
    if len(going) == len(serving):
        return f"no agent that takes tasks would be left: {_describe(going)}"
    return _find_broken(state, going, [agent for agent in serving if agent.id not in names])


def _serving(state: State, span: Span) -> Iterator[Agent]:
    """Return the agents that take tasks and are in no other window at that time."""
    for agent in state.agents.values():
        if agent.is_active and not agent.is_unreachable:
            name = state.window_of.get(agent.id)
            if name is None or span == NOW or not _overlaps(state.windows[name], span):
                yield agent


def _overlaps(window: Window, span: Span) -> bool:
    from_ns, until_ns = span
    begins_before = not until_ns or window.start_ns < until_ns
    return begins_before and (not window.end_ns or from_ns < window.end_ns)


def _find_broken(state: State, going: list[Agent], staying: list[Agent]) -> str:
    """Return which guarantee holds now and would not; what is promised in vain is no matter."""
    if not state.quotas:
        return ""
    in_vain = _shortage_on(state, [*going, *staying])
    short = _shortage_on(state, staying)
    return tell_broken(state.quotas, {name: short[name] for name in short.keys() - in_vain.keys()})


def _shortage_on(state: State, agents: list[Agent]) -> dict[str, int]:
    """Return what guarantees would lack if these were all agents, beside what is reserved there."""
    capacity: dict[str, int] = {}
    reserved: dict[str, dict[str, int]] = {}
    for agent in agents:
        charge(capacity, agent.total.quantities)
        for known in agent.reservations.values():
            charge_role(reserved, known.role, known.resources.quantities)
    return Rations(state.quotas, reserved, capacity).shortage()


def _describe(agents: list[Agent]) -> str:
    if len(agents) == 1:
        return f"{agents[0].id} is the last"
    return f"these {count_of(len(agents), 'agent')} are all there are"
