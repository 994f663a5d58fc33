"""A refused bind is recognized in the error messages of common runtimes."""

import os
from pathlib import Path

import pytest

from agent.tasks.refused_bind import explain_refused_bind
from protocol.messages.values import TaskDescription
from protocol.resources import parse_resources

TASK = TaskDescription(command=("./app",), resources=parse_resources("ports:[31000-31001]"))


@pytest.mark.parametrize(
    ("output", "is_refused"),
    [
        ("listen tcp :8080: bind: operation not permitted", True),
        ("Error: listen EPERM: operation not permitted 0.0.0.0:3000", True),
        ("java.net.SocketException: Operation not permitted", True),
        ("chown: changing ownership of 'report': Operation not permitted", False),
        ("bind: address already in use", False),
    ],
)
def test_output_is_classified(tmp_path: Path, output: str, is_refused: bool) -> None:
    (tmp_path / "stderr").write_text("earlier output\n" * 10_000 + output)
    assert ("31000-31001" in explain_refused_bind(TASK, tmp_path, is_restricted=True)) == is_refused


def test_links_and_pipes_are_not_read(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("bind: operation not permitted")
    (tmp_path / "stderr").symlink_to(tmp_path / "secret")
    os.mkfifo(tmp_path / "stdout")
    assert explain_refused_bind(TASK, tmp_path, is_restricted=True) == ""


def test_refused_socket_names_32_bit_programs(tmp_path: Path) -> None:
    (tmp_path / "stderr").write_text("listen tcp :31000: socket: operation not permitted")
    assert "32-bit" in explain_refused_bind(TASK, tmp_path, is_restricted=False)
