"""The state built by applying a log, including a leader's uncommitted entries."""

from collections import deque
from collections.abc import Sequence
from typing import Any, Generic

from protocol.errors import Diverged
from protocol.support.records import record
from rlog.apply.observer import EntryObserver
from rlog.core.state_machine import E, S, StateMachine
from rlog.log import Committed, Log
from rlog.snapshots.gc_freeze import gc_paused


@record
class InFlightEntry:
    """An entry that this member appended and that is not yet known to be committed."""

    index: int
    payload: bytes
    appended_s: float


class AppliedState(Generic[S, E]):
    """Own the state: the committed state on a follower, the head (last appended entry) on a leader.

    A deposed leader stays ahead of the commit index until it learns whether the new leader kept its
    in-flight entries. Usually all of them are kept, and no replay is needed.
    """

    def __init__(self, machine: StateMachine[S, Any, E, Any, Any]) -> None:
        self._machine = machine
        self._in_flight: deque[InFlightEntry] = deque()
        self.state: S = machine.empty()
        self.committed = 0
        self.head = 0
        self.observer = EntryObserver()

    @property
    def is_committed(self) -> bool:
        """Whether the state reflects exactly the committed entries."""
        return not self._in_flight

    def restore(self, snapshot: bytes | None, index: int) -> None:
        """Replace the state with a snapshot, or with the empty state."""
        self._in_flight.clear()
        self.state = self._machine.empty() if snapshot is None else self._machine.load(snapshot)
        self.committed = self.head = index
        self.observer.restored(self.state, index)

    def extend(self, appended: InFlightEntry) -> None:
        """Record an appended entry whose events have already been applied."""
        assert appended.index > self.head
        self._in_flight.append(appended)
        self.head = appended.index

    def advance(self, entries: Sequence[Committed]) -> list[InFlightEntry]:
        """Apply committed entries. Return those that were in flight, which are already applied.

        Raises: Diverged if a committed entry differs from the one appended at that index.
        """
        own_entries = []
        for entry in entries:
            if self._in_flight:
                appended = self._in_flight[0]
                if entry.index != appended.index or entry.payload != appended.payload:
                    raise Diverged(
                        f"entry {entry.index} differs from the payload appended at that index"
                    )
                own_entries.append(self._in_flight.popleft())
            else:
                if entry.index <= self.committed:
                    raise Diverged(f"entry {entry.index} was committed twice")
                self._apply(entry)
                self.head = entry.index
            self.committed = entry.index
        self.observer.committed(self.committed)
        return own_entries

    def matches_in_flight(self, entries: Sequence[Committed]) -> bool:
        """Return whether the committed entries match the in-flight entries where they overlap."""
        return all(
            (entry.index, entry.payload) == (appended.index, appended.payload)
            for entry, appended in zip(entries, self._in_flight, strict=False)
        )

    def rewind(self, log: Log, *, keep_in_flight: bool) -> None:
        """Rebuild the state from the snapshot, the log and optionally the in-flight entries."""
        snapshot, index, entries = log.replay()
        committed, in_flight = self.committed, tuple(self._in_flight)
        with gc_paused(len(snapshot or b"")):
            self.restore(snapshot, index)
        for entry in entries:
            if index < entry.index <= committed:
                self._apply(entry)
        self.committed = self.head = max(index, committed)
        self.observer.committed(self.committed)
        for appended in in_flight if keep_in_flight else ():
            self._apply(appended)
            self.extend(appended)

    def _apply(self, entry: Committed | InFlightEntry) -> None:
        stamp_ns, events = self._machine.decode(entry.payload)
        self.state.now_ns = stamp_ns
        for event in events:
            self._machine.apply(self.state, event)
        self.observer.applied(self.state, entry.index, events)
