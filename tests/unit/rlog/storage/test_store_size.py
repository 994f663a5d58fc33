"""How big a data file becomes while a small state is overwritten again and again."""

from pathlib import Path

from rlog.snapshots.dump import InMemoryDump
from rlog.storage.rows import CHUNK_BYTES, Snapshot
from rlog.storage.snapshot_chunks import CHUNKS_MAX, ChunkQueue
from tests.unit.rlog.raft.harness import RaftBench

PERIOD_BYTES = 2 << 20  # from one snapshot to the next, of a state that is not small
STATE_BYTES = PERIOD_BYTES // 16
ENTRY_BYTES = STATE_BYTES // 2


def test_file_has_some_times_the_size_of_a_small_state(tmp_path: Path) -> None:
    bench = RaftBench(tmp_path, 1, snapshot_bytes=PERIOD_BYTES)
    alone = bench["a"]
    alone.reader.state = bytes(STATE_BYTES)
    alone.raft.campaign()
    for _ in range(20 * PERIOD_BYTES // ENTRY_BYTES):
        alone.work()
        alone.raft.append(bytes(ENTRY_BYTES))
    # docs/operations/masters.md, Disk space: twenty periods of four states, and three snapshots
    assert alone.store.used_bytes < (20 * 4 + 3) * STATE_BYTES
    bench.close()


def test_snapshot_has_half_as_much_room_as_heavy_entries_beside_it() -> None:
    """It is to be done before they have filled the disk."""
    dump, queue = InMemoryDump(bytes(100 * CHUNK_BYTES)), ChunkQueue()
    assert dump.metadata is not None
    queue.write(Snapshot(index=1), dump.metadata, dump)
    sizes = (0, CHUNK_BYTES, 6 * CHUNK_BYTES, 100 * CHUNK_BYTES, None)
    assert [len(queue.take(size)) for size in sizes] == [1, 1, 3, CHUNKS_MAX, CHUNKS_MAX]
