"""Snapshots on their way to the disk: chunks that go there a few at a time, beside all else."""

from dataclasses import dataclass

from rlog.snapshots.dump import Dumping, Outline
from rlog.storage.rows import CHUNK_BYTES, Snapshot, chunk_key

CHUNKS_MAX = 8  # per job: 2 MiB, because commits wait for that, too
BESIDE_PART = 2  # of what else is in a job that somebody waits for; one chunk in any case


@dataclass(slots=True)
class _Writing:
    """A snapshot of our own."""

    snapshot: Snapshot
    outline: Outline
    dumping: Dumping
    taken: int = 0

    @property
    def is_whole(self) -> bool:
        """Whether all of it was handed to the disk."""
        return self.taken == len(self.outline.checksums)


class ChunkQueue:
    """Owns what is not written yet of a snapshot of our own, and of one that a leader sends."""

    def __init__(self) -> None:
        self._writing: _Writing | None = None
        self._spooled: list[tuple[bytes, bytes]] = []
        self._spooling: int | None = None

    @property
    def is_writing(self) -> bool:
        """Whether a snapshot of our own is under way."""
        return self._writing is not None

    @property
    def is_due(self) -> bool:
        """Whether more of our own can be written now."""
        writing = self._writing
        return writing is not None and (writing.is_whole or writing.dumping.is_ready)

    @property
    def is_spooled(self) -> bool:
        """Whether chunks of a leader's wait to be written."""
        return bool(self._spooled)

    @property
    def whole(self) -> tuple[Snapshot, tuple[int, ...]] | None:
        """Our own with the checksums of its chunks, once the last of them was taken."""
        writing = self._writing
        if writing is None or not writing.is_whole:
            return None
        return writing.snapshot, writing.outline.checksums

    @property
    def live(self) -> set[int]:
        """Indexes of the snapshots under way: what is on disk of them must stay."""
        own = () if self._writing is None else (self._writing.snapshot.index,)
        return {*own} if self._spooling is None else {*own, self._spooling}

    def write(self, snapshot: Snapshot, outline: Outline, dumping: Dumping) -> None:
        """Begin with a snapshot of our own."""
        assert self._writing is None
        self._writing = _Writing(snapshot, outline, dumping)

    def drop(self) -> None:
        """Write no more of our own; what is on disk of it is swept away."""
        if self._writing is not None:
            self._writing.dumping.close()
            self._writing = None

    def spool(self, index: int, number: int, chunk: bytes) -> None:
        """Add a chunk of a leader's."""
        self._spooling = index
        self._spooled.append((chunk_key(index, number), chunk))

    def forget_spooled(self) -> None:
        """Need no more of a leader's; what is on disk of it is swept away."""
        self._spooled, self._spooling = [], None

    def take(self, awaited_bytes: int | None) -> list[tuple[bytes, bytes]]:
        """Return the rows of the next job; fewer when somebody waits for what else is in it.

        Of heavy entries much is written until all chunks had their turn, and all of that is kept.
        """
        rows, self._spooled = self._spooled, []
        writing = self._writing
        if writing is not None:
            most = CHUNKS_MAX
            if awaited_bytes is not None:
                most = min(most, max(1, awaited_bytes // BESIDE_PART // CHUNK_BYTES))
            chunks = writing.dumping.take(most)
            first, writing.taken = writing.taken, writing.taken + len(chunks)
            index = writing.snapshot.index
            rows += [(chunk_key(index, number), each) for number, each in enumerate(chunks, first)]
        return rows

    def written(self, snapshot: Snapshot) -> None:
        """Forget our own once it is on disk as a whole."""
        if self._writing is not None and self._writing.snapshot is snapshot:
            self._writing = None
