"""An operator that restores backups, for a whole cluster or for one member of a live one."""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING

from rlog.admin.backup import BackupWriter, Header
from rlog.admin.restore import restore
from rlog.log import Committed
from rlog.messages import Entry
from rlog.raft.membership import noop_command, payload_command
from rlog.raft.node import Raft
from rlog.snapshots.dump import InMemoryDump
from rlog.storage.rows import Snapshot
from tests.simulation.raft.checker import is_taking
from tests.simulation.raft.faults import partitions
from tests.simulation.raft.reader import OPERATION

if TYPE_CHECKING:
    from tests.simulation.raft.faults.faults import Storm
    from tests.simulation.raft.member import Member

BETWEEN_S = 0.5  # the copy and its use: others have gone on by then

# What a cluster begins with: many messages, though no snapshot, for a member that begins empty.
OPERATIONS = 30
PADDING = bytes(1000)
OF_NOBODY = 0  # no client

STEP_S = 0.001
FILLING_S = 0.02  # about what it takes


def begin_restored(storm: Storm) -> None:
    """Let the cluster begin with a backup; who loses its disk later may be given the same again.

    Some founders may begin empty: those that are restored fill them, and go away meanwhile.
    """
    founders = [member for member in storm.members if member.config.voters]
    path = f"{founders[0].config.directory}.origin"
    _write_origin(storm, path)
    restored = storm.rng.sample(founders, storm.rng.choice((1, len(founders) // 2, len(founders))))
    for member in founders:
        member.on_new_disk = partial(_put_back_again, path)
    for member in restored:
        _put_back(path, member)
    filled = [member for member in founders if member not in restored]
    if filled:
        storm.agenda.after(STEP_S, _await_filling, storm, restored, filled)


def _write_origin(storm: Storm, path: str) -> None:
    """Write a backup, of which nothing may ever be missing."""
    writer = BackupWriter(path, Header("", "", 1, 1 + OPERATIONS, 0, Snapshot()))
    writer.add_entries([Entry(1, 1, noop_command())])
    for operation in range(1, OPERATIONS + 1):
        index, payload = 1 + operation, OPERATION.pack(OF_NOBODY, operation) + PADDING
        writer.add_entries([Entry(index, 1, payload_command(payload))])
        storm.ledger.committed[index] = Committed(index, 1, payload)
        taken = (OF_NOBODY, operation - 1) if is_taking(operation) else None
        storm.ledger.call(OF_NOBODY, operation)
        storm.ledger.acknowledge(OF_NOBODY, operation, taken)
    writer.close()


def _await_filling(storm: Storm, restored: list[Member], filled: list[Member]) -> None:
    """Let those that hold the whole backup be gone when all others hold a part of it."""
    if all(member.is_open and member.raft.cluster_id for member in filled):
        storm.agenda.after(storm.rng.random() * FILLING_S, _leave, storm, restored)
    elif storm.is_blowing:
        storm.agenda.after(STEP_S, _await_filling, storm, restored, filled)


def _leave(storm: Storm, restored: list[Member]) -> None:
    storm.ledger.seen["left amid filling"] += 1
    if storm.rng.random() < 0.5:
        for member in restored:
            member.crash()
    else:
        names = [member.config.name for member in restored]
        storm.wire.part(partitions.divide(list(storm.wire.members), names))
        storm.agenda.after(1 + storm.rng.random(), storm.wire.heal)


def _put_back(path: str, member: Member) -> None:
    config = member.config
    restore(path, config.directory, config.name, config.voters, member.agenda.wall_ns)


def _put_back_again(path: str, member: Member) -> None:
    if member.rng.random() < 0.7:
        member.ledger.seen["restored again"] += 1
        _put_back(path, member)


def back_up(raft: Raft, path: str) -> None:
    """Copy what a member knows to be committed."""
    storage = raft.storage
    snapshot, committed = storage.snapshot, raft.committed
    writer = BackupWriter(path, Header("", raft.name, raft.term, committed, 0, snapshot))
    for chunk in InMemoryDump(storage.load_snapshot() or b"").take(1 << 20):
        writer.add_chunk(chunk)
    if committed > snapshot.index:
        writer.add_entries(storage.range(snapshot.index + 1, committed + 1, 1 << 30))
    writer.close()


def restore_one(storm: Storm) -> None:
    """Copy a member's log, and soon begin another member with that."""
    member = storm.rng.choice(storm.members)
    if member.is_running and member.raft.committed and not member.is_forgetful:
        path = f"{member.config.directory}.{storm.agenda.now_s}"
        back_up(member.raft, path)
        storm.agenda.after(BETWEEN_S, _use, storm, path)


def _use(storm: Storm, path: str) -> None:
    member = storm.rng.choice(storm.members)
    is_alone = not any(other.is_foreign for other in storm.members)
    if storm.is_blowing and is_alone and storm.roster.may_lose_disk(member):
        storm.ledger.seen["restored beside their cluster"] += 1
        member.restore(path, tuple(storm.wire.members))
        storm.agenda.after(0.01, storm.start, member)
        storm.agenda.after(1 + storm.rng.random(), _undo, member)
    os.unlink(path)


def _undo(member: Member) -> None:
    """See that it is of no use, and begin with an empty directory as one should have."""
    if member.is_foreign:
        member.lose_disk()
