"""Sandboxes are made empty and removed late."""

import os
from pathlib import Path

import pytest

from agent.containerizer.runtime_dir import LaunchSpec, write_spec
from agent.disk.enforcer import DiskEnforcer
from agent.paths import Paths, Sandbox
from agent.tasks.sandbox import (
    KEPT_MAX,
    KEPT_MIN,
    NOBODY,
    NoSuchUser,
    account_of,
    choose_expired,
    collect_sandboxes,
    free_sandboxes,
    image_account_of,
    list_permissions,
    make_sandbox,
    mark_ended,
    restrict_sandboxes,
)

DAY_NS = 86_400 * 1_000_000_000


def ended(count: int) -> list[tuple[int, Sandbox]]:
    return [(n, Sandbox("f1", "t1", n, Path(f"/s/{n}"))) for n in range(1, count + 1)]


def test_sandbox_is_made_empty(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    sandbox = Sandbox("f1", "t1", 1, paths.sandbox("f1", "t1", 1))
    make_sandbox(sandbox, None, DiskEnforcer(paths), 0)
    (sandbox.path / "left").touch()
    make_sandbox(sandbox, None, DiskEnforcer(paths), 0)
    assert os.listdir(sandbox.path) == []


def test_way_to_sandboxes_is_open_only_for_tasks_that_have_no_other(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))

    def guard(*live: int, has_mounts: bool = True) -> list[str]:
        restrict_sandboxes(paths, live, has_mounts=has_mounts)
        return [oct(path.stat().st_mode & 0o777) for path in (paths.sandboxes, paths.groups)]

    for launch, has_namespaces, runtime in ((1, True, ""), (2, False, ""), (4, False, "runc")):
        paths.container(launch).mkdir(parents=True)
        order = LaunchSpec("", [], {}, "", 0, 0, 0, "", "", has_namespaces, {}, runtime=runtime)
        write_spec(str(paths.container(launch)), order)
    assert guard(1, 3, 4) == ["0o700"] * 2
    assert guard(1, 2) == guard(has_mounts=False) == ["0o711"] * 2


def test_few_sandboxes_stay_however_old() -> None:
    assert choose_expired(ended(KEPT_MIN), 100 * DAY_NS, DAY_NS) == []


def test_young_sandboxes_stay_however_many() -> None:
    assert choose_expired(ended(KEPT_MIN + 5), DAY_NS, DAY_NS) == []


def test_old_sandboxes_beyond_the_newest_expire_oldest_first() -> None:
    expired = choose_expired(ended(KEPT_MIN + 2), 100 * DAY_NS, DAY_NS)
    assert [sandbox.launch for sandbox in expired] == [1, 2]


def test_far_too_many_sandboxes_expire_however_young() -> None:
    expired = choose_expired(ended(KEPT_MAX + 1), 0, DAY_NS)
    assert [sandbox.launch for sandbox in expired] == [1]


def test_collection_leaves_live_sandboxes_and_clears_empty_frameworks(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    for n in range(1, KEPT_MIN + 4):
        framework = "old" if n == 1 else "f1"
        sandbox = Sandbox(framework, "t1", n, paths.sandbox(framework, "t1", n))
        make_sandbox(sandbox, None, DiskEnforcer(paths), 0)
        mark_ended(sandbox, n)
    removed = collect_sandboxes(paths, frozenset({2}), 100 * DAY_NS, DAY_NS)
    assert [sandbox.launch for sandbox in removed] == [1, 3]
    assert os.listdir(paths.sandboxes) == ["f1"]
    assert paths.sandbox("f1", "t1", 2).exists()


def test_full_disk_costs_the_oldest_sandboxes_until_there_is_room(tmp_path: Path) -> None:
    paths = Paths(str(tmp_path))
    for n in range(1, 6):
        sandbox = Sandbox("f1", "t1", n, paths.sandbox("f1", "t1", n))
        make_sandbox(sandbox, None, DiskEnforcer(paths), 0)
        mark_ended(sandbox, n)
    removed = free_sandboxes(paths, {1}, 4, lambda: len(paths.all_sandboxes()) > 3)
    assert [sandbox.launch for sandbox in removed] == [2, 3]
    removed = free_sandboxes(paths, {1}, 4, lambda: True)
    assert [sandbox.launch for sandbox in removed] == [4]  # the last one is too young


def test_ended_sandbox_that_is_gone_is_no_matter(tmp_path: Path) -> None:
    mark_ended(Sandbox("f1", "t1", 1, tmp_path / "gone"), 1)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs tasks as other users")
def test_account_is_the_tasks_then_the_frameworks_then_the_default() -> None:
    assert account_of("nobody", "root", "root").user == "nobody"
    assert account_of("", "nobody", "root").user == "nobody"
    assert account_of("", "", "nobody").user == "nobody"
    assert account_of("", "", "").owner is None


@pytest.mark.skipif(os.geteuid() != 0, reason="only root runs tasks as other users")
def test_user_of_an_image_reads_what_its_namesake_does_only_if_it_may() -> None:
    allowed = list_permissions(("user:games",), "")
    assert allowed == ("user:games", "user:root")
    owner = account_of("games", "", "").owner
    assert image_account_of("games", "", "", allowed).reader == owner
    assert image_account_of("daemon", "", "", allowed).reader == NOBODY
    assert image_account_of("", "", "games", allowed).reader == owner


def test_account_that_does_not_exist_is_refused() -> None:
    with pytest.raises(NoSuchUser):
        account_of("no-such-user", "", "")
