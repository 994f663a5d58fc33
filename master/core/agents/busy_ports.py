"""Ports that programs outside an agent's tasks hold. The leader does not offer them."""

from dataclasses import dataclass

from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.leader_state import BusyPortsReported
from master.core.settings import Settings
from master.core.state import State
from protocol.model.ids import AgentId
from protocol.model.reasons import Reason
from protocol.resources import EMPTY, Resources, validate
from protocol.support.decision import Decision, Refused


@dataclass(frozen=True, slots=True)
class ReportBusyPorts:
    """The ports that are currently busy on an agent."""

    agent_id: AgentId
    ports: Resources


def decide_busy_ports(
    state: State, command: ReportBusyPorts, now_ns: int, settings: Settings
) -> Outcome:
    """Record the busy ports. The next pass offers those that became free.

    Refuses: BAD_RESOURCES.
    """
    if error := validate(command.ports):
        return Refused(Reason.BAD_RESOURCES, f"busy ports of agent {command.agent_id}: {error}")
    is_known = state.soft.busy_ports.get(command.agent_id, EMPTY) == command.ports
    if is_known or command.agent_id not in state.soft.agent_links:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    builder.soft.append(BusyPortsReported(command.agent_id, command.ports))
    builder.mark_dirty(command.agent_id)
    return builder.decision()
