"""Backups of a log: whole or refused, and what a restored member begins with."""

import io
import random
import zlib
from pathlib import Path

import pytest

from protocol.errors import Broken, Malformed
from rlog.admin import backup
from rlog.admin.backup import ENTRIES_BYTES_MIN, BackupWriter, Header, check_backup, read_backup
from rlog.admin.recovery import inspect
from rlog.admin.restore import restore
from rlog.admin.restore_term import NS_PER_TERM
from rlog.messages import Entry
from rlog.raft.cluster_id import is_bootstrapped, is_other
from rlog.raft.membership import (
    NOOP,
    PAYLOAD,
    bootstrap_command,
    configuration_command,
    kind_of,
    noop_command,
    payload_command,
)
from rlog.snapshots.dump import InMemoryDump
from rlog.storage.readonly import open_readonly
from rlog.storage.rows import CHUNK_BYTES, Snapshot

NOW_NS = 1_700_000_000 * 10**9
CONTENT = random.Random(5).randbytes(CHUNK_BYTES + 99)
SNAPSHOT = Snapshot(40, 3, 2, ("a:1", "b:1"), len(CONTENT), zlib.crc32(CONTENT))
ENTRIES = [
    Entry(41, 3, payload_command(b"one")),
    Entry(42, 4, noop_command()),
    Entry(43, 4, configuration_command(("a:1",))),
    Entry(44, 4, payload_command(b"two")),
]


def write_backup(path: Path, snapshot: Snapshot = SNAPSHOT, committed: int = 44) -> Path:
    writer = BackupWriter(str(path), Header("red", "a:1", 4, committed, 10**18, snapshot))
    for chunk in InMemoryDump(CONTENT).take(1 << 20) if snapshot.index else ():
        writer.add_chunk(chunk)
    writer.add_entries(ENTRIES[:2])
    writer.add_entries(ENTRIES[2:])
    writer.close()
    return path


def check(content: bytes) -> Header:
    return check_backup(read_backup(io.BytesIO(content)))


def test_backup_is_private_and_does_not_reuse_a_leftover_file(tmp_path: Path) -> None:
    (tmp_path / "other").write_text("kept")
    (tmp_path / "b.part").symlink_to(tmp_path / "other")
    assert write_backup(tmp_path / "b").stat().st_mode & 0o777 == 0o600
    assert (tmp_path / "other").read_text() == "kept"


def test_backup_holds_what_was_written(tmp_path: Path) -> None:
    with write_backup(tmp_path / "b").open("rb") as file:
        header, *blocks, _ = read_backup(file)
    assert isinstance(header, Header)
    assert (header.cluster, header.snapshot) == ("red", SNAPSHOT)
    assert b"".join(each for each in blocks if isinstance(each, bytes)) == CONTENT
    assert [entry for each in blocks if isinstance(each, list) for entry in each] == ENTRIES


