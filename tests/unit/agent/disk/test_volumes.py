"""Volumes on disk."""

import os
from pathlib import Path

import pytest

from agent.containerizer.linux.bind_mounts import link_binds
from agent.disk.enforcer import DiskEnforcer
from agent.disk.usage import measure
from agent.disk.volumes import VolumeTooSmall, group_of, is_open_to_group, make_volume, wipe_volume
from agent.host_resources import add_disks
from agent.paths import Paths
from protocol.messages.values import Volume
from protocol.support.settings import ConfigError

DATA = Volume("data", 3, size_bytes=1 << 20)


@pytest.fixture
def paths(tmp_path: Path) -> Paths:
    return Paths(str(tmp_path))


def test_making_twice_keeps_what_is_inside(paths: Paths) -> None:
    make_volume(paths, DATA, DiskEnforcer(paths))
    (paths.volume("data", 3) / "file").write_text("kept")
    make_volume(paths, DATA, DiskEnforcer(paths))
    assert (paths.volume("data", 3) / "file").read_text() == "kept"
    assert os.stat(paths.volumes).st_mode & 0o777 == 0o700


def test_volume_is_not_made_smaller_than_what_is_inside(paths: Paths) -> None:
    make_volume(paths, DATA, DiskEnforcer(paths))
    inner = paths.volume("data", 3) / "sub"
    inner.mkdir()
    (inner / "file").write_bytes(b"x" * 100_000)
    used_bytes = measure(str(paths.volume("data", 3))).size_bytes
    assert used_bytes >= 100_000
    make_volume(paths, Volume("data", 3, size_bytes=used_bytes), DiskEnforcer(paths))
    with pytest.raises(VolumeTooSmall):
        make_volume(paths, Volume("data", 3, size_bytes=used_bytes - 1), DiskEnforcer(paths))


def test_wiping_leaves_nothing_and_may_be_repeated(paths: Paths) -> None:
    make_volume(paths, DATA, DiskEnforcer(paths))
    (paths.volume("data", 3) / "file").write_text("secret")
    outside = paths.work_dir / "outside"
    outside.write_text("not ours")
    (paths.volume("data", 3) / "link").symlink_to(outside)
    wipe_volume(paths, "data", 3)
    wipe_volume(paths, "data", 3)
    assert os.listdir(paths.volumes) == []
    assert outside.read_text() == "not ours"


def test_wiping_goes_on_where_it_was_cut_short(paths: Paths) -> None:
    make_volume(paths, DATA, DiskEnforcer(paths))
    os.rename(paths.volume("data", 3), paths.volumes / ".wiped.3")
    wipe_volume(paths, "data", 3)
    assert os.listdir(paths.volumes) == []


def test_shared_volume_belongs_to_its_group_where_root_can_give_it(paths: Paths) -> None:
    make_volume(paths, Volume("logs", 4, size_bytes=1, is_shared=True), DiskEnforcer(paths))
    found = os.stat(paths.volume("logs", 4))
    if os.geteuid() == 0:
        assert (found.st_mode & 0o7777, found.st_gid) == (0o2770, group_of(4))
    else:
        assert found.st_mode & 0o7777 == 0o1777
    assert is_open_to_group(paths.volume("logs", 4)) == (os.geteuid() == 0)


def test_volume_appears_in_the_sandbox_without_mounts(tmp_path: Path) -> None:
    sandbox, volume = tmp_path / "sandbox", tmp_path / "volume"
    sandbox.mkdir()
    volume.mkdir()
    link_binds(str(sandbox), [(str(volume), "var/lib/data", False)], None)
    (sandbox / "var" / "lib" / "data" / "file").write_text("here")
    assert (volume / "file").read_text() == "here"


@pytest.mark.parametrize("path", ["data/x", "data"])
def test_links_in_the_sandbox_lead_no_volume_astray(tmp_path: Path, path: str) -> None:
    sandbox, volume, elsewhere = tmp_path / "sandbox", tmp_path / "volume", tmp_path / "elsewhere"
    for directory in (sandbox, volume, elsewhere):
        directory.mkdir()
    (sandbox / "data").symlink_to(elsewhere)
    with pytest.raises(OSError):
        link_binds(str(sandbox), [(str(volume), path, False)], None)
    assert os.listdir(elsewhere) == []


def test_read_only_without_mounts_is_refused(tmp_path: Path) -> None:
    with pytest.raises(PermissionError):
        link_binds(str(tmp_path), [(str(tmp_path), "data", True)], None)


def test_volume_of_a_disk_that_is_away_is_neither_made_nor_believed_gone(tmp_path: Path) -> None:
    disk, there = tmp_path / "disk", Volume("data", 3, size_bytes=1 << 20, disk="disk.a")
    disk.mkdir()
    paths = Paths(str(tmp_path / "work"), {"disk.a": str(disk)})
    assert add_disks("cpus:1", paths).startswith("cpus:1;disk.a:")
    make_volume(paths, there, DiskEnforcer(paths))
    (disk / "quorate" / "data.3" / "file").write_text("kept")
    disk.rename(tmp_path / "away")
    disk.mkdir()
    with pytest.raises(FileNotFoundError, match="the disk is not available"):
        make_volume(paths, there, DiskEnforcer(paths))
    with pytest.raises(FileNotFoundError, match="the disk is not available"):
        wipe_volume(paths, "data", 3, "disk.a")
    disk.rmdir()
    (tmp_path / "away").rename(disk)
    wipe_volume(paths, "data", 3, "disk.a")
    assert os.listdir(disk / "quorate") == ["size"]


def test_disks_are_lent_as_they_are(tmp_path: Path) -> None:
    whole = Paths(str(tmp_path), {"mount.b": str(tmp_path)})
    with pytest.raises(ConfigError, match="is not the root of a mounted file system"):
        add_disks("cpus:1", whole)
    with pytest.raises(ConfigError, match=r"disk\.a has no directory"):
        add_disks("cpus:1;disk.a:1GiB", Paths(str(tmp_path)))
    part = Paths(str(tmp_path), {"disk.a": str(tmp_path)})
    assert add_disks("cpus:1;disk.a:1GiB", part) == "cpus:1;disk.a:1GiB"
