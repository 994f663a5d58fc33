"""The queue of snapshot chunks, which are written a few at a time along with other changes."""

from dataclasses import dataclass

from rlog.snapshots.dump import Dump, DumpMetadata
from rlog.storage.rows import CHUNK_BYTES, Snapshot, chunk_key

CHUNKS_MAX = 8  # Chunks per job, 2 MiB in all. Commits wait for the whole job.
# In a job that a commit waits for, chunks take at most 1/2 of the entries' size, but at least one
# chunk is written.
ENTRY_BYTES_DIVISOR = 2


@dataclass(slots=True)
class _LocalSnapshot:
    """A local snapshot that is being written."""

    snapshot: Snapshot
    metadata: DumpMetadata
    dumping: Dump
    taken: int = 0

    @property
    def is_complete(self) -> bool:
        """Whether every chunk has been put into a job."""
        return self.taken == len(self.metadata.checksums)


class ChunkQueue:
    """The unwritten chunks of the local snapshot and of a snapshot received from the leader."""

    def __init__(self) -> None:
        self._writing: _LocalSnapshot | None = None
        self._spooled: list[tuple[bytes, bytes]] = []
        self._spooling: int | None = None

    @property
    def is_writing(self) -> bool:
        """Whether a local snapshot is being written."""
        return self._writing is not None

    @property
    def is_due(self) -> bool:
        """Whether more of the local snapshot can be written now."""
        writing = self._writing
        return writing is not None and (writing.is_complete or writing.dumping.is_ready)

    @property
    def is_spooled(self) -> bool:
        """Whether chunks received from the leader are waiting to be written."""
        return bool(self._spooled)

    @property
    def completed(self) -> tuple[Snapshot, tuple[int, ...]] | None:
        """The local snapshot and its chunk checksums, once its last chunk has been taken."""
        writing = self._writing
        if writing is None or not writing.is_complete:
            return None
        return writing.snapshot, writing.metadata.checksums

    @property
    def live(self) -> set[int]:
        """The indexes of the snapshots in progress, whose stored chunks must be kept."""
        own = () if self._writing is None else (self._writing.snapshot.index,)
        return {*own} if self._spooling is None else {*own, self._spooling}

    def write(self, snapshot: Snapshot, metadata: DumpMetadata, dumping: Dump) -> None:
        """Start writing a local snapshot."""
        assert self._writing is None
        self._writing = _LocalSnapshot(snapshot, metadata, dumping)

    def drop(self) -> None:
        """Abort the local snapshot."""
        if self._writing is not None:
            self._writing.dumping.close()
            self._writing = None

    def spool(self, index: int, number: int, chunk: bytes) -> None:
        """Queue a chunk received from the leader."""
        self._spooling = index
        self._spooled.append((chunk_key(index, number), chunk))

    def forget_spooled(self) -> None:
        """Abort the snapshot received from the leader."""
        self._spooled, self._spooling = [], None

    def take(self, awaited_bytes: int | None) -> list[tuple[bytes, bytes]]:
        """Return the chunk rows for the next job.

        `awaited_bytes` is the size of the job's entries if a message or commit waits for the job,
        and None otherwise. The number of chunks grows with it, because the log cannot be compacted
        until the snapshot is complete.
        """
        rows, self._spooled = self._spooled, []
        writing = self._writing
        if writing is not None:
            limit = CHUNKS_MAX
            if awaited_bytes is not None:
                limit = min(limit, max(1, awaited_bytes // ENTRY_BYTES_DIVISOR // CHUNK_BYTES))
            chunks = writing.dumping.take(limit)
            first, writing.taken = writing.taken, writing.taken + len(chunks)
            index = writing.snapshot.index
            rows += [(chunk_key(index, number), each) for number, each in enumerate(chunks, first)]
        return rows

    def written(self, snapshot: Snapshot) -> None:
        """Release the local snapshot once it is completely on disk."""
        if self._writing is not None and self._writing.snapshot is snapshot:
            self._writing = None