@pytest.mark.parametrize("full_bytes", [ENTRIES_BYTES_MIN, 1 << 30], ids=["now", "before"])
def test_backup_of_heavy_entries_is_read(
    full_bytes: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Earlier versions did not mind how much a block holds."""
    monkeypatch.setattr(backup, "ENTRIES_BYTES_MIN", full_bytes)
    writer = BackupWriter(str(tmp_path / "b"), Header("red", "a:1", 1, 20, 10**18, Snapshot()))
    heavy = payload_command(bytes(600_000))
    writer.add_entries([Entry(index, 1, heavy) for index in range(1, 21)])
    writer.close()
    content = (tmp_path / "b").read_bytes()
    assert check(content).committed == 20
    sizes = [len(block) for block in read_backup(io.BytesIO(content)) if isinstance(block, list)]
    assert sizes == ([2] * 10 if full_bytes == ENTRIES_BYTES_MIN else [20])


def test_backup_cut_short_anywhere_is_refused(tmp_path: Path) -> None:
    content = write_backup(tmp_path / "b").read_bytes()
    cuts = [*range(200), *range(len(content) - 400, len(content)), *range(0, len(content), 4999)]
    for cut in cuts:
        with pytest.raises(Malformed):
            check(content[:cut])
    assert check(content).committed == 44


def test_backup_with_a_flipped_bit_anywhere_is_refused(tmp_path: Path) -> None:
    content = write_backup(tmp_path / "b").read_bytes()
    for place in [
        *range(200),
        *range(len(content) - 400, len(content)),
        *range(0, len(content), 997),
    ]:
        flipped = bytearray(content)
        flipped[place] ^= 1 << place % 8
        with pytest.raises(Malformed):
            check(bytes(flipped))


def test_backup_without_its_end_entries_is_refused(tmp_path: Path) -> None:
    with pytest.raises(Malformed, match="entries 45 to 50 are missing"):
        check(write_backup(tmp_path / "b", committed=50).read_bytes())


def test_backup_is_never_written_over(tmp_path: Path) -> None:
    before = write_backup(tmp_path / "b").read_bytes()
    with pytest.raises(FileExistsError):
        write_backup(tmp_path / "b")
    assert (tmp_path / "b").read_bytes() == before


def test_abandoned_backup_leaves_nothing(tmp_path: Path) -> None:
    writer = BackupWriter(str(tmp_path / "b"), Header("red", "a:1", 4, 44, 0, SNAPSHOT))
    writer.abandon()
    assert list(tmp_path.iterdir()) == []


def test_restored_member_has_the_log_and_new_voters(tmp_path: Path) -> None:
    backup = write_backup(tmp_path / "b")
    restore(str(backup), str(tmp_path / "m"), "c:1", ("c:1", "d:1"), NOW_NS)
    with open_readonly(str(tmp_path / "m")) as archive:
        outline = archive.summary
        assert list(archive.check()) == []
        assert archive.snapshot_content() == CONTENT
        payloads = [each.payload for each in archive.payloads(outline.last)]
    assert payloads == [b"one", b"two"]
    assert (outline.identity.name, outline.identity.cluster) == ("c:1", "red")
    assert (outline.initial_voters, outline.snapshot.voters) == (("c:1", "d:1"),) * 2
    assert (outline.last, outline.position.committed) == (44, 44)
    assert outline.position.term == NOW_NS // NS_PER_TERM
    assert not inspect(str(tmp_path / "m")).is_amnesiac


def id_of_restored(backup: Path, directory: Path, *voters: str) -> str:
    """Restore a backup for the first of the voters, and return of which cluster that is."""
    restore(str(backup), str(directory), voters[0], voters, NOW_NS)
    with open_readonly(str(directory)) as archive:
        return archive.summary.member_state.cluster_id


def test_restored_members_are_a_cluster_of_their_own(tmp_path: Path) -> None:
    """Whoever is left of the old one must not be taken for a member, nor take them for any."""
    founding = Entry(1, 1, bootstrap_command("of-the-old-one"))
    writer = BackupWriter(str(tmp_path / "b"), Header("red", "a:1", 1, 2, 10**18, Snapshot()))
    writer.add_entries([founding, Entry(2, 1, payload_command(b"one"))])
    writer.close()
    cluster_id = id_of_restored(tmp_path / "b", tmp_path / "c", "c:1", "d:1")
    assert cluster_id == id_of_restored(tmp_path / "b", tmp_path / "d", "d:1", "c:1")
    assert not is_bootstrapped(cluster_id)
    assert is_other(cluster_id, "of-the-old-one")
    with open_readonly(str(tmp_path / "c")) as archive:
        commands = [entry.command for entry in archive.entries(1, archive.summary.last)]
    assert [kind_of(command) for command in commands] == [NOOP, PAYLOAD]


def test_clusters_restored_from_other_backups_or_for_others_are_not_the_same(
    tmp_path: Path,
) -> None:
    one, other = write_backup(tmp_path / "b"), tmp_path / "later"
    writer = BackupWriter(str(other), Header("red", "a:1", 4, 40, 10**18 + 1, SNAPSHOT))
    for chunk in InMemoryDump(CONTENT).take(1 << 20):
        writer.add_chunk(chunk)
    writer.close()
    found = {
        id_of_restored(one, tmp_path / "1", "c:1", "d:1"),
        id_of_restored(one, tmp_path / "2", "c:1", "e:1"),
        id_of_restored(other, tmp_path / "3", "c:1", "d:1"),
    }
    assert len(found) == 3


def test_members_restored_from_one_backup_hold_the_same_entries(tmp_path: Path) -> None:
    backup = str(write_backup(tmp_path / "b"))
    found = []
    for name in ("c:1", "d:1"):
        restore(backup, str(tmp_path / name), name, ("c:1", "d:1"), NOW_NS)
        with open_readonly(str(tmp_path / name)) as archive:
            found.append(list(archive.entries(41, archive.summary.last)))
    assert found[0] == found[1]
    assert len(found[0]) == 4


def test_log_without_a_snapshot_is_restored_too(tmp_path: Path) -> None:
    writer = BackupWriter(str(tmp_path / "b"), Header("red", "a:1", 2, 2, 0, Snapshot()))
    writer.add_entries([Entry(1, 1, noop_command()), Entry(2, 2, payload_command(b"x"))])
    writer.close()
    restore(str(tmp_path / "b"), str(tmp_path / "m"), "c:1", ("c:1",), NOW_NS)
    with open_readonly(str(tmp_path / "m")) as archive:
        assert list(archive.check()) == []
        assert [each.payload for each in archive.payloads(2)] == [b"x"]


def test_directory_with_anything_in_it_is_not_restored_to(tmp_path: Path) -> None:
    backup = write_backup(tmp_path / "b")
    (tmp_path / "m").mkdir()
    (tmp_path / "m" / "kept").write_text("")
    with pytest.raises(Broken, match="not empty"):
        restore(str(backup), str(tmp_path / "m"), "c:1", ("c:1",), NOW_NS)
    assert [each.name for each in (tmp_path / "m").iterdir()] == ["kept"]


def test_restoring_a_damaged_backup_makes_no_directory(tmp_path: Path) -> None:
    backup = write_backup(tmp_path / "b")
    backup.write_bytes(backup.read_bytes()[:-1])
    with pytest.raises(Malformed):
        restore(str(backup), str(tmp_path / "m"), "c:1", ("c:1",), NOW_NS)
    assert [each.name for each in tmp_path.iterdir()] == ["b"]
