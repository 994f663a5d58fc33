"""Who unpacks has nothing but the place where it does that."""

import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from agent.disk.headroom import check_headroom
from agent.fetcher.cancellation import FetchCancelled
from agent.fetcher.extract.client import Kind, unpack_in_worker
from agent.fetcher.transfer import DiskFull, Transfer
from tests.faults.harness.disks import small_disk
from tests.unit.agent.fetcher.test_archive import member, packed

ABOVE = """
import json, sys
from agent.fetcher.drop_privileges import confine_to
from agent.fetcher.extract.worker import LIMITS, OF_LAYERS
from tests.support.hostile_fs import take_over

_, directory, agent, secret, place = sys.argv
confine_to(directory, (0, 0), OF_LAYERS, LIMITS)
open("made", "x").close()
print(json.dumps(take_over(int(agent), secret, place)))
"""
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="who is not root has no others to become")


@needs_root
def test_unpacker_that_is_taken_over_reaches_nothing_else(shelf: Path, tmp_path: Path) -> None:
    place = shelf / "place"
    place.mkdir(0o777)
    (place / "old").write_text("")
    (shelf / "secret").write_text("")
    arguments = (str(tmp_path), str(os.getpid()), str(shelf / "secret"), str(place))
    command = (sys.executable, "-c", ABOVE, *arguments)
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    assert json.loads(done.stdout) == []
    assert (tmp_path / "made").stat().st_uid == 0


@needs_root
def test_directories_that_an_archive_leaves_out_are_the_tasks_too(tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.mkdir()
    archive = packed(tmp_path, member("a/b/tool"))
    unpack_in_worker(Kind.TAR, archive, str(target), Transfer(1 << 20), (1234, 2345))
    found = [(target / name).stat() for name in ("a", "a/b", "a/b/tool")]
    assert [(each.st_uid, each.st_gid) for each in found] == [(1234, 2345)] * 3


@needs_root
def test_limits_of_the_agent_hold_where_they_are_lower(shelf: Path) -> None:
    (shelf / "file").write_text("content")
    lower = ("prlimit", "--data=1000000000", "setpriv", "--bounding-set", "-sys_resource")
    command = (*lower, sys.executable, "-m", "agent.fetcher.fsspec_worker")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as reader:
        assert reader.stdin is not None
        assert reader.stdout is not None
        reader.stdin.write(f"local://{shelf}/file\n".encode())
        reader.stdin.flush()
        assert reader.stdout.read() == b'{"size": 7}\ncontent'


def test_trouble_that_is_none_of_the_archive_is_named(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError, match="No such file or directory"):
        unpack_in_worker(Kind.TAR, packed(tmp_path), str(tmp_path / "gone"), Transfer(1 << 20))


def test_unpacking_ends_when_nobody_wants_it(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "silent.tar")
    transfer = Transfer(1 << 20)
    transfer.cancellation.cancel()
    with pytest.raises(FetchCancelled):
        unpack_in_worker(Kind.TAR, str(tmp_path / "silent.tar"), str(tmp_path), transfer)


@needs_root
def test_unpacking_leaves_a_disk_that_is_nearly_full(tmp_path: Path) -> None:
    with (tmp_path / "big").open("wb") as file:
        file.truncate(40 << 20)
    with tarfile.open(tmp_path / "a.tar", "w") as archive:
        archive.add(tmp_path / "big", "big")
    with small_disk(tmp_path / "disk", 32) as disk:
        transfer = Transfer(
            1 << 30, check_headroom=lambda size: check_headroom(disk, 1 << 30, size)
        )
        with pytest.raises(DiskFull, match="are reserved for running tasks"):
            unpack_in_worker(Kind.TAR, str(tmp_path / "a.tar"), str(disk), transfer)


def test_packed_otherwise_is_unpacked_apart_too(tmp_path: Path) -> None:
    """What Python loads late is not there any more."""
    for kind in ("gz", "bz2", "xz"):
        with tarfile.open(tmp_path / "a.tar", f"w:{kind}") as archive:  # type: ignore[call-overload]
            archive.add(__file__, f"dir/{kind}-ä")
        unpack_in_worker(Kind.TAR, str(tmp_path / "a.tar"), str(tmp_path), Transfer(1 << 20))
        assert (tmp_path / f"dir/{kind}-ä").read_bytes() == Path(__file__).read_bytes()
