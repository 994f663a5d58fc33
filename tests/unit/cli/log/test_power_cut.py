"""The last commit before a power cut, which no header leads to, is there for every tool."""

import json
from pathlib import Path

import pytest

from quorate.cli.commands.log.backup import back_up_directory, restore
from quorate.cli.commands.log.compact import compact_directory
from quorate.cli.commands.log.verify_export import export, verify
from rlog.messages import Entry
from rlog.raft.membership import configuration_command, payload_command
from rlog.storage.lmdb_store import Store
from rlog.storage.readonly import open_readonly
from tests.simulation.engine.power import Disk
from tests.unit.master.core.test_machine import busy_leader

NAME = "m1:7000"


@pytest.fixture
def last() -> int:
    """Index of the last entry that was on disk."""
    return len(busy_leader().log) + 1


@pytest.fixture
def cut(tmp_path: Path) -> str:
    """What a power cut left of a lone master's directory; it has not started since."""
    store = Store(str(tmp_path / "m1"), NAME, "red")
    store.init_voters((NAME,))
    store.set_term(1, NAME)
    store.add(Entry(1, 1, configuration_command((NAME,))))
    *before, newest = busy_leader().log
    for payload in before:
        store.add(Entry(store.last + 1, 1, payload_command(payload)))
    store.write_all()
    disk = Disk(store)
    store.add(Entry(store.last + 1, 1, payload_command(newest)))
    store.set_committed(store.last)
    store.write_all()
    left = disk.read()
    store.close()
    after = tmp_path / "cut"
    after.mkdir()
    (after / "data.mdb").write_bytes(left)
    return str(after)


def last_payload(directory: str, index: int) -> bytes:
    with open_readonly(directory) as archive:
        return next(archive.entries(index, index)).command[1:]


def test_verify_counts_it(cut: str, last: int, capfd: pytest.CaptureFixture[str]) -> None:
    verify(cut)
    said = capfd.readouterr().out
    assert f"{last} entries to {last} " in said
    assert f"at entry {last}; no findings" in said


def test_export_has_it(cut: str, last: int, capsys: pytest.CaptureFixture[str]) -> None:
    export(cut, 1, 0, "-", is_with_state=False)
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert lines[-1]["index"] == last


def test_backup_brings_it_back(cut: str, last: int, tmp_path: Path) -> None:
    backup, restored = str(tmp_path / "backup"), str(tmp_path / "restored")
    back_up_directory(cut, backup)
    restore(backup, restored, NAME, "")
    assert last_payload(restored, last) == busy_leader().log[-1]


def test_compaction_keeps_it(cut: str, last: int) -> None:
    compact_directory(cut)
    with open_readonly(cut) as archive:
        assert archive.summary.snapshot.index == last
