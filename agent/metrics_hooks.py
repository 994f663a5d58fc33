"""Metrics hooks that the agent calls. `observability` implements them; the default is a no-op."""

from collections.abc import Sequence
from typing import Protocol

from protocol.messages.agent import FrameworkUsage
from protocol.messages.values import ContainerUsage
from rlog.metrics_hooks import LoopHooks, NullLoopHooks


class AgentHooks(LoopHooks, Protocol):
    """Receives measurements from the agent and its checkpoint loop."""

    def container_started(self, elapsed_s: float) -> None:
        """Record the time from accepting a launch to its container's start, including fetching."""

    def launch_failed(self, step: str) -> None:
        """Count a failure at `fetch`, `user`, `sandbox`, `refused`, `launcher` or `agent`."""

    def fetched(self, uris: int, elapsed_s: float) -> None:
        """Record that the URIs of one task were fetched."""

    def task_ended(self, state: str, reason: str) -> None:
        """Count a terminal status, such as `FAILED` with reason `MEMORY_LIMIT`."""

    def check_lost(self) -> None:
        """Count a check that could not run for a reason outside the task."""

    def tasks(self, live: int, unacknowledged: int) -> None:
        """Report the numbers of live tasks and of tasks with unacknowledged status updates."""

    def statuses_sent(self, count: int) -> None:
        """Count status updates sent to the master, including retries."""

    def registered(self, epoch: int) -> None:
        """Report the epoch of the master that registered the agent, or 0 after a disconnect."""

    def usage(self, frameworks: Sequence[FrameworkUsage]) -> None:
        """Report the current usage of each framework's running containers."""

    def usage_grew(self, growth: ContainerUsage) -> None:
        """Count the increase of all containers' counters since the previous sample."""

    def sandboxes_removed(self, count: int) -> None:
        """Count garbage-collected sandboxes."""

    def revocable_throttled(self, share_milli: int) -> None:
        """Report the share of their CPUs, in thousandths, that revocable tasks may use."""

    def revocable_evicted(self) -> None:
        """Count a revocable task that was evicted because it interfered with other tasks."""


class NullAgentHooks(NullLoopHooks):
    """Hooks that discard all measurements."""

    def container_started(self, elapsed_s: float) -> None:
        return

    def launch_failed(self, step: str) -> None:
        return

    def fetched(self, uris: int, elapsed_s: float) -> None:
        return

    def task_ended(self, state: str, reason: str) -> None:
        return

    def check_lost(self) -> None:
        return

    def tasks(self, live: int, unacknowledged: int) -> None:
        return

    def statuses_sent(self, count: int) -> None:
        return

    def registered(self, epoch: int) -> None:
        return

    def usage(self, frameworks: Sequence[FrameworkUsage]) -> None:
        return

    def usage_grew(self, growth: ContainerUsage) -> None:
        return

    def sandboxes_removed(self, count: int) -> None:
        return

    def revocable_throttled(self, share_milli: int) -> None:
        return

    def revocable_evicted(self) -> None:
        return
