"""Devices of groups of version 2: the kernel refuses those that a group may not open."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.cgroups.bpf_devices import CHARACTER, allow_devices
from agent.cgroups.mounts import parse_mounts
from agent.containerizer.linux.namespaces import fork_into_cgroup
from tests.support.containers import needs_root

pytestmark = needs_root
PATHS = ("/dev/null", "/dev/zero", "/dev/kmsg")


@pytest.fixture
def group() -> Iterator[str]:
    place = parse_mounts(Path("/proc/self/mountinfo").read_text()).v2
    if not place:
        pytest.skip("no control groups of version 2 are mounted")
    directory = f"{place}/quorate-test-{os.getpid()}"
    os.mkdir(directory)
    try:
        yield directory
    finally:
        os.rmdir(directory)


def openable(group: str) -> list[str]:
    """Return which devices a process of the group can open."""
    reading, writing = os.pipe()
    pid = fork_into_cgroup(group)
    if pid == 0:
        for path in PATHS:
            try:
                os.close(os.open(path, os.O_RDONLY))
            except PermissionError:
                continue
            os.write(writing, f"{path} ".encode())
        os._exit(0)
    os.close(writing)
    os.waitpid(pid, 0)
    found = os.read(reading, 1024).decode().split()
    os.close(reading)
    return found


def test_only_usual_devices_and_those_allowed_are_opened(group: str) -> None:
    assert openable(group) == list(PATHS)
    allow_devices(group, ())
    assert openable(group) == ["/dev/null", "/dev/zero"]
    allow_devices(group, ((CHARACTER, 1, 11),))
    assert openable(group) == list(PATHS)
