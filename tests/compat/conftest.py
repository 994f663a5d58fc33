"""Runs each test that takes `release` once for every recorded release."""

import subprocess
import tomllib
from pathlib import Path

import pytest

from . import RELEASES
from .archives import extract
from .deployment import exclusive_deployment

REPOSITORY = Path(__file__).parents[2]


@pytest.fixture(scope="module", params=RELEASES, ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def data(release, tmp_path):
    """A directory with a fresh copy of the release's data; see `record_data.py`."""
    return extract(release / "data.tar.xz", tmp_path)


@pytest.fixture
def deployment(data):
    """Starts daemons on `data`."""
    with exclusive_deployment(data) as started:
        yield started


@pytest.fixture(scope="module")
def release_source(release, tmp_path_factory):
    """A directory with the source of the release."""
    commit = tomllib.loads((release / "roots.toml").read_text())["commit"]
    command = ["git", "-C", REPOSITORY, "archive", commit]
    try:
        archive = subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(f"commit {commit} is not available: this needs a full git clone")
    directory = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    return directory
