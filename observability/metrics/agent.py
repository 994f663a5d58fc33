"""Metrics of an agent: launches, tasks and the total resource usage of its containers."""

from __future__ import annotations

from collections.abc import Sequence

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from observability.metrics.rlog import LATENCY_BUCKETS_S, LoopMetrics
from observability.metrics.usage_names import COUNTERS, GAUGES
from protocol.messages.agent import FrameworkUsage
from protocol.messages.values import ContainerUsage


class AgentMetrics(LoopMetrics):
    """Implements the metrics hooks of an agent and of its checkpoint log."""

    def __init__(self, registry: CollectorRegistry) -> None:
        super().__init__(registry, "quorate_agent_checkpoint")
        self._launch = Histogram(
            "quorate_agent_launch_seconds",
            "Time from accepting a launch to a running container, including fetches.",
            buckets=(*LATENCY_BUCKETS_S, 15, 60, 300),
            registry=registry,
        )
        self._launches = Counter(
            "quorate_agent_launches", "Launches by outcome.", ["outcome"], registry=registry
        )
        self._fetch = Histogram(
            "quorate_agent_fetch_seconds", "Time to fetch the URIs of one task.", registry=registry
        )
        self.ended_by_state: dict[str, int] = {}
        self._ended = Counter(
            "quorate_agent_tasks_ended",
            "Tasks that ended, by state and reason.",
            ["state", "reason"],
            registry=registry,
        )
        self._checks_lost = Counter(
            "quorate_agent_checks_lost",
            "Health checks that could not run because the host lacked a resource.",
            registry=registry,
        )
        self._tasks = Gauge(
            "quorate_agent_tasks",
            "Live tasks, and ended tasks with an unacknowledged status.",
            ["state"],
            registry=registry,
        )
        self._statuses = Counter(
            "quorate_agent_statuses_sent",
            "Status updates sent, including retries.",
            registry=registry,
        )
        self._epoch = Gauge(
            "quorate_agent_registered_epoch",
            "Epoch of the leader that registered this agent, or 0 if it is unregistered.",
            registry=registry,
        )
        self._sandboxes = Counter(
            "quorate_agent_sandboxes_removed",
            "Sandboxes of ended tasks removed.",
            registry=registry,
        )
        self._register_revocable(registry)
        self._register_usage(registry)

    def _register_revocable(self, registry: CollectorRegistry) -> None:
        """Register the metrics of revocable tasks."""
        self._held = Gauge(
            "quorate_agent_borrowers_share",
            "Fraction of their CPUs that revocable tasks may use. It drops on interference.",
            registry=registry,
        )
        self._held.set(1)
        self._borrowers_ended = Counter(
            "quorate_agent_borrowers_ended",
            "Revocable tasks killed because they interfered with other tasks.",
            registry=registry,
        )

    def _register_usage(self, registry: CollectorRegistry) -> None:
        """Register the metrics of total container usage."""
        self._usage_gauges = {
            field: Gauge(f"quorate_agent_{name}", text, registry=registry)
            for field, (name, text) in GAUGES.items()
        }
        self._used = {
            field: (Counter(f"quorate_agent_{name}", text, registry=registry), unit)
            for field, (name, unit, text) in COUNTERS.items()
            # exported below, with a direction label
            if field not in ("received_bytes", "sent_bytes")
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
                f"Network {noun} of containers in bridge mode, by direction.",
                ["way"],
                registry=registry,
            )
            is_volume = noun in ("bytes", "packets")
            self._network |= {
                f"received_{noun}" if is_volume else f"receive_{noun}": (counter, "received"),
                f"sent_{noun}" if is_volume else f"send_{noun}": (counter, "sent"),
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
        self.ended_by_state[state] = self.ended_by_state.get(state, 0) + 1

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

    def revocable_throttled(self, share_milli: int) -> None:
        self._held.set(share_milli / 1000)

    def revocable_evicted(self) -> None:
        self._borrowers_ended.inc()

    def usage(self, frameworks: Sequence[FrameworkUsage]) -> None:
        for field, gauge in self._usage_gauges.items():
            gauge.set(sum(getattr(row.usage, field) for row in frameworks))
        self._pids.set(sum(row.usage.pids for row in frameworks))
        self._containers.set(sum(row.containers for row in frameworks))

    def usage_grew(self, growth: ContainerUsage) -> None:
        for field, (counter, unit) in self._used.items():
            counter.inc(getattr(growth, field) / unit)
        for name, (counter, way) in self._network.items():
            counter.labels(way).inc(getattr(growth, name))
