"""What tasks write stays within its bounds, and nothing else is cut."""

import os
from pathlib import Path

import pytest

from agent.containerizer.runtime_dir import LaunchSpec, take_claim, write_spec
from agent.containerizer.supervisor.log_trim import (
    BLOCK_BYTES,
    HOLE_BYTES,
    LogTrimmer,
    trim_outputs,
)
from agent.paths import Paths
from agent.rpc.sandbox_files import read_chunk
from protocol.messages.operator import ReadFile

MIB = 1 << 20
LINE = b"0123456789abcde\n"


@pytest.fixture
def sandbox(tmp_path: Path) -> Path:
    sandbox = Paths(str(tmp_path)).sandbox("f1", "t1", 1)
    sandbox.mkdir(parents=True)
    return sandbox


def taken(path: Path) -> int:
    return path.stat().st_blocks * BLOCK_BYTES


def test_newest_part_is_kept_at_its_offsets(sandbox: Path) -> None:
    stdout = sandbox / "stdout"
    stdout.write_bytes(LINE * (4 * MIB // len(LINE)) + b"last\n")
    written, room = trim_outputs(str(sandbox), MIB)
    assert written == 4 * MIB + 5
    assert 0 < room <= MIB
    assert taken(stdout) <= MIB
    assert stdout.stat().st_size == written
    with stdout.open("ab") as file:
        file.write(b"more\n")
    paths = Paths(str(sandbox.parent.parent.parent))
    chunk = read_chunk(paths, ReadFile(0, "f1", "t1", "stdout", 0, 64), 1)
    assert chunk.content.startswith(LINE)  # from the first whole line that is kept
    assert 3 * MIB < chunk.next < written
    chunk = read_chunk(paths, ReadFile(0, "f1", "t1", "stdout", written - 5, 64), 1)
    assert (chunk.content, chunk.next) == (b"last\nmore\n", written + 5)


def test_what_is_kept_holds_nothing_that_was_not_written(sandbox: Path) -> None:
    """Zeros, where part of a block is given back."""
    stdout = sandbox / "stdout"
    stdout.write_bytes(LINE * (4 * MIB // len(LINE)) + b"last\n")
    trim_outputs(str(sandbox), MIB)
    with stdout.open("rb") as file:
        begin = os.lseek(file.fileno(), 0, os.SEEK_DATA)
    paths = Paths(str(sandbox.parent.parent.parent))
    chunk = read_chunk(paths, ReadFile(0, "f1", "t1", "stdout", begin, 64), 1)
    assert chunk.content == 4 * LINE


def test_output_that_is_given_back_while_it_is_read_is_read_behind_that(
    sandbox: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (sandbox / "stdout").write_bytes(LINE * (4 * MIB // len(LINE)))
    pread = os.pread

    def read(*arguments: int) -> bytes:
        trim_outputs(str(sandbox), MIB)
        return pread(*arguments)

    monkeypatch.setattr("agent.rpc.sandbox_files.os.pread", read)
    paths = Paths(str(sandbox.parent.parent.parent))
    chunk = read_chunk(paths, ReadFile(0, "f1", "t1", "stdout", 0, 64), 1)
    assert chunk.content == 3 * LINE  # from the first whole one
    assert chunk.next > 3 * MIB


def test_little_that_is_kept_is_not_too_long_once_it_is_trimmed(sandbox: Path) -> None:
    """Else it would be trimmed again and again, and nothing given back."""
    for written in range(MIB, MIB + HOLE_BYTES, 16 << 10):
        (sandbox / "stdout").write_bytes(bytes(written))
        assert trim_outputs(str(sandbox), 2 * HOLE_BYTES)[1] > 0


def test_short_output_is_left_alone(sandbox: Path) -> None:
    (sandbox / "stderr").write_bytes(LINE)
    assert trim_outputs(str(sandbox), MIB)[0] == len(LINE)
    assert (sandbox / "stderr").read_bytes() == LINE


def test_what_a_task_puts_in_the_place_of_its_output_is_not_cut(
    sandbox: Path, tmp_path: Path
) -> None:
    victim = tmp_path / "victim"
    victim.write_bytes(bytes(3 * MIB).replace(b"\0", b"x"))
    os.link(victim, sandbox / "stdout")
    (sandbox / "stderr").symlink_to(victim)
    before = taken(victim)
    trim_outputs(str(sandbox), MIB)
    assert taken(victim) == before


def test_container_runs_as_long_as_somebody_supervises_it(tmp_path: Path, sandbox: Path) -> None:
    directory = tmp_path / "containers" / "1"
    directory.mkdir(parents=True)
    write_spec(
        str(directory), LaunchSpec("1", ["true"], {}, str(sandbox), 0, 0, 0, "", "", False, {})
    )
    supervisor = take_claim(str(directory))
    trimmer = LogTrimmer(str(directory.parent))
    trimmer.sweep()
    assert trimmer.has_running
    os.close(supervisor)  # as when somebody killed it: nobody will say how the container ends
    assert not trimmer.has_running
