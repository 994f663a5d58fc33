"""Operators read what tasks wrote, and nothing beside it."""

import os
import tracemalloc
from dataclasses import replace
from pathlib import Path

import pytest

from agent.core.tasks import AcceptLaunch
from agent.core.volumes import KeepVolume
from agent.paths import Paths
from agent.rpc.sandbox_files import LENGTH_MAX, UnreadableFile, find_volumes, list_files, read_chunk
from protocol.messages.operator import ListFiles, ReadFile
from protocol.messages.values import Mount, Volume
from tests.support.containers import needs_root
from tests.unit.agent.core.harness import CoreHarness, launch_of


@pytest.fixture
def paths(tmp_path: Path) -> Paths:
    paths = Paths(str(tmp_path))
    sandbox = paths.sandbox("f1", "t1", 3)
    (sandbox / "logs").mkdir(parents=True)
    (sandbox / "stdout").write_bytes(b"0123456789")
    (sandbox / "logs" / "a").write_bytes(b"a")
    return paths


def ask(file: str = "stdout", offset: int = 0, length: int = 100, task: str = "t1") -> ReadFile:
    return ReadFile(7, "f1", task, file, offset, length)


def test_read_gives_the_piece_and_the_size(paths: Paths) -> None:
    chunk = read_chunk(paths, ask(offset=2, length=3), 3)
    assert (chunk.call, chunk.content, chunk.size_bytes) == (7, b"234", 10)


def test_read_is_final_when_the_task_has_ended_and_nothing_is_left(paths: Paths) -> None:
    assert read_chunk(paths, ask(), 0).is_final
    assert not read_chunk(paths, ask(), 3).is_final
    assert not read_chunk(paths, ask(length=9), 0).is_final


def test_read_beyond_the_end_gives_nothing(paths: Paths) -> None:
    chunk = read_chunk(paths, ask(offset=2**63), 0)
    assert (chunk.content, chunk.is_final) == (b"", True)


def test_read_is_bounded(paths: Paths) -> None:
    (paths.sandbox("f1", "t1", 3) / "big").write_bytes(bytes(LENGTH_MAX + 1))
    assert len(read_chunk(paths, ask("big", length=2**31), 0).content) == LENGTH_MAX


def test_read_reaches_files_below(paths: Paths) -> None:
    assert read_chunk(paths, ask("logs/a"), 0).content == b"a"


@pytest.mark.parametrize(
    ("request_", "live", "reason"),
    [
        (ask(task="t2"), 0, "UNKNOWN_TASK"),
        (ask(task="../t1"), 0, "UNKNOWN_TASK"),
        (ask("missing"), 3, "UNKNOWN_FILE"),
        (ask("../t1.3/stdout"), 3, "BAD_FILE"),
        (ask("/etc/passwd"), 3, "BAD_FILE"),
        (ask("logs"), 3, "BAD_FILE"),
        (ask("pipe"), 3, "BAD_FILE"),
        (ask("link"), 3, "BAD_FILE"),
        (ask("up/secret"), 3, "BAD_FILE"),
    ],
)
def test_read_of_what_is_not_a_file_inside_is_refused(
    paths: Paths, request_: ReadFile, live: int, reason: str
) -> None:
    sandbox = paths.sandbox("f1", "t1", 3)
    os.mkfifo(sandbox / "pipe")
    (sandbox / "link").symlink_to("/etc/passwd")
    (sandbox / "up").symlink_to("..")
    with pytest.raises(UnreadableFile) as caught:
        read_chunk(paths, request_, live)
    assert caught.value.reason == reason


def test_directories_are_listed_by_name_without_following_links(paths: Paths) -> None:
    sandbox = paths.sandbox("f1", "t1", 3)
    (sandbox / "link").symlink_to("/etc")
    found = list_files(paths, ListFiles(7, "f1", "t1"))
    assert [(each.name, each.kind) for each in found.files] == [
        ("link", "link"),
        ("logs", "directory"),
        ("stdout", "file"),
    ]
    assert [each.name for each in list_files(paths, ListFiles(7, "f1", "t1", "logs")).files] == [
        "a"
    ]
    assert list_files(paths, ListFiles(7, "f1", "t1", "", "logs")).files[0].name == "stdout"
    for path in ("link", "..", "logs/../..", "/etc", "stdout"):
        with pytest.raises(UnreadableFile):
            list_files(paths, ListFiles(7, "f1", "t1", path))


@needs_root
def test_file_of_another_user_linked_into_the_sandbox_is_not_read(
    paths: Paths, tmp_path: Path
) -> None:
    sandbox = paths.sandbox("f1", "t1", 3)
    os.chown(sandbox, 65534, 65534)
    (tmp_path / "secret").write_text("secret")
    os.link(tmp_path / "secret", sandbox / "mine")
    with pytest.raises(UnreadableFile, match="another user's"):
        read_chunk(paths, ask("mine"), 3)


def test_output_that_is_not_there_yet_is_empty(paths: Paths) -> None:
    assert not read_chunk(paths, ask("stderr"), 3).is_final
    assert read_chunk(paths, ask("stderr"), 0).is_final


def test_output_of_an_earlier_launch_is_not_that_of_the_live_one(paths: Paths) -> None:
    chunk = read_chunk(paths, ask(), 4)
    assert (chunk.content, chunk.is_final) == (b"", False)


def test_volumes_are_seen_where_the_task_has_them(paths: Paths) -> None:
    life = CoreHarness()
    life.give(KeepVolume(Volume("v", 1, "r1", "web", 1 << 20)))
    mount = Mount("v", "in/data")
    launch = launch_of(3, "t1")
    description = replace(launch.description, volumes=(mount,))
    life.give(AcceptLaunch(replace(launch, description=description)))
    volume = paths.volume("v", 1)
    volume.mkdir(parents=True)
    (volume / "kept").write_bytes(b"kept")
    places = find_volumes(life.state, 3)
    assert read_chunk(paths, ask("in/data/kept"), 3, places).content == b"kept"
    listed = list_files(paths, ListFiles(7, "f1", "t1", "in/data/"), places)
    assert [each.name for each in listed.files] == ["kept"]
    assert list_files(paths, ListFiles(7, "f1", "t1"), places).files[0].name == "logs"
    assert find_volumes(life.state, 0) == {}


def test_list_of_very_many_files_takes_little_memory(
    paths: Paths, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.rpc.sandbox_files.FILES_MAX", 10)
    for number in range(3000):
        (paths.sandbox("f1", "t1", 3) / "logs" / f"{number:0200}").touch()
    tracemalloc.start()
    found = list_files(paths, ListFiles(7, "f1", "t1", "logs"))
    peak_bytes = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert (len(found.files), found.is_more) == (10, True)
    assert peak_bytes < 300_000  # the names alone are 750,000
