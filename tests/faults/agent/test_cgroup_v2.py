"""Containers on a machine with control groups of version 2 alone, for real: in a guest."""

import os
import shutil
import sys
from collections.abc import Callable, Iterator

import pytest

from tests.faults.harness import uml
from tests.faults.harness.disks import make_disk
from tests.support.effort import effort
from tests.support.runtimes import find_program, find_runtime

pytestmark = [
    pytest.mark.skipif(
        not uml.KERNEL.exists() or shutil.which("mkfs.ext4") is None,
        reason=f"needs mkfs.ext4 and {uml.KERNEL} (Debian package user-mode-linux)",
    ),
    pytest.mark.skipif(os.geteuid() != 0, reason="the guest's files are read as root"),
]

is_slow = pytest.mark.skipif(effort(True, False), reason="each agent starts slowly in the guest")

Find = Callable[[str], str]


@pytest.fixture(scope="module")
def find(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Find]:
    """What finds by its first word what a guest says of its containers, as soon as that is said.

    One guest has them all, for most of its time goes to its start.
    """
    directory = tmp_path_factory.mktemp("guest")
    disk = directory / "disk"
    make_disk(disk)
    others = "crun" if find_program("crun") else ""
    others += effort(" brief", "")
    script = (
        "mount -t sysfs none /sys && mount -t cgroup2 none /sys/fs/cgroup && "
        f"exec {sys.executable} -m tests.faults.programs.cgroup_v2_guest /run/disk0 {others}"
    )
    said: dict[str, str] = {}
    with uml.booted(directory, [disk], ["sh", "-c", script]) as lines:

        def find(name: str) -> str:
            while name not in said:
                line = next(lines, None)
                assert line is not None, f"the guest said nothing of {name}"
                print(line)
                word, _, said[word] = line.partition(" ")
            return said[name]

        yield find


def test_groups_of_version_2_are_found_and_used(find: Find) -> None:
    assert find("isolation").startswith("cgroups-v2:cpu,memory,pids,io ports")


def test_memory_of_version_2_is_limited(find: Find) -> None:
    assert find("scores") == "-500 0"  # whom the kernel ends last when memory is short, and first
    assert find("hog") == "True 32"


def test_processes_ports_and_time_of_version_2_are_limited(find: Find) -> None:
    assert find("forks") in ("4 11", "5 11")  # the other place is for who carries its output
    assert find("ports") == "0 31000 31001"
    assert find("spin") == "True True"
    assert find("refusal") == "cgroup"  # and no group of it


def test_running_container_of_version_2_is_resized_unless_it_uses_more(find: Find) -> None:
    limits = f"50000 100000 {96 << 20} max"
    assert find("resized") == limits
    assert find("refused") == f"{limits} more than 32 MiB"


def test_containers_of_version_2_are_taken_back_by_another_agent(find: Find) -> None:
    assert find("adopted") == "True True"
    assert find("unseen") == "15 False"
    assert find("visit") == "0 0::/"  # in the same group as the task


def test_container_of_version_2_wrote_no_faster_than_it_may_and_ends_whole(find: Find) -> None:
    assert find("written").startswith("True")
    assert find("tree") == "3 9"  # it has no output, so nobody carries that


def test_runtime_shows_its_containers_their_limits_of_version_2(find: Find) -> None:
    find_runtime("crun")  # runc takes longer, and does the same
    assert find("crun") == str(128 << 20)


def test_agent_in_a_delegated_cgroup_of_version_2_keeps_its_earlier_tasks(find: Find) -> None:
    assert find("delegated") == f"quorate/TREE/new {64 << 20}"
    assert find("earlier") == f"True True {192 << 20} 9"
    assert find("left") == "[]"


def test_memory_low_of_the_parents_is_the_sum_of_the_requests(find: Find) -> None:
    request = 64 << 20
    assert find("low") == f"{request} {request} {request}"
    assert find("low-after") == "0 0"
    assert find("low-warning") == "True"


@is_slow
def test_cgroup_of_version_2_is_used_without_root_and_in_a_container(find: Find) -> None:
    assert find("unprivileged") == f"quorate/TREE/new {64 << 20}"
    assert find("contained") == f"quorate/TREE/new {64 << 20}"


@is_slow
def test_runtime_works_in_a_delegated_cgroup_of_version_2(find: Find) -> None:
    find_runtime("crun")
    assert find("runtime") == f"quorate/TREE/new {64 << 20}"


def test_mountinfo_lists_only_the_cgroup_of_the_container(find: Find) -> None:
    assert find("mounts") == "/ /sys/fs/cgroup"
