"""Hooks through which a master reports metrics. `observability` implements them."""

from typing import Protocol

from protocol.messages.agent import AgentUsage
from protocol.model.ids import AgentId
from rlog.metrics_hooks import LogHooks, LoopHooks, NullLogHooks, NullLoopHooks


class MasterHooks(LoopHooks, LogHooks, Protocol):
    """Receives metrics from the master's RPC layer, apply loop and log."""

    def received(self, message: str) -> None:
        """Count a message of this type from an agent, a framework or an operator."""

    def sent(self, message: str, items: int) -> None:
        """Count a sent message of this type and its items (such as offers or statuses)."""

    def offers(self, outcome: str, count: int) -> None:
        """Count offers by outcome: `made`, `accepted`, `declined` or `rescinded`."""

    def links(self, agents: int, frameworks: int) -> None:
        """Record the number of connected agents and frameworks."""

    def usage_reported(self, agent: AgentId, report: AgentUsage) -> None:
        """Count the resource usage that an agent reported."""

    def agent_lost(self, agent: AgentId) -> None:
        """Discard the usage of an agent that has disconnected."""


class NullMasterHooks(NullLoopHooks, NullLogHooks):
    """The default hooks, which discard everything."""

    def received(self, message: str) -> None:
        return

    def sent(self, message: str, items: int) -> None:
        return

    def offers(self, outcome: str, count: int) -> None:
        return

    def links(self, agents: int, frameworks: int) -> None:
        return

    def usage_reported(self, agent: AgentId, report: AgentUsage) -> None:
        return

    def agent_lost(self, agent: AgentId) -> None:
        return
