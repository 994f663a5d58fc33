"""Metrics of a master: its log, connections, offers and the usage that agents report."""

from __future__ import annotations

from collections.abc import Callable

from prometheus_client import CollectorRegistry, Counter, Gauge

from observability.metrics.cluster import ClusterCollector, ClusterTotals
from observability.metrics.counters import FastCounter
from observability.metrics.rlog import LogMetrics
from observability.metrics.usage import Sample, UsageLedger
from protocol.messages.agent import FrameworkUsage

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
    ) -> None:
        super().__init__(registry)
        self._framework_name = framework_name
        self._ledger = UsageLedger()
        registry.register(self._ledger)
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

    def usage(self, agent: str, frameworks: tuple[FrameworkUsage, ...]) -> None:
        rows: dict[tuple[str, str], Sample] = {}
        for row in frameworks:
            sample = rows.setdefault((self._framework_name(row.framework_id), row.role), Sample())
            sample.add(row.usage)
        stamp_ns = max((row.usage.stamp_ns for row in frameworks), default=0)
        self._ledger.record(agent, rows, stamp_ns)

    def agent_lost(self, agent: str) -> None:
        self._ledger.forget(agent)
