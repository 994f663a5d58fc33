"""Linearizable reads by the ReadIndex protocol."""

from collections import deque
from collections.abc import Callable

ReadCallback = Callable[[bool], None]


class ReadIndexQueue:
    """Read barriers in request order.

    A barrier is confirmed when a quorum answers a heartbeat round that began after the request. It
    completes when the commit index at the time of the request has been applied.
    """

    def __init__(self) -> None:
        self._unconfirmed: deque[tuple[int, int | None, ReadCallback]] = deque()
        self._unapplied: deque[tuple[int, ReadCallback]] = deque()
        self._results: list[tuple[ReadCallback, bool]] = []

    @property
    def is_waiting(self) -> bool:
        """Whether any barrier is unconfirmed."""
        return bool(self._unconfirmed)

    @property
    def has_confirmed(self) -> bool:
        """Whether any barrier is complete, or waits only for entries to be applied."""
        return bool(self._unapplied or self._results)

    def add(self, sequence: int, committed: int | None, callback: ReadCallback) -> None:
        """Add a barrier that heartbeat round `sequence` will confirm.

        `committed` is None until the leader has committed an entry of its own term, because until
        then it does not know how far its predecessors committed.
        """
        self._unconfirmed.append((sequence, committed, callback))

    def fail(self, callback: ReadCallback) -> None:
        """Fail one barrier."""
        self._results.append((callback, False))

    def fail_all(self) -> None:
        """Fail all barriers, because leadership was lost."""
        self._results += [(callback, False) for _, _, callback in self._unconfirmed]
        self._results += [(callback, False) for _, callback in self._unapplied]
        self._unconfirmed.clear()
        self._unapplied.clear()

    def confirm(self, sequence: int, committed: int) -> None:
        """Record that a quorum answered round `sequence` and that the commit index is known."""
        while self._unconfirmed and self._unconfirmed[0][0] <= sequence:
            _, index, callback = self._unconfirmed.popleft()
            self._unapplied.append((committed if index is None else index, callback))

    def apply(self, applied: int) -> None:
        """Complete the barriers whose index has been applied."""
        while self._unapplied and self._unapplied[0][0] <= applied:
            self._results.append((self._unapplied.popleft()[1], True))

    def take_read_results(self) -> list[tuple[ReadCallback, bool]]:
        """Return the callbacks that are due, for the caller to run outside the Raft code."""
        answers, self._results = self._results, []
        return answers
