"""Quarantine a damaged data file at start, so that the member recovers as after disk loss."""

import os
import shutil
from datetime import UTC, datetime

import msgspec
import structlog

from protocol.errors import CorruptLog, DamagedLog, QuorateError
from rlog.raft.membership import CONFIGURATION, Configuration, kind_of, members_of
from rlog.storage.data_dir import DATA, LogDirectory, how_to_repair
from rlog.storage.integrity.verify import Emit, run_in_child, verify_directory
from rlog.storage.lmdb_store import Store
from rlog.storage.rows import INDEX, RECOVERY_PENDING, SCHEMA, MemberState, unpack_entry
from rlog.storage.tables import open_tables

QUARANTINED_MAX = 3  # Quarantined files per directory. A disk that damages more should be replaced.
QUARANTINE_PREFIX = f"{DATA}.damaged-"

log = structlog.get_logger()


class Ownership(msgspec.Struct, frozen=True):
    """The owner and voters of a damaged file, read from rows whose checksums are valid."""

    name: str
    cluster: str
    cluster_id: str
    voters: tuple[str, ...]

    @property
    def is_replaceable(self) -> bool:
        """Whether the other voters form a quorum, and can therefore restore this member."""
        return Configuration(0, self.voters).is_quorum(set(self.voters) - {self.name})


def prepare(directory: str, name: str, cluster: str, *, is_repairing: bool) -> bool:
    """Verify a directory before it is opened. Return whether its data file was quarantined.

    Raises: CorruptLog, which names the damage, the reason why it was not repaired, and the remedy.
    """
    try:
        verify_directory(directory)
    except DamagedLog as damage:
        reason = "repair is set to refuse"
        if is_repairing:
            reason = _repair(directory, name, cluster, damage)
        if not reason:
            return True
        text = f"{damage}; not repaired: {reason}; {how_to_repair(directory)}"
        raise CorruptLog(text) from None
    except CorruptLog as error:
        raise CorruptLog(f"{error}; {how_to_repair(directory)}") from None
    return False


def _repair(directory: str, name: str, cluster: str, damage: DamagedLog) -> str:
    """Quarantine the data file. Return the reason if that is not possible, otherwise ""."""
    ownership = _find_ownership(directory)
    if ownership is None:
        return "its owner can no longer be read"
    if (ownership.name, ownership.cluster) != (name, cluster):
        return f"it belongs to {ownership.name} of cluster {ownership.cluster!r}"
    if not ownership.is_replaceable:
        voters = ", ".join(ownership.voters)
        return f"the other voters do not form a quorum ({voters})"
    try:
        if reason := _check_space(directory):
            return reason
        kept = _quarantine(directory, ownership)
    except (OSError, QuorateError) as error:
        return f"it cannot be quarantined: {error}"
    log.error(
        "the data file is damaged and was quarantined; recovering from the other members",
        damage=str(damage),
        kept=kept,
    )
    return ""


def _find_ownership(directory: str) -> Ownership | None:
    """Read the file's ownership in a child process. Return None if it is unreadable."""
    lines, _ = run_in_child(lambda emit: _read_ownership(directory, emit))
    return msgspec.json.decode(lines[-1], type=Ownership) if lines else None


def _read_ownership(directory: str, emit: Emit) -> None:
    """Emit the ownership, and emit it again for each newer configuration found.

    Reading further may crash the process, in which case the last line emitted is used.
    """
    with open_tables(directory, is_damaged=True) as (tables, txn):
        identity, member_state = tables.identity(txn), tables.member_state(txn)
        snapshot, voters = tables.snapshot(txn), tables.initial_voters(txn)
        if identity is None or identity.schema != f"schema {SCHEMA}" or not member_state.cluster_id:
            return
        ownership = Ownership(identity.name, identity.cluster, member_state.cluster_id, voters)
        if snapshot.index:
            ownership = msgspec.structs.replace(ownership, voters=snapshot.voters)
        emit(msgspec.json.encode(ownership).decode())
        for key, row in tables.rows(txn, snapshot.index + 1):
            try:
                command = unpack_entry(INDEX.unpack(key)[0], row).command
            except DamagedLog:
                continue
            if command and kind_of(command) == CONFIGURATION:
                ownership = msgspec.structs.replace(ownership, voters=members_of(command)[0])
                emit(msgspec.json.encode(ownership).decode())


def _check_space(directory: str) -> str:
    kept = [name for name in os.listdir(directory) if name.startswith(QUARANTINE_PREFIX)]
    if len(kept) >= QUARANTINED_MAX:
        return (
            f"{len(kept)} damaged files are already quarantined in {directory}; check "
            "the disk, then delete them"
        )
    needed = os.stat(os.path.join(directory, DATA)).st_blocks * 512
    free = shutil.disk_usage(directory).free
    if free < needed:
        return f"recovery needs {needed} bytes of disk space, but only {free} are free"
    return ""


def _quarantine(directory: str, ownership: Ownership) -> str:
    """Replace the damaged file with one that holds only the ownership and the recovery state.

    The directory has a data file at every moment, because a member without one could help to
    bootstrap the cluster a second time.

    Returns: the path of the quarantined file.
    """
    guard = LogDirectory(directory)
    try:
        fresh = os.path.join(directory, "fresh")
        shutil.rmtree(fresh, ignore_errors=True)
        store = Store(fresh, ownership.name, ownership.cluster)
        try:
            store.init_voters(ownership.voters)
            store.set_member_state(
                MemberState(ownership.cluster_id, recovery_index=RECOVERY_PENDING)
            )
            store.check_writable()
        finally:
            store.close()
        kept = os.path.join(directory, f"{QUARANTINE_PREFIX}{datetime.now(UTC):%Y%m%dT%H%M%S.%fZ}")
        os.link(os.path.join(directory, DATA), kept)
        guard.take_over(fresh)
    finally:
        guard.release()
    return kept
