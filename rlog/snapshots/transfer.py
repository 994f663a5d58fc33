"""Transfer a snapshot from the leader to a follower in chunks."""

import zlib
from collections.abc import Callable, Iterator
from dataclasses import replace

from rlog.messages import InstallSnapshot
from rlog.storage.rows import CHUNK_BYTES, Snapshot

AHEAD_BYTES = 4 * CHUNK_BYTES  # Unacknowledged bytes in flight. Each chunk is one frame.
RETRY_BEATS_MIN, RETRY_BEATS_MAX = 2, 256  # The retransmission timeout, in heartbeats.
SNAPSHOT_BYTES_MAX = 2 << 30  # Bounds the memory that a leader can make a follower use.


class SnapshotSender:
    """The leader's side of a transfer, with a send window and retransmission."""

    def __init__(self, snapshot: Snapshot, read: Callable[[int], bytes]) -> None:
        """`read` returns the chunk with a given number."""
        self.snapshot = snapshot
        self._read = read
        self._received = 0
        self._sent: int | None = None  # None until the first chunk is sent, even an empty one.
        self._beats = 0  # Heartbeats since the follower last made progress.
        self._retry_beats = RETRY_BEATS_MIN  # The current retransmission timeout, in heartbeats.
        self._retry_at = RETRY_BEATS_MIN

    def chunks(self, term: int, sequence: int) -> Iterator[InstallSnapshot]:
        """Yield the chunks that fit in the send window."""
        end = self.snapshot.size
        while self._sent is None or self._sent < min(end, self._received + AHEAD_BYTES):
            offset = self._sent or 0
            chunk = self._read(offset // CHUNK_BYTES) if end else b""
            self._sent = offset + len(chunk)
            yield self._message(term, sequence, offset, chunk)

    def heartbeat(self, term: int, sequence: int) -> InstallSnapshot:
        """Return an empty chunk, which serves as a heartbeat and asks for the progress."""
        return replace(self._message(term, sequence, self._sent or 0, b""), is_last=False)

    def _message(self, term: int, sequence: int, offset: int, chunk: bytes) -> InstallSnapshot:
        return InstallSnapshot(
            term=term,
            sequence=sequence,
            index=self.snapshot.index,
            index_term=self.snapshot.term,
            configuration_index=self.snapshot.configuration_index,
            voters=self.snapshot.voters,
            offset=offset,
            chunk=chunk,
            is_last=offset + len(chunk) == self.snapshot.size,
            crc=self.snapshot.crc,
            learners=self.snapshot.learners,
            cluster_id=self.snapshot.cluster_id,
        )

    def received(self, offset: int) -> None:
        """Record the follower's offset. 0 means that it lost its chunks and starts again."""
        if offset == 0 < self._received:
            self._received, self._sent = 0, None
        elif offset > self._received:
            self._received = offset
            self._sent = max(self._sent or 0, offset)
            # Adapt to the connection's speed, since early retransmission would only congest it.
            self._retry_beats = min(max(RETRY_BEATS_MIN, 2 * self._beats), RETRY_BEATS_MAX)
            self._beats, self._retry_at = 0, self._retry_beats

    def beat(self) -> None:
        """Count a heartbeat, and retransmit with exponential backoff if there is no progress."""
        self._beats += 1
        if self._beats >= self._retry_at:
            self._retry_beats = min(2 * self._retry_beats, RETRY_BEATS_MAX)
            self._retry_at = self._beats + self._retry_beats
            self.repeat()

    def repeat(self) -> None:
        """Resend from the acknowledged offset, or resend the last chunk if all were received."""
        last_chunk = max(0, self.snapshot.size - 1) // CHUNK_BYTES * CHUNK_BYTES
        self._sent = min(self._received, last_chunk) or None


class SnapshotReceiver:
    """The follower's side of a transfer. It tracks checksums; the chunks go to the storage."""

    def __init__(self, leader: str, first: InstallSnapshot) -> None:
        self.leader = leader
        self._source = (leader, first.index, first.index_term, first.crc)
        self._first = first
        self._checksums: list[int] = []
        self._crc = 0
        self.offset = 0
        self.is_complete = False
        self.version = 0  # The storage version that includes every accepted chunk.

    def is_of(self, leader: str, message: InstallSnapshot) -> bool:
        """Whether a chunk belongs to this transfer."""
        return self._source == (leader, message.index, message.index_term, message.crc)

    def accept(self, message: InstallSnapshot) -> int | None:
        """Return the chunk's number if it is the next one. Otherwise drop it and return None."""
        chunk = message.chunk
        if message.offset != self.offset or self.is_complete:
            return None
        is_fitting = len(chunk) == CHUNK_BYTES or (message.is_last and len(chunk) < CHUNK_BYTES)
        if not is_fitting or self.offset + len(chunk) > SNAPSHOT_BYTES_MAX:
            return None
        self._checksums.append(zlib.crc32(chunk))
        self._crc = zlib.crc32(chunk, self._crc)
        self.offset += len(chunk)
        self.is_complete = message.is_last
        return len(self._checksums) - 1

    def assemble(self) -> tuple[Snapshot, tuple[int, ...]] | None:
        """Return the snapshot header and chunk checksums, or None if the CRC does not match."""
        _, index, term, crc = self._source
        if self._crc != crc:
            return None
        first = self._first
        snapshot = Snapshot(
            index=index,
            term=term,
            configuration_index=first.configuration_index,
            voters=first.voters,
            size=self.offset,
            crc=crc,
            learners=first.learners,
            cluster_id=first.cluster_id,
        )
        return snapshot, tuple(self._checksums)
