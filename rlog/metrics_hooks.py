"""Hooks through which the log and the apply loop report metrics. The defaults do nothing."""

from typing import Any, Protocol


class LoopHooks(Protocol):
    """Receives the metrics of an apply loop."""

    def batch(self, commands: int, events: int) -> None:
        """Record the number of commands in one batch and of the events that they logged."""

    def decided(self, state: Any, decision: Any) -> None:
        """Observe a decision before it is applied to `state`. This must not raise."""

    def queued(self, commands: int) -> None:
        """Record the number of commands that are still queued after a batch."""

    def committed(self, latency_s: float) -> None:
        """Record the time from a batch's append to its commit."""

    def refused(self, reason: str) -> None:
        """Count a command that the state machine refused."""

    def overloaded(self) -> None:
        """Count a command that was rejected because the queue is full."""

    def faulted(self, stage: str) -> None:
        """Count an exception in `decide`, `apply`, `encode`, `perform`, `answer` or `view`."""

    def refolded(self, elapsed_s: float) -> None:
        """Record that the state was rebuilt from the log, and how long that took."""

    def serving(self, term: int) -> None:
        """Record the term in which this member began to lead, or 0 if it stopped leading."""


class NullLoopHooks:
    """Discards the metrics of an apply loop."""

    def batch(self, commands: int, events: int) -> None:
        return

    def decided(self, state: Any, decision: Any) -> None:
        return

    def queued(self, commands: int) -> None:
        return

    def committed(self, latency_s: float) -> None:
        return

    def refused(self, reason: str) -> None:
        return

    def overloaded(self) -> None:
        return

    def faulted(self, stage: str) -> None:
        return

    def refolded(self, elapsed_s: float) -> None:
        return

    def serving(self, term: int) -> None:
        return


class LogHooks(Protocol):
    """Receives the metrics of a log."""

    def fsynced(self, latency_s: float, entries: int) -> None:
        """Record one disk write. `entries` may be 0, for example when only a vote is written."""

    def leader_changed(self, leader: str, term: int) -> None:
        """Record a change of leader or term. An empty name means that the leader is unknown."""

    def snapshot_taken(self, index: int, size_bytes: int) -> None:
        """Record that a local snapshot is on disk."""

    def snapshot_installed(self, index: int, size_bytes: int) -> None:
        """Record that a leader's snapshot is installed and on disk."""


class NullLogHooks:
    """Discards the metrics of a log."""

    def fsynced(self, latency_s: float, entries: int) -> None:
        return

    def leader_changed(self, leader: str, term: int) -> None:
        return

    def snapshot_taken(self, index: int, size_bytes: int) -> None:
        return

    def snapshot_installed(self, index: int, size_bytes: int) -> None:
        return
