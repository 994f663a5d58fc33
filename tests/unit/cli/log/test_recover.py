"""`quorate log recover`: when it acts, and what a script is told."""

from pathlib import Path

import pytest

from quorate.cli.commands.log.recover import recover_log
from quorate.cli.target import MisuseError
from rlog.admin.recovery import inspect
from tests.unit.cli.log.test_log_files import write_log
from tests.unit.master.core.test_machine import busy_leader

MEMBER = "m1:7000"


@pytest.fixture
def left(tmp_path: Path) -> str:
    """The one directory that is left."""
    write_log(tmp_path / "m1", busy_leader(), snapshot_at=0)
    return str(tmp_path / "m1")


def test_recover_without_voters_shows_what_is_there_and_is_done(
    left: str, capsys: pytest.CaptureFixture[str]
) -> None:
    before = inspect(left)
    recover_log(left)
    said = capsys.readouterr().out
    assert f"last entry {before.last} of term 1" in said
    assert f"--voters {MEMBER} --i-know-that-data-may-be-lost" in said
    assert inspect(left) == before


@pytest.mark.parametrize(("voters", "is_sure"), [(MEMBER, False), ("", True), ("m2:7000", True)])
def test_recover_that_is_asked_for_by_half_fails_and_changes_nothing(
    left: str, voters: str, is_sure: bool
) -> None:
    before = inspect(left)
    with pytest.raises(MisuseError, match=MEMBER):
        recover_log(left, voters, is_sure)
    assert inspect(left) == before


def test_recover_makes_the_survivor_the_only_voter(left: str) -> None:
    before = inspect(left)
    recover_log(left, MEMBER, True)
    assert inspect(left).configuration.voters == (MEMBER,)
    assert inspect(left).cluster_id != before.cluster_id
