"""Where no quota holds, who has too much on disk is found."""

import mmap
import os
from ctypes import CDLL, c_long, c_size_t, c_void_p
from dataclasses import replace
from pathlib import Path

import pytest

from agent.core.tasks import AcceptLaunch, ContainerStarted
from agent.core.volumes import KeepVolume
from agent.disk.enforcer import DiskEnforcer
from agent.disk.fs_quota import choose_quota
from agent.disk.usage import FILES_MIN, DiskUsage
from agent.paths import Paths
from protocol.messages.values import Mount, Volume
from protocol.resources import parse_resources
from tests.unit.agent.core.harness import CoreHarness, launch_of

MIB = 1 << 20


@pytest.fixture
def paths(tmp_path: Path) -> Paths:
    """An agent's directory with a sandbox of 3 MiB and a volume of 2."""
    paths = Paths(str(tmp_path))
    for path, size in ((paths.sandbox("f1", "t1", 1), 3), (paths.volume("data", 1), 2)):
        path.mkdir(parents=True)
        (path / "file").write_bytes(os.urandom(size * MIB))
    return paths


def life_with(
    disk: str, volume_bytes: int, *, is_read_only: bool = False, pid: int = 1 << 30
) -> CoreHarness:
    life = CoreHarness()
    life.give(KeepVolume(Volume("data", 1, size_bytes=volume_bytes)))
    launch = launch_of()
    description = replace(
        launch.description,
        resources=parse_resources(f"cpus:1;{disk}"),
        volumes=(Mount("data", "data", is_read_only),),
    )
    life.give(AcceptLaunch(replace(launch, description=description)))
    life.give(ContainerStarted(1, pid, 7))
    return life


@pytest.mark.parametrize(
    ("disk", "volume_mib", "texts"),
    [
        ("disk:4MiB", 3, []),
        ("", 3, []),  # without a limit
        ("disk:2MiB", 3, ["the task had 3 MiB on disk, more than its 2 MiB"]),
        ("disk:4MiB", 1, ["volume data had 2 MiB on disk, more than its 1 MiB"]),
    ],
)
def test_who_has_too_much_is_found(
    paths: Paths, disk: str, volume_mib: int, texts: list[str]
) -> None:
    state = life_with(disk, volume_mib * MIB).state
    found = [excess.text for excess in DiskEnforcer(paths).find_excess(state, (1, 2))]
    assert found == texts


def test_who_only_reads_a_volume_does_not_answer_for_it(paths: Paths) -> None:
    state = life_with("disk:4MiB", MIB, is_read_only=True).state
    assert list(DiskEnforcer(paths).find_excess(state, (1,))) == []


@pytest.mark.parametrize(
    ("disk", "least_mib", "text"),
    [
        ("", 2, "the agent's disk was full, and this task used the most: 3 MiB without a limit"),
        (
            "disk:1MiB",
            2,
            "the agent's disk was full, and this task used the most: 2 MiB beyond its 1 MiB",
        ),
        ("disk:2MiB", 2, ""),  # its end would not make enough room
        ("disk:4MiB", 0, ""),  # it has what was promised to it
    ],
)
def test_who_filled_the_disk_is_found(paths: Paths, disk: str, least_mib: int, text: str) -> None:
    state = life_with(disk, 3 * MIB).state
    found = DiskEnforcer(paths).find_largest_user(state, (1, 2), DiskUsage(least_mib * MIB, 1), {})
    assert (found.text if found else "") == text


@pytest.mark.parametrize("place", ["sandbox", "volume"])
def test_file_without_a_name_counts_while_it_is_open(paths: Paths, place: str) -> None:
    directory = {"sandbox": paths.sandbox("f1", "t1", 1), "volume": paths.volume("data", 1)}[place]
    state = life_with("disk:4MiB", 3 * MIB, pid=os.getpid()).state
    with (directory / "gone").open("wb") as file:
        file.write(os.urandom(2 * MIB))
        file.flush()
        (directory / "gone").unlink()
        (excess,) = DiskEnforcer(paths).find_excess(state, (1,))
    expected = {
        "sandbox": "the task had 5 MiB on disk, more than its 4 MiB",
        "volume": "volume data had 4 MiB on disk, more than its 3 MiB",
    }
    assert excess.text == expected[place]
    assert list(DiskEnforcer(paths).find_excess(state, (1,))) == []


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may look at what others have mapped")
def test_file_without_a_name_counts_while_it_is_memory(paths: Paths) -> None:
    state = life_with("disk:4MiB", MIB, is_read_only=True, pid=os.getpid()).state
    path = paths.sandbox("f1", "t1", 1) / "gone"
    path.write_bytes(os.urandom(2 * MIB))
    with path.open("rb") as file:  # Python's own mmap would keep it open
        arguments = (None, 2 * MIB, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), c_long(0))
        libc = CDLL(None)
        libc.mmap.restype = c_void_p
        place = c_void_p(libc.mmap(*arguments))
    path.unlink()
    (excess,) = DiskEnforcer(paths).find_excess(state, (1,))
    assert excess.text == "the task had 5 MiB on disk, more than its 4 MiB"
    assert libc.munmap(place, c_size_t(2 * MIB)) == 0
    assert list(DiskEnforcer(paths).find_excess(state, (1,))) == []


def test_empty_files_count_too(paths: Paths) -> None:
    for number in range(FILES_MIN + 100):
        (paths.sandbox("f1", "t1", 1) / str(number)).symlink_to("nowhere")
    files = FILES_MIN + 101
    (excess,) = DiskEnforcer(paths).find_excess(life_with("disk:4MiB", 3 * MIB).state, (1,))
    assert (
        excess.text == f"the task had {files} files on disk, more than the 1024 allowed for 4 MiB"
    )
    greediest = DiskEnforcer(paths).find_largest_user(
        life_with("", MIB).state, (1,), DiskUsage(0, 100), {}
    )
    assert greediest is not None
    assert greediest.text.endswith(f"this task used the most: {files} files without a limit")


def test_trial_leaves_nothing_and_says_why_nothing_holds(tmp_path: Path) -> None:
    fence, reason = choose_quota(str(tmp_path))
    assert (fence is None) == bool(reason)
    assert os.listdir(tmp_path) == []
