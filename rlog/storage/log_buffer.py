"""The in-memory side of the Raft log store, which runs ahead of the disk.

Every change is made in memory first and increments `version`. `take` collects the unwritten changes
into a job, `Store.write` writes the job (possibly in a thread), and `done` marks its version as
durable. Code that depends on a change waits until `durable_version` has reached it.
"""

import zlib
from abc import ABC, abstractmethod
from dataclasses import field

from protocol.errors import CorruptLog
from protocol.support.records import record
from rlog.messages import Entry
from rlog.snapshots.dump import Dump, DumpMetadata
from rlog.storage.rows import CHUNK_BYTES, MemberState, Position, Snapshot, check_content
from rlog.storage.snapshot_chunks import ChunkQueue

# A job deletes at most this many entries, or twice the number that it appends if that is more.
# Commits wait for the deletion.
COMPACT_MIN = 512
READ_BYTES = 4 << 20
ENTRY_BYTES = 64  # The approximate overhead of an entry, on disk and on the wire.
TAIL_MAX = 4096  # Entries cached in memory, from which followers that keep up are served.
TAIL_BYTES = 16 << 20  # The byte limit of that cache. A larger one only pollutes the CPU caches.


@record
class WriteJob:
    """A batch of changes that is written to disk atomically."""

    version: int
    position: Position
    last: int
    cut_from: int | None  # Stored entries from this index on are deleted first.
    entries: tuple[Entry, ...]
    chunks: tuple[tuple[bytes, bytes], ...]
    snapshot: Snapshot | None  # The snapshot that this job makes current.
    checksums: tuple[int, ...]  # The checksums of that snapshot's chunks.
    live: frozenset[int]  # The indexes of the snapshots whose chunks must be kept.
    is_install: bool  # The snapshot was received from a leader.
    size: int
    member_state: MemberState = field(default_factory=MemberState)


def size_of(entry: Entry) -> int:
    """Return the approximate size of an entry, including overhead."""
    return len(entry.command) + ENTRY_BYTES


