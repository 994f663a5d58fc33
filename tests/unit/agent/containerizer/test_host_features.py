"""Isolation: what is missing is said in a sentence."""

import errno
import os

import pytest

from agent.containerizer.host_features import explain_cgroup_error
from agent.containerizer.linux.seccomp import SYS_ADMIN, make_filter

ROOT = "/sys/fs/cgroup"


@pytest.mark.parametrize(
    ("number", "path", "text"),
    [
        (errno.EACCES, f"{ROOT}/cpu/quorate", f"this user may not create cgroups in {ROOT}/cpu"),
        (errno.EACCES, f"{ROOT}/cpu/quorate/0f", f"this user may not create cgroups in {ROOT}/cpu"),
        (
            errno.EPERM,
            f"{ROOT}/cgroup.subtree_control",
            f"this user may not create cgroups in {ROOT}",
        ),
        (errno.EROFS, f"{ROOT}/cpu/quorate", f"{ROOT}/cpu is mounted read-only"),
        (
            errno.ENOSPC,
            f"{ROOT}/quorate",
            f"cannot create cgroups in {ROOT}: no space left on device",
        ),
    ],
)
def test_groups_that_cannot_be_made_are_explained(number: int, path: str, text: str) -> None:
    assert explain_cgroup_error(OSError(number, os.strerror(number), path)) == text


def test_trouble_without_a_place_is_told_as_it_is() -> None:
    error = OSError(errno.EBUSY, "Device or resource busy")
    assert explain_cgroup_error(error) == "Device or resource busy"


def test_capabilities_bring_their_system_calls_back() -> None:
    for machine in ("x86_64", "aarch64"):
        usual, special = make_filter(machine), make_filter(machine, (SYS_ADMIN,))
        assert len(special) < len(usual)
        assert len(usual) % 8 == 0
    assert make_filter("s390x") == b""
