"""Permissions: what tasks may ask of their isolation."""

import pytest

from protocol.messages.values import Container, HostPath, Image, Isolation, ProcessLimit
from protocol.model.task_permissions import find_forbidden, validate_isolation, validate_permission


@pytest.mark.parametrize(
    ("isolation", "allowed", "forbidden"),
    [
        (Isolation(), (), ""),
        (Isolation(io_weight=500, process_limits=(ProcessLimit("CORE", 0, 0),)), (), ""),
        (Isolation(capabilities=("NET_ADMIN",)), (), "capability:NET_ADMIN"),
        (Isolation(capabilities=("NET_ADMIN",)), ("capability:NET_RAW",), "capability:NET_ADMIN"),
        (Isolation(capabilities=("NET_ADMIN",)), ("capability:*",), ""),
        (Isolation(is_unfiltered=True, is_pinned=True), ("pinned",), "unfiltered"),
        (Isolation(is_root_writable=True), ("writable-root",), ""),
        (Isolation(devices=("/dev/fuse",)), ("device:/dev/f*",), ""),
        (Isolation(devices=("/dev/fuse",)), ("device:/dev/kvm",), "device:/dev/fuse"),
        (Isolation(host_paths=(HostPath("/data/a"),)), ("path:/data",), ""),
        (Isolation(host_paths=(HostPath("/database"),)), ("path:/data",), "path:/database"),
        (Isolation(host_paths=(HostPath("/data"),)), ("path:/data:ro",), "path:/data"),
        (Isolation(host_paths=(HostPath("/data/b", "", True),)), ("path:/data:ro",), ""),
        (Isolation(host_paths=(HostPath("/data", "", True),)), ("path:/data",), ""),
        (Isolation(host_paths=(HostPath("/etc", "", True),)), ("path:/*:ro",), ""),
        (Isolation(host_paths=(HostPath("/etc"),)), ("path:/*:ro",), "path:/etc"),
    ],
)
def test_what_is_not_allowed_is_named(
    isolation: Isolation, allowed: tuple[str, ...], forbidden: str
) -> None:
    assert validate_isolation(isolation) == ""
    assert find_forbidden(Container(isolation=isolation), allowed) == forbidden


@pytest.mark.parametrize(
    ("user", "allowed", "forbidden"),
    [
        ("", ("user:web",), ""),
        ("web", ("user:web",), ""),
        ("web", ("user:w*",), ""),
        ("webmaster", ("user:web", "path:/*"), "user:webmaster"),
        ("web", ("path:/*",), ""),  # whoever allows nobody looks itself
    ],
)
def test_user_of_the_machine_is_one_that_a_task_may_be(
    user: str, allowed: tuple[str, ...], forbidden: str
) -> None:
    assert find_forbidden(Container(), allowed, user) == forbidden
    assert find_forbidden(Container(image=Image("app")), allowed, user) == ""


@pytest.mark.parametrize(
    ("image", "forbidden"),
    [
        ("dir:/srv/app", ""),
        ("dir:/srv/../etc", "path:/etc:ro"),
        ("dir:/srv/app/../..@sha256:0", "path:/:ro"),
        ("/srv/app.tar", ""),
        ("dir", ""),
    ],
)
def test_directory_to_run_in_is_shown_like_any_other(image: str, forbidden: str) -> None:
    assert find_forbidden(Container(image=Image(image)), ("path:/srv/*:ro",)) == forbidden


@pytest.mark.parametrize(
    ("isolation", "fault"),
    [
        (Isolation(capabilities=("ROOT",)), "unknown capability 'ROOT'"),
        (Isolation(process_limits=(ProcessLimit("FILES", 1, 1),)), "unknown process limit 'FILES'"),
        (Isolation(process_limits=(ProcessLimit("NOFILE", 2, 1),)), "above the hard one"),
        (Isolation(host_paths=(HostPath("/data/../etc"),)), "must be absolute and normalized"),
        (Isolation(host_paths=(HostPath("data"),)), "must be absolute and normalized"),
        (Isolation(host_paths=(HostPath("/data", "/"),)), "cannot be mounted"),
        (Isolation(devices=("/etc/passwd",)), "not below /dev"),
        (Isolation(devices=("/dev/null",) * 65), "at most 64 each"),
        (Isolation(io_weight=2000), "1 to 1000"),
    ],
)
def test_nonsense_is_told_apart_from_what_is_forbidden(isolation: Isolation, fault: str) -> None:
    assert fault in validate_isolation(isolation)


def test_operators_learn_of_permissions_that_are_none() -> None:
    good = (
        "pinned",
        "capability:*",
        "capability:BPF",
        "path:/data:ro",
        "device:/dev/fuse",
        "user:w*",
    )
    assert [validate_permission(each) for each in good] == [""] * 6
    bad = (
        "everything",
        "capability:ROOT",
        "path:data",
        "device:/etc",
        "user:",
        "path:/" + "x" * 300,
    )
    assert all(map(validate_permission, bad))
