"""The log's interface: append payloads, receive them once committed, and track leadership."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

from protocol.errors import Broken
from protocol.support.records import record


@record
class Committed:
    """A payload that a quorum has on disk. It is never rolled back."""

    index: int
    term: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class LogHealth:
    """Storage statistics of one member, for operators."""

    last: int  # The index of the last entry, on disk or not.
    snapshot_index: int
    snapshot_bytes: int
    fsync_ns: int  # The duration of the last disk write.
    used_bytes: int  # The used size of the data file.
    free_bytes: int  # The free space on its disk.


@dataclass(frozen=True, slots=True)
class Capture:
    """A reader's state as of entry `index`, ready to be serialized.

    The log calls `dump` at once or in a forked child, so the state does not change before the call.
    """

    index: int
    dump: Callable[[], bytes]


class LogReader(Protocol):
    """The consumer of a log, which owns the state built from its entries.

    The log calls these methods synchronously in the event loop. An exception stops the log.
    """

    def restore(self, snapshot: bytes | None, index: int) -> None:
        """Replace the state with the snapshot at `index`. None and 0 mean the empty state."""

    def committed(self, entries: Sequence[Committed]) -> None:
        """Apply payloads in order. Each index is delivered once after the last `restore`.

        Indexes may have gaps, because the log has internal entries between payloads. An empty
        sequence signals that `window_free` grew without a commit.
        """

    def snapshot(self) -> Capture | None:
        """Capture the current state for a snapshot, or return None if it cannot be trusted.

        A leader's state runs ahead of the commit index, and `Capture.index` says how far. The log
        keeps the snapshot only if exactly those entries commit. An index below `applied` is treated
        as `applied`.
        """

    def lead(self, term: int) -> None:
        """Start leading. All earlier entries have been delivered, and `append` now works."""

    def follow(self, leader: str) -> None:
        """Stop leading, or learn of a new leader. An empty name means that it is unknown.

        Payloads that were appended but not committed may be lost or may still commit.
        """

    def broken(self, error: Broken) -> None:
        """Stop the process, because the log's disk is full, has failed or holds damaged data."""


class Log(Protocol):
    """An ordered, durable sequence of payloads with at most one leader per term."""

    @property
    def name(self) -> str:
        """This member's name."""

    @property
    def term(self) -> int:
        """The highest term seen. It never decreases."""

    @property
    def is_leader(self) -> bool:
        """Whether `append` works, as it does between `LogReader.lead` and `LogReader.follow`."""

    @property
    def leader(self) -> str:
        """The leader's name, or an empty string if it is unknown."""

    @property
    def committed(self) -> int:
        """The highest index that is known to be committed."""

    @property
    def applied(self) -> int:
        """The highest index that was delivered to the reader or skipped as an internal entry."""

    @property
    def window_free(self) -> int:
        """The number of appends that fit in the window."""

    def append(self, payload: bytes) -> int:
        """Append a payload and return the index that it will have if it commits.

        Raises: NotLeader; Overloaded if `window_free` is 0; TooLarge.
        """

    def read_barrier(self, callback: Callable[[bool], None]) -> None:
        """Call `callback(True)` once a read of the applied state is linearizable.

        The argument is False if this member is not the leader or loses leadership first.
        """

    def replay(self) -> tuple[bytes | None, int, Iterable[Committed]]:
        """Return the latest snapshot (or None), its index, and later payloads up to `applied`.

        A reader uses this to rebuild its state. It may call it from within `follow`.
        """

    async def start(self, reader: LogReader) -> None:
        """Open the store, restore `reader`, and join the cluster."""

    async def stop(self) -> None:
        """Transfer leadership if this member leads, write pending changes, and close."""
