"""The leader's replication state and flow control for one follower."""

from collections import deque
from dataclasses import dataclass

from rlog.snapshots.transfer import SnapshotSender

IN_FLIGHT_MAX = 256  # Unacknowledged messages: enough for a round trip of full batches.
IN_FLIGHT_BYTES = 4 << 20  # Unacknowledged bytes. A connection is closed at four times this.


@dataclass(slots=True)
class TrustedProgress:
    """The progress that counts towards a quorum. It excludes responses sent during recovery."""

    until_s: float  # The follower refuses to vote until this time.
    sequence: int = 0  # The latest heartbeat round that it answered.
    match: int = 0  # The highest index that it has on disk.


class Progress:
    """The entries that one follower has acknowledged, and the entries in flight to it.

    The follower is in one of three states:
    - Probing: its log is unknown, so the leader sends one message per heartbeat.
    - Receiving a snapshot: the leader sends nothing else until the snapshot is installed.
    - Streaming: the leader sends new entries at once, without waiting for responses.
    """

    def __init__(self, last: int, until_s: float) -> None:
        """Until `until_s`, the follower counts as active even without a response."""
        self.match = 0
        self.trusted = TrustedProgress(until_s)
        self.next = last + 1
        self.is_probing = True
        self.is_probe_due = True
        self.is_recovering = False
        self.sending: SnapshotSender | None = None
        self._in_flight: deque[tuple[int, int]] = deque()
        self._in_flight_bytes = 0

    @property
    def is_full(self) -> bool:
        """Whether the follower must respond before it is sent more entries."""
        return len(self._in_flight) >= IN_FLIGHT_MAX or self._in_flight_bytes >= IN_FLIGHT_BYTES

    def has_been_sent(self, last: int) -> bool:
        """Whether the follower is streaming and all entries up to `last` have been sent."""
        return self.next > last and not self.is_probing and self.sending is None

    def sent(self, last: int, size: int) -> None:
        """Record that the entries up to `last` were sent."""
        if self.is_probing:
            self.is_probe_due = False
            return
        self.next = last + 1
        self._in_flight.append((last, size))
        self._in_flight_bytes += size

    def responded(self, sequence: int, until_s: float, *, is_recovering: bool) -> None:
        """Record a response in the current term."""
        self.is_recovering = is_recovering
        if not is_recovering:
            self.trusted.until_s = max(self.trusted.until_s, until_s)
            self.trusted.sequence = max(self.trusted.sequence, sequence)

    def reconnected(self, until_s: float) -> None:
        """Cap the follower's leader lease at `until_s`, because it may have restarted."""
        self.trusted.until_s = min(self.trusted.until_s, until_s)

    def matched(self, index: int, *, is_recovering: bool) -> None:
        """Record that the follower has the leader's log on disk up to `index`."""
        self.match = max(self.match, index)
        if not is_recovering:
            self.trusted.match = max(self.trusted.match, index)
        self.next = max(self.next, self.match + 1)
        self.is_probing = False
        while self._in_flight and self._in_flight[0][0] <= self.match:
            self._in_flight_bytes -= self._in_flight.popleft()[1]
        if self.sending is not None and self.match >= self.sending.snapshot.index:
            self.sending = None

    def rejected(self, previous: int, hint: int) -> None:
        """Record that the follower lacks the entry `previous`, and probe at `hint`.

        After a mismatch the follower rejects every pipelined message. Only the first rejection
        carries information, so the others must not move the probe.
        """
        is_stale = previous != self.next - 1 if self.is_probing else previous <= self.match
        if not is_stale:
            self.probe(max(self.match + 1, min(hint, previous)))

    def forget(self) -> None:
        """Discard the follower's acknowledgements, because it has lost its disk."""
        self.match = self.trusted.match = 0

    def probe(self, next_index: int) -> None:
        """Start probing at `next_index`. Messages in flight are assumed to be lost."""
        self.next = next_index
        self.is_probing = self.is_probe_due = True
        self._in_flight.clear()
        self._in_flight_bytes = 0
