"""Runs each test that takes `release` once for every recorded release."""

import fcntl
import os
import subprocess
import tarfile
import tempfile
from pathlib import Path

import pytest

from quorate.cli.dev.processes import kill_leftovers, remove_cgroups

from . import RELEASES
from .deployment import Deployment

RELEASE_COMMIT = "a34e19e"
REPOSITORY = Path(__file__).parents[2]


@pytest.fixture(scope="module", params=RELEASES, ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def data(release, tmp_path):
    """A directory with a fresh copy of the release's data; see `record_data.py`."""
    with tarfile.open(release / "data.tar.xz") as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # new in Python 3.11.4
        tar.extractall(tmp_path)
    return tmp_path


@pytest.fixture
def deployment(data):
    """Starts daemons on `data`. Their addresses are fixed, so concurrent tests take turns."""
    with Path(tempfile.gettempdir(), f"quorate-compat-{os.getuid()}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with Deployment(data) as started:
            yield started
    # An agent's launcher and cgroups outlive the agent on purpose.
    kill_leftovers(data)
    remove_cgroups(data / "agent")


@pytest.fixture(scope="session")
def release_source(tmp_path_factory):
    """A directory with the source of the last release."""
    command = ["git", "-C", REPOSITORY, "archive", RELEASE_COMMIT]
    try:
        archive = subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(f"commit {RELEASE_COMMIT} is not available: this needs a full git clone")
    directory = tmp_path_factory.mktemp("release")
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    return directory
