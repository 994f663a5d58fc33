"""Restore a backup into a new data directory, from which a member then starts normally."""

import hashlib
import os
import shutil
import zlib
from collections.abc import Callable

import msgspec

from protocol.errors import Broken, Malformed
from rlog.admin.backup import Header, check_backup, read_backup
from rlog.admin.restore_term import term_after
from rlog.messages import Entry
from rlog.raft.cluster_id import make_id_prefix
from rlog.raft.membership import BOOTSTRAP, CONFIGURATION, kind_of, noop_command
from rlog.snapshots.dump import InMemoryDump
from rlog.storage.lmdb_store import Store
from rlog.storage.rows import RECOVERY_PENDING, MemberState, Snapshot
from rlog.storage.snapshot_chunks import CHUNKS_MAX


def restore(
    path: str,
    directory: str,
    name: str,
    voters: tuple[str, ...],
    now_ns: int,
    on_entry: Callable[[int], None] = lambda index: None,
) -> Header:
    """Create one member's data directory from a backup. It appears only when it is complete.

    Restore every voter from the same backup. Together they form a new cluster that does not
    communicate with the original one. The first term is taken from the clock that is furthest
    ahead.
    Raises: Malformed if the backup is unusable; Broken if the directory is not empty.
    """
    with open(path, "rb") as file:
        header = check_backup(read_backup(file))
    if os.path.isdir(directory) and os.listdir(directory):
        raise Broken(f"{directory} is not empty; move its contents away first")
    unfinished = f"{os.path.abspath(directory)}.restoring"
    shutil.rmtree(unfinished, ignore_errors=True)
    store = Store(unfinished, name, header.cluster)
    try:
        # This backup may have been restored and run before, so the member starts as a recovering
        # member that may already have voted or acknowledged entries.
        store.set_member_state(MemberState(id_of(header, voters), recovery_index=RECOVERY_PENDING))
        store.set_term(term_after(header.term, max(now_ns, header.stamp_ns)), "")
        _fill(store, path, voters, on_entry)
    except BaseException:
        store.close()
        shutil.rmtree(unfinished, ignore_errors=True)
        raise
    store.close()
    os.makedirs(os.path.dirname(os.path.abspath(directory)), exist_ok=True)
    os.rename(unfinished, directory)
    handle = os.open(os.path.dirname(os.path.abspath(directory)), os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
    return header


def id_of(header: Header, voters: tuple[str, ...]) -> str:
    """Return the restored cluster's id, which every voter derives independently."""
    content = msgspec.msgpack.encode((header, sorted(voters)))
    return make_id_prefix(hashlib.sha256(content).hexdigest()[:16])


def _fill(
    store: Store, path: str, voters: tuple[str, ...], on_entry: Callable[[int], None]
) -> None:
    voters = store.init_voters(tuple(sorted(voters)))
    content = bytearray()
    header: Header | None = None
    with open(path, "rb") as file:
        for block in read_backup(file):
            if isinstance(block, Header):
                header = block
            elif isinstance(block, bytes):
                content += block
            elif isinstance(block, list):
                assert header is not None
                _install(store, header.snapshot, content, voters)
                _add(store, block)
                on_entry(store.last)
    assert header is not None
    _install(store, header.snapshot, content, voters)


def _install(store: Store, snapshot: Snapshot, content: bytearray, voters: tuple[str, ...]) -> None:
    """Install the snapshot, if not yet installed, with the voters of the restored cluster."""
    if not snapshot.index or store.snapshot.index:
        return
    if zlib.crc32(content) != snapshot.crc:
        raise Malformed("the backup changed while it was read")
    restored = Snapshot(snapshot.index, snapshot.term, 0, voters, snapshot.size, snapshot.crc)
    whole, number = InMemoryDump(bytes(content)), 0
    while chunks := whole.take(CHUNKS_MAX):
        for chunk in chunks:
            store.spool(snapshot.index, number, chunk)
            number += 1
        store.write_all()
    store.install(restored, whole.metadata.checksums)
    store.write_all()


def _add(store: Store, entries: list[Entry]) -> None:
    for entry in entries:
        # The original cluster's membership does not apply to the restored one.
        is_of_old = kind_of(entry.command) in (CONFIGURATION, BOOTSTRAP)
        command = noop_command() if is_of_old else entry.command
        store.add(Entry(entry.index, entry.term, command))
    store.set_committed(store.last)
    store.write_all()
