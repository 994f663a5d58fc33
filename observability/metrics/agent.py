"""Metrics of an agent: launches, tasks, and what its containers use together."""

from __future__ import annotations

from collections.abc import Sequence

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from observability.metrics.rlog import LATENCY_BUCKETS_S, LoopMetrics
from observability.metrics.usage import COUNTERS, GAUGES
from protocol.messages.agent import FrameworkUsage
from protocol.messages.values import ContainerUsage


class AgentMetrics(LoopMetrics):
    """Hears an agent's probe and the probe of its local log."""

    def __init__(self, registry: CollectorRegistry) -> None:
        super().__init__(registry, "quorate_agent_checkpoint")
        self._launch = Histogram(
            "quorate_agent_launch_seconds",
            "From accepting a launch to a running container, fetching included.",
            buckets=(*LATENCY_BUCKETS_S, 15, 60, 300),
            registry=registry,
        )
        self._launches = Counter(
            "quorate_agent_launches", "Launches by outcome.", ["outcome"], registry=registry
        )
        self._fetch = Histogram(
            "quorate_agent_fetch_seconds", "Fetching the URIs of one task.", registry=registry
        )
        self._ended = Counter(
            "quorate_agent_tasks_ended",
            "Tasks that ended, by state and reason.",
            ["state", "reason"],
            registry=registry,
        )
        self._checks_lost = Counter(
            "quorate_agent_checks_lost",
            "Checks that could not ask their task, for want of something of the machine.",
            registry=registry,
        )
        self._tasks = Gauge(
            "quorate_agent_tasks", "Tasks the agent remembers.", ["state"], registry=registry
        )
        self._statuses = Counter(
            "quorate_agent_statuses_sent", "Statuses sent, repetitions too.", registry=registry
        )
        self._epoch = Gauge(
            "quorate_agent_registered_epoch",
            "Epoch of the master that knows this agent; 0 without one.",
            registry=registry,
        )
        self._sandboxes = Counter(
            "quorate_agent_sandboxes_removed",
            "Sandboxes of ended tasks removed.",
            registry=registry,
        )
        self._count_borrowers(registry)
        self._measure_usage(registry)
        self._before: dict[tuple[str, str], ContainerUsage] | None = None

    def _count_borrowers(self, registry: CollectorRegistry) -> None:
        """What becomes of revocable tasks."""
        self._held = Gauge(
            "quorate_agent_borrowers_share",
            "Part of their cpus that revocable tasks may use; less while others suffer.",
            registry=registry,
        )
        self._held.set(1)
        self._borrowers_ended = Counter(
            "quorate_agent_borrowers_ended",
            "Revocable tasks ended by the agent because others suffered.",
            registry=registry,
        )

    def _measure_usage(self, registry: CollectorRegistry) -> None:
        """What containers use, all together."""
        self._held_now = {
            field: Gauge(f"quorate_agent_{name}", text, registry=registry)
            for field, (name, text) in GAUGES.items()
        }
        self._used = {
            field: (Counter(f"quorate_agent_{name}", text, registry=registry), unit)
            for field, (name, unit, text) in COUNTERS.items()
            if field not in ("received_bytes", "sent_bytes")  # of these more is told, by way
        }
        self._pids = Gauge(
            "quorate_agent_pids", "Processes and threads in containers.", registry=registry
        )
        self._containers = Gauge(
            "quorate_agent_containers", "Running containers.", registry=registry
        )
        self._network: dict[str, tuple[Counter, str]] = {}
        for noun in ("bytes", "packets", "errors", "drops"):
            counter = Counter(
                f"quorate_agent_network_{noun}",
                f"Of containers with networks of their own: {noun}, by way.",
                ["way"],
                registry=registry,
            )
            told = noun in ("bytes", "packets")
            self._network |= {
                f"received_{noun}" if told else f"receive_{noun}": (counter, "received"),
                f"sent_{noun}" if told else f"send_{noun}": (counter, "sent"),
            }

    def container_started(self, elapsed_s: float) -> None:
        self._launch.observe(elapsed_s)
        self._launches.labels("started").inc()

    def launch_failed(self, step: str) -> None:
        self._launches.labels(f"failed_{step}").inc()

    def fetched(self, uris: int, elapsed_s: float) -> None:
        del uris
        self._fetch.observe(elapsed_s)

    def task_ended(self, state: str, reason: str) -> None:
        self._ended.labels(state, reason).inc()

    def check_lost(self) -> None:
        self._checks_lost.inc()

    def tasks(self, live: int, unacknowledged: int) -> None:
        self._tasks.labels("live").set(live)
        self._tasks.labels("unacknowledged").set(unacknowledged)

    def statuses_sent(self, count: int) -> None:
        self._statuses.inc(count)

    def registered(self, epoch: int) -> None:
        self._epoch.set(epoch)

    def sandboxes_removed(self, count: int) -> None:
        self._sandboxes.inc(count)

    def borrowers_held(self, share_milli: int) -> None:
        self._held.set(share_milli / 1000)

    def borrower_ended(self) -> None:
        self._borrowers_ended.inc()

    def usage(self, frameworks: Sequence[FrameworkUsage]) -> None:
        """Count what was used since the last sample.

        In the first one are containers that ran before this agent: counting begins there.
        """
        now: dict[tuple[str, str], ContainerUsage] = {}
        for row in frameworks:
            key = (row.framework_id, row.role)
            now[key] = row.usage
            known = self._before
            before = row.usage if known is None else known.get(key, ContainerUsage())
            for field, (counter, unit) in self._used.items():
                growth = getattr(row.usage, field) - getattr(before, field)
                counter.inc(max(0, growth) / unit)
            for name, (counter, way) in self._network.items():
                growth = getattr(row.usage, name) - getattr(before, name)
                counter.labels(way).inc(max(0, growth))
        self._before = now
        for field, gauge in self._held_now.items():
            gauge.set(sum(getattr(each, field) for each in now.values()))
        self._pids.set(sum(row.usage.pids for row in frameworks))
        self._containers.set(sum(row.containers for row in frameworks))