class LogBuffer(ABC):
    """The term, vote, commit index, entries and snapshot of one member, as seen from memory."""

    pinned: frozenset[int] = frozenset()  # Snapshots that are being sent to followers.
    checksums: tuple[int, ...] = ()  # Per chunk of `snapshot`; empty if none were stored.

    def __init__(self, position: Position, snapshot: Snapshot, last: int, tail_max: int) -> None:
        """Start from the state on disk. Raises: CorruptLog."""
        self.term, self.vote = position.term, position.vote
        self.member_state = MemberState()
        self.base_index, self.base_term = position.base_index, position.base_term
        self.committed = max(position.committed, snapshot.index)
        self._written_commit = position.committed  # The commit index in the last job.
        self.last, self.snapshot = last, snapshot
        if not self.base_index <= snapshot.index <= self.committed <= last:
            raise CorruptLog(f"entries up to {self.committed} are missing, the last is {last}")
        self._tail_max = tail_max
        self._tail_first = max(self.first, last + 1 - tail_max)
        self._tail: list[Entry] = self._read(self._tail_first, last + 1)
        self._tail_bytes = sum(size_of(entry) for entry in self._tail)
        self.version = self.taken_version = self.durable_version = self.term_version = 0
        self.durable = self._last_taken = self._durable_max = last
        self._dirty_from: int | None = None
        self._cut_from: int | None = None
        self._compact_to = self.base_index
        self._chunks = ChunkQueue()
        self._is_installing = False
        self.is_flushing = False

    @abstractmethod
    def _read(self, first: int, end: int, bytes_max: int | None = None) -> list[Entry]:
        """Read entries from the disk. Raises: CorruptLog."""

    @abstractmethod
    def _read_content(self) -> bytes:
        """Read the content of `snapshot` from the disk without verifying it."""

    @abstractmethod
    def _read_chunk(self, index: int, number: int) -> bytes | None:
        """Read one chunk of the snapshot at `index` from the disk."""

    @abstractmethod
    def _make_room(self, size: int) -> None:
        """Make sure that a job of this size will fit. Raises: StorageLost."""

    # Reading

    @property
    def first(self) -> int:
        """The index of the first entry, or of the next entry if the log is empty."""
        return self.base_index + 1

    @property
    def is_dirty(self) -> bool:
        """Whether there are changes, snapshot chunks or compaction work to write."""
        is_moving = self._compact_to > self.base_index or self._chunks.is_due
        return self.version > self.taken_version or is_moving

    @property
    def is_snapshotting(self) -> bool:
        """Whether a local snapshot is being written."""
        return self._chunks.is_writing

    def term_at(self, index: int) -> int | None:
        """Return the term of an entry or of the base, or None if the index is out of range."""
        if index == self.base_index:
            return self.base_term
        return self.entry(index).term if self.first <= index <= self.last else None

    def entry(self, index: int) -> Entry:
        """Return one entry. Raises: CorruptLog."""
        assert self.first <= index <= self.last, f"entry {index} is not held"
        if index >= self._tail_first:
            return self._tail[index - self._tail_first]
        return self._read(index, index + 1)[0]

    def range(self, first: int, end: int, bytes_max: int = READ_BYTES) -> list[Entry]:
        """Return the entries in [first, end) that fit in `bytes_max`, but at least one."""
        assert first > self.base_index
        end = min(end, self.last + 1)
        found: list[Entry] = []
        if first < self._tail_first:
            found = self._read(first, min(end, self._tail_first), bytes_max)
            if first + len(found) < self._tail_first:
                return found
        size = sum(map(size_of, found))
        for index in range(first + len(found), end):
            entry = self._tail[index - self._tail_first]
            size += size_of(entry)
            if size > bytes_max and found:
                break
            found.append(entry)
        return found

    def load_snapshot(self) -> bytes | None:
        """Return the content of `snapshot`, or None if there is none. Raises: CorruptLog."""
        if not self.snapshot.index:
            return None
        content = self._read_content()
        if not check_content(self.snapshot, content):
            raise CorruptLog(f"the snapshot of entry {self.snapshot.index} fails its checksum")
        return content

    def load_part(self, offset: int) -> bytes:
        """Return the chunk of `snapshot` at `offset`, which is a multiple of CHUNK_BYTES.

        The result is empty past the end of the snapshot.

        Raises: CorruptLog.
        """
        if offset >= self.snapshot.size:
            return b""
        return self.chunk(self.snapshot.index, self.checksums, offset // CHUNK_BYTES)

    def chunk(self, index: int, checksums: tuple[int, ...], number: int) -> bytes:
        """Return one verified chunk of a pinned or current snapshot. Raises: CorruptLog."""
        content = self._read_chunk(index, number)
        if content is None or (checksums and zlib.crc32(content) != checksums[number]):
            problem = "is missing" if content is None else "fails its checksum"
            raise CorruptLog(f"chunk {number} of the snapshot of entry {index} {problem}")
        return content

    # Changing

    def set_term(self, term: int, vote: str) -> None:
        """Set the term and this member's vote in it."""
        assert term > self.term or (term == self.term and not self.vote)
        self.term, self.vote = term, vote
        self.version += 1
        self.term_version = self.version

    def set_member_state(self, member_state: MemberState) -> None:
        """Set the cluster id and recovery state. Later messages wait until they are on disk."""
        self.member_state = member_state
        self.version += 1
        self.term_version = self.version

    def set_committed(self, index: int) -> None:
        """Set the commit index. It is written with the next job but does not cause one."""
        assert self.committed <= index <= self.last
        self.committed = index

    def persist_committed(self) -> None:
        """Cause a job that writes the commit index, if it has changed.

        Raft does not need this, but backup and recovery from a data directory cannot ask the other
        members for the index.
        """
        if self._written_commit < self.committed:
            self.version += 1

    def add(self, entry: Entry) -> None:
        """Append an entry."""
        assert entry.index == self.last + 1
        self._tail.append(entry)
        self._tail_bytes += size_of(entry)
        self.last = entry.index
        if self._dirty_from is None:
            self._dirty_from = entry.index
        self.version += 1

    def truncate(self, index: int) -> None:
        """Delete the entries from `index` on."""
        assert self.committed < index <= self.last, f"entry {index} is committed or not held"
        if index < self._tail_first:
            lowest = max(self.first, index - self._tail_max)
            self._tail, self._tail_first = self._read(lowest, index), lowest
        else:
            del self._tail[index - self._tail_first :]
        self._tail_bytes = sum(size_of(entry) for entry in self._tail)
        self.last = index - 1
        self.durable, self._durable_max = (
            min(self.durable, self.last),
            min(self._durable_max, self.last),
        )
        if self._dirty_from is not None and index <= self._dirty_from:
            self._dirty_from = None
        if index <= self._last_taken:
            self._cut_from = index if self._cut_from is None else min(self._cut_from, index)
        self.version += 1

    def put_snapshot(self, snapshot: Snapshot, metadata: DumpMetadata, dumping: Dump) -> None:
        """Start writing a local snapshot. It becomes current once it is completely on disk."""
        assert self.snapshot.index < snapshot.index <= self.committed
        self._chunks.write(snapshot, metadata, dumping)

    def drop_snapshot(self) -> None:
        """Abort the local snapshot. Later jobs delete the chunks already written."""
        self._chunks.drop()

    def spool(self, index: int, number: int, chunk: bytes) -> None:
        """Queue a chunk of a leader's snapshot for writing."""
        self._chunks.spool(index, number, chunk)
        self.version += 1

    def forget_spooled(self) -> None:
        """Abort the leader's snapshot. Later jobs delete the chunks already written."""
        self._chunks.forget_spooled()

    def install(self, snapshot: Snapshot, checksums: tuple[int, ...]) -> None:
        """Install a snapshot whose chunks are on disk. Keep the log only if it continues it."""
        assert snapshot.index > self.committed
        assert not self._chunks.is_spooled
        is_continued = self.term_at(snapshot.index) == snapshot.term
        self.drop_snapshot()
        self.forget_spooled()
        self._is_installing = True
        self.snapshot, self.checksums = snapshot, checksums
        if not is_continued:
            self.durable = self._durable_max = min(self.durable, self.committed)
            self._tail, self._tail_first, self._tail_bytes = [], snapshot.index + 1, 0
            self.last = snapshot.index
            self._dirty_from, self._cut_from = None, 0
            self.base_index, self.base_term = snapshot.index, snapshot.term
            self._compact_to = snapshot.index
        self.committed = snapshot.index
        self.version += 1

    def compact(self, index: int) -> None:
        """Schedule the entries up to `index` for deletion over the next jobs."""
        assert index <= self.snapshot.index
        self._compact_to = max(self._compact_to, index)

    # Writing

    def take(self) -> WriteJob:
        """Return the next job. Only one job may be in progress.

        Raises: StorageLost if the map cannot grow.
        """
        assert not self.is_flushing
        self._advance_base()
        switched, checksums = (self.snapshot, self.checksums) if self._is_installing else (None, ())
        is_install, self._is_installing = self._is_installing, False
        entries: tuple[Entry, ...] = ()
        if self._dirty_from is not None:
            entries = tuple(self._tail[self._dirty_from - self._tail_first :])
        size = sum(map(size_of, entries))
        chunks = self._chunks.take(size if self.version > self.taken_version else None)
        if not is_install and (whole := self._chunks.completed) is not None:
            switched, checksums = whole
        committed = self._written_commit = min(self.committed, self.last)
        job = WriteJob(
            version=self.version,
            position=Position(self.term, self.vote, committed, self.base_index, self.base_term),
            last=self.last,
            cut_from=self._cut_from,
            entries=entries,
            chunks=tuple(chunks),
            snapshot=switched,
            checksums=checksums,
            live=self.pinned | self._chunks.live | {self.snapshot.index},
            is_install=is_install,
            size=size + len(chunks) * CHUNK_BYTES,
            member_state=self.member_state,
        )
        self._make_room(job.size)
        self.is_flushing = True
        self._dirty_from = self._cut_from = None
        self._last_taken = self._durable_max = self.last
        self.taken_version = self.version
        return job

    def done(self, job: WriteJob) -> Snapshot | None:
        """Mark a written job as durable. Return the snapshot that it completed, if any."""
        self.is_flushing = False
        self.durable_version = job.version
        self.durable = max(self.durable, min(job.last, self._durable_max))
        self._shorten_tail()
        if job.snapshot is None or job.snapshot.index < self.snapshot.index:
            return None  # There is no snapshot, or a leader's newer one was installed meanwhile.
        self.snapshot, self.checksums = job.snapshot, job.checksums
        self._chunks.written(job.snapshot)
        return job.snapshot

    def _advance_base(self) -> None:
        if self._compact_to <= self.base_index:
            return
        added = 0 if self._dirty_from is None else self.last + 1 - self._dirty_from
        index = min(self._compact_to, self.base_index + max(COMPACT_MIN, 2 * added))
        term = self.term_at(index)
        assert term is not None
        self.base_index, self.base_term = index, term
        if self._tail_first <= index:
            self._trim_tail(index)

    def _shorten_tail(self) -> None:
        """Evict written entries from the cache, half at a time to amortize the copying."""
        written = self.last if self._dirty_from is None else self._dirty_from - 1
        if len(self._tail) > 2 * self._tail_max:
            self._trim_tail(min(self.last - self._tail_max, written))
        while self._tail_bytes > TAIL_BYTES and self._tail_first <= written:
            self._trim_tail(min((self._tail_first + self.last) // 2, written))

    def _trim_tail(self, index: int) -> None:
        end = index + 1 - self._tail_first
        self._tail_bytes -= sum(size_of(entry) for entry in self._tail[:end])
        del self._tail[:end]
        self._tail_first = index + 1
