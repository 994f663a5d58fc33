"""An agent whose host is shutting down. It still reports its tasks, but gets no new ones."""

from dataclasses import dataclass

from master.core.decision_builder import DecisionBuilder, Outcome
from master.core.leader_state import HostShutdownReported
from master.core.offers.offers import close_offers
from master.core.settings import Settings
from master.core.state import State
from protocol.model.ids import AgentId
from protocol.support.decision import Decision


@dataclass(frozen=True, slots=True)
class ReportHostShutdown:
    """An agent's host is shutting down. The report holds until the agent's next registration."""

    agent_id: AgentId


def decide_host_shutdown(
    state: State, command: ReportHostShutdown, now_ns: int, settings: Settings
) -> Outcome:
    """Rescind the agent's offers, and make no further ones."""
    agent_id = command.agent_id
    if agent_id in state.soft.stopping or agent_id not in state.soft.agent_links:
        return Decision()
    builder = DecisionBuilder(now_ns, settings)
    offer_ids = tuple(state.soft.offers_by_agent.get(agent_id, ()))
    close_offers(builder, state, offer_ids, send_rescind=True)
    builder.soft.append(HostShutdownReported(agent_id))
    builder.mark_dirty(agent_id)
    return builder.decision()
