"""Refuses a second host that registers with the id of a running agent.

The id is stored in the work directory, so a host that starts from a copy of it has the same id.
Admitting that host would report the first host's tasks as gone and then kill them.
"""

from master.core.records import Agent
from master.core.state import State
from master.core.timers import TimerKind
from protocol.messages.agent import RegisterAgent as Registration
from protocol.model.reasons import Reason
from protocol.support.decision import Refused


def check_duplicate(
    state: State, agent: Agent, register: Registration, link: int
) -> Refused | None:
    """Refuse another process while the agent is connected, and another host while it may return."""
    known_link = state.soft.agent_links.get(agent.id)
    if known_link is None:
        is_awaited = (TimerKind.AGENT_TIMEOUT, (agent.id,)) in state.soft.alarms.wanted
        has_work = bool(agent.tasks or agent.volumes)
        if not (is_awaited and has_work and _is_other_host(agent, register)):
            return None
        condition = "may still reconnect"
    elif known_link != link and _is_other_process(state, agent, register):
        condition = "is connected"
    else:
        return None
    text = (
        f"agent id {agent.id} belongs to {agent.hostname} at {agent.address}, which {condition}; "
        "if this host's work directory is a copy of that agent's, start with an empty one"
    )
    return Refused(Reason.AGENT_ID_IN_USE, text)


def _is_other_process(state: State, agent: Agent, register: Registration) -> bool:
    known = state.soft.agent_instances.get(agent.id, 0)
    if known or register.instance:
        return known != register.instance
    return (agent.boot_id, agent.hostname) != (register.boot_id, register.hostname)


def _is_other_host(agent: Agent, register: Registration) -> bool:
    """Return whether the registration is neither a restart nor a reboot of the agent's host."""
    is_renamed = agent.hostname != register.hostname
    is_moved = agent.address.rpartition(":")[0] != register.address.rpartition(":")[0]
    return agent.boot_id != register.boot_id and (is_renamed or is_moved)
