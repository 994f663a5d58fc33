"""Trees that tasks left are removed, whatever they are like, and nothing else."""

import os
import tempfile
import tracemalloc
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.disk.enforcer import DiskEnforcer
from agent.disk.usage import measure
from agent.disk.volumes import make_volume, wipe_volume
from agent.disk.walk import HELD_MAX, remove_tree, walk
from agent.paths import Paths
from agent.tasks.group_barrier import clear_directories
from agent.tasks.secret_copies import find_tmpfs
from protocol.messages.values import Volume

NOBODY = 65534
DEPTH = 3000  # beyond what Python calls within itself, and what a path can name


@pytest.fixture
def place() -> Iterator[Path]:
    """A directory in memory: some disks need milliseconds for each removal."""
    with tempfile.TemporaryDirectory(dir=find_tmpfs() or None) as directory:
        yield Path(directory)


def dig(top: Path, depth: int = DEPTH) -> None:
    """Make directories within each other, with a file in the last."""
    handle = os.open(top, os.O_RDONLY)
    for _ in range(depth):
        os.mkdir("d", dir_fd=handle)
        below = os.open("d", os.O_RDONLY, dir_fd=handle)
        os.close(handle)
        handle = below
    os.close(os.open("file", os.O_CREAT, dir_fd=handle))
    os.close(handle)


def test_deep_tree_goes_and_what_its_links_name_stays(place: Path) -> None:
    tree, outside = place / "tree", place / "outside"
    (tree / "wide").mkdir(parents=True)
    outside.mkdir()
    (outside / "file").touch()
    (tree / "wide" / "link").symlink_to(outside)
    (tree / "wide" / "hard").hardlink_to(outside / "file")
    os.mkfifo(tree / "pipe")
    dig(tree)
    assert measure(str(tree)).files == DEPTH + 5  # the file, and what is not in it
    handles = len(os.listdir("/proc/self/fd"))
    assert remove_tree(tree) is None
    assert os.listdir(place) == ["outside"]
    assert os.listdir(outside) == ["file"]
    assert len(os.listdir("/proc/self/fd")) == handles


def test_directories_without_number_take_little_memory(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.disk.walk.WAITING_MAX", 100)
    tree = place / "tree"
    for number in range(3000):
        (tree / f"{number:0200}" / "inner").mkdir(parents=True)
    (tree / "file").touch()
    tracemalloc.start()
    assert measure(str(tree)).files == 6001
    peak_bytes = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak_bytes < 300_000  # their names alone are 750,000
    assert remove_tree(tree) is None
    assert os.listdir(place) == []


def test_who_is_not_root_removes_what_its_tasks_closed(place: Path) -> None:
    is_root = os.geteuid() == 0
    os.chmod(place, 0o777)
    if is_root:
        os.seteuid(NOBODY)
    try:
        for mode in (0o500, 0o300, 0):
            below = place / "tree" / oct(mode) / "below"
            below.mkdir(parents=True)
            (below / "file").touch()
            below.chmod(mode)
            below.parent.chmod(mode)
        (place / "tree").chmod(0o500)
        assert remove_tree(place / "tree") is None
    finally:
        if is_root:
            os.seteuid(0)
    assert os.listdir(place) == []


def test_link_to_a_directory_is_not_taken_for_it(place: Path) -> None:
    (place / "inside").mkdir()
    (place / "inside" / "file").touch()
    (place / "link").symlink_to("inside")
    assert isinstance(remove_tree(place / "link"), NotADirectoryError)
    assert (place / "inside" / "file").exists()


def test_what_moves_elsewhere_leads_nowhere_else(place: Path) -> None:
    """Who goes back from a directory that was moved must not go on where it is now."""
    tree, elsewhere = place / "tree", place / "elsewhere"
    tree.mkdir()
    (elsewhere / "d").mkdir(parents=True)
    (elsewhere / "d" / "treasure").touch()
    dig(tree, HELD_MAX + 5)
    (tree / "last").touch()
    found = set()
    for entry in walk(tree):
        if entry.name == "file":  # the deepest: now the third directory above it goes away
            held = os.open("../..", os.O_RDONLY, dir_fd=entry.directory)
            os.rename("d", elsewhere / "moved", src_dir_fd=held)
            os.close(held)
        found.add(os.readlink(f"/proc/self/fd/{entry.directory}"))
    assert not any(path == str(elsewhere) for path in found)


def test_volume_is_wiped_however_deep_it_is(place: Path) -> None:
    paths = Paths(str(place))
    make_volume(paths, Volume("data", 3, size_bytes=1 << 20), DiskEnforcer(paths))
    dig(paths.volume("data", 3))
    wipe_volume(paths, "data", 3)
    assert os.listdir(paths.volumes) == []


def test_what_a_group_left_does_not_end_the_next_start(place: Path) -> None:
    paths = Paths(str(place))
    paths.group(1).mkdir(parents=True)
    dig(paths.group(1))
    clear_directories(paths, {})
    assert os.listdir(paths.groups) == []
