"""Metrics of a master: its loop, its links, offers, and what agents report of usage."""

from __future__ import annotations

from collections.abc import Callable

from prometheus_client import CollectorRegistry, Counter, Gauge

from observability.metrics.cluster import ClusterCollector, ClusterTotals
from observability.metrics.counters import Tally
from observability.metrics.rlog import LogMetrics
from observability.metrics.usage import Sample, UsageLedger
from protocol.messages.agent import FrameworkUsage

OFFER_OUTCOMES = ("made", "accepted", "declined", "rescinded")


class MasterMetrics(LogMetrics):
    """Hears a master's probe; gauges of the cluster are read from `totals` at each scrape.

    `totals` answers None while this master does not lead; `framework_name` gives the name to
    label a framework's usage with.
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
        self._received = Tally(
            "quorate_messages_received", "Messages taken, by kind.", "message", registry
        )
        self._sent = Tally(
            "quorate_items_sent", "Items sent, by message kind.", "message", registry
        )
        self._offers = Counter(
            "quorate_offers", "Offers by what became of them.", ["outcome"], registry=registry
        )
        for outcome in OFFER_OUTCOMES:
            self._offers.labels(outcome)
        self._links = Gauge("quorate_links", "Open links, by role.", ["role"], registry=registry)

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
