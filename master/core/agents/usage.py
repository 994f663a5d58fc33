"""The latest total usage of each connected agent, which the leader keeps for listings."""

from dataclasses import dataclass

from master.core.decision_builder import Outcome
from master.core.leader_state import UsageReported
from master.core.settings import Settings
from master.core.state import State
from protocol.messages.agent import WorkloadUsage
from protocol.model.ids import AgentId
from protocol.resources import AMOUNT_MAX, Resources
from protocol.support.decision import Decision


@dataclass(frozen=True, slots=True)
class ReportUsage:
    """An agent's usage over its last sampling interval."""

    agent_id: AgentId
    workloads: tuple[WorkloadUsage, ...]


def decide_usage(state: State, command: ReportUsage, now_ns: int, settings: Settings) -> Outcome:
    """Record the agent's used CPUs and working-set memory."""
    if command.agent_id not in state.soft.agent_links:
        return Decision()
    amounts = {
        "cpus": sum(each.cpus_micro for each in command.workloads) // 1000,
        "mem": sum(each.working_set_bytes for each in command.workloads),
    }
    used = Resources({name: min(amount, AMOUNT_MAX) for name, amount in amounts.items() if amount})
    return Decision(soft=(UsageReported(command.agent_id, used),))
