"""Metrics of a master: its log, connections, offers and the usage that agents report."""

from __future__ import annotations

import time
from collections.abc import Callable

from prometheus_client import CollectorRegistry, Counter, Gauge

from observability.metrics.account_series import AccountCollector
from observability.metrics.accounts import Accounts
from observability.metrics.cluster import ClusterCollector, ClusterTotals
from observability.metrics.counters import FastCounter
from observability.metrics.rlog import LogMetrics
from observability.metrics.usage import UsageLedger
from protocol.messages.agent import AgentUsage

OFFER_OUTCOMES = ("made", "accepted", "declined", "rescinded")


class MasterMetrics(LogMetrics):
    """Implements the master's metrics hooks, and reads cluster gauges from `totals` per scrape.

    `totals` returns None while this master is not the leader. `framework_name` maps a framework id
    to the label of its usage metrics.
    """

    def __init__(
        self,
        registry: CollectorRegistry,
        totals: Callable[[], ClusterTotals | None],
        framework_name: Callable[[str], str],
        monotonic_ns: Callable[[], int] = time.monotonic_ns,
    ) -> None:
        super().__init__(registry)
        self.accounts = Accounts(monotonic_ns)
        self.ledger = UsageLedger(self.accounts, framework_name)
        registry.register(AccountCollector(self.accounts))
        registry.register(ClusterCollector(totals))
        self._received = FastCounter(
            "quorate_messages_received", "Messages received, by type.", "message", registry
        )
        self._sent = FastCounter(
            "quorate_items_sent", "Items sent, by message type.", "message", registry
        )
        self._offers = Counter(
            "quorate_offers", "Offers by outcome.", ["outcome"], registry=registry
        )
        for outcome in OFFER_OUTCOMES:
            self._offers.labels(outcome)
        self._links = Gauge(
            "quorate_links", "Open connections, by role.", ["role"], registry=registry
        )

    def received(self, message: str) -> None:
        self._received.counts[message] += 1

    def sent(self, message: str, items: int) -> None:
        self._sent.counts[message] += items

    def offers(self, outcome: str, count: int) -> None:
        self._offers.labels(outcome).inc(count)

    def links(self, agents: int, frameworks: int) -> None:
        self._links.labels("agent").set(agents)
        self._links.labels("framework").set(frameworks)

    def usage_reported(self, agent: str, report: AgentUsage) -> None:
        self.ledger.record(agent, report)

    def agent_lost(self, agent: str) -> None:
        self.ledger.forget(agent)

    def serving(self, term: int) -> None:
        super().serving(term)
        for agent in list(self.ledger.reports):  # Agents report to the leader that registers them.
            self.ledger.forget(agent)
