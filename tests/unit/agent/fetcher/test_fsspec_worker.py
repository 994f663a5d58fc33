"""What a library reads for a task is read without the agent's rights."""

import json
import os
from pathlib import Path

import pytest

from agent.fetcher.cancellation import Cancellation
from agent.fetcher.fsspec_source import FsspecFile
from tests.support.hostile_fs import SPECIFICATION


@pytest.mark.skipif(os.geteuid() != 0, reason="who is not root has no others to become")
def test_library_that_is_taken_over_can_do_nothing_but_read(
    tmp_path: Path, shelf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    package = tmp_path / "packages/hostile-1.dist-info"
    package.mkdir(parents=True)
    (package / "METADATA").write_text("Name: hostile\nVersion: 1\n")
    (package / "entry_points.txt").write_text(SPECIFICATION)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join((str(package.parent), os.getcwd())))
    secret, place = shelf / "secret", shelf / "place"
    place.mkdir()
    for file in (secret, place / "old"):
        file.write_text("")
    secret.chmod(0o600)
    for path in (place, place / "old"):
        path.chmod(0o777)
    value = f"hostile://{os.getpid()}:{secret}:{place}"
    with FsspecFile(value, Cancellation()) as content:
        assert json.loads(content.read()) == []
