"""Copies of a member's directory, and what is said when one is put back."""

import os
import time
from pathlib import Path

import pytest

from quorate.cli.commands.log.backup import back_up_directory, restore
from quorate.cli.commands.log.sources import load_backup
from rlog.messages import Entry
from rlog.raft.membership import noop_command
from rlog.storage.lmdb_store import Store

NAME, OTHERS = "r1:7100", ("r2:7100", "r3:7100")


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """The directory of one of three members."""
    path = tmp_path / "r1"
    store = Store(str(path), NAME, "rlog")
    store.init_voters((NAME, *OTHERS))
    store.set_term(1, NAME)
    for index in (1, 2, 3):
        store.add(Entry(index, 1, noop_command()))
    store.set_committed(2)
    store.write_all()
    store.close()
    return path


def test_restore_at_a_clock_behind_the_backup_says_so(
    directory: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    backup = str(tmp_path / "backup")
    back_up_directory(str(directory), backup)
    restore(backup, str(tmp_path / "now"), NAME, "")
    assert "clock" not in capfd.readouterr().err
    ahead_ns = time.time_ns() + 3600 * 10**9
    os.utime(directory / "data.mdb", ns=(ahead_ns, ahead_ns))
    back_up_directory(str(directory), f"{backup}.ahead")
    restore(f"{backup}.ahead", str(tmp_path / "behind"), NAME, "")
    assert "this host's clock is behind" in capfd.readouterr().err


def test_entries_that_may_be_committed_are_told_of_and_copied_when_asked_for(
    directory: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    back_up_directory(str(directory), str(tmp_path / "sure"))
    assert "the log continues to entry 3" in capfd.readouterr().err
    back_up_directory(str(directory), str(tmp_path / "all"), is_all=True)
    assert capfd.readouterr().err == ""
    assert [load_backup(str(tmp_path / name)).committed for name in ("sure", "all")] == [2, 3]
