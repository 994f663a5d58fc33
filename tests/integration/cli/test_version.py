"""Each commit builds with a version of its own, however its source was obtained."""

import os
import shutil
import subprocess
import sys
import venv
from importlib import metadata
from pathlib import Path

import pytest
from packaging.version import Version

from protocol.support.version import LAST_RELEASE
from tests.compat import RELEASES

ROOT = Path(__file__).parents[3]
MODULE = "protocol/support/version.py"
FILES = ("pyproject.toml", "README.md", "LICENSE", ".gitattributes", MODULE, "clients/java/pom.xml")
TIME = "2027-01-31T13:00:00+01:00"


def run(directory, *command, **variables):
    arguments = [str(each) for each in command]
    return subprocess.check_output(
        arguments, cwd=directory, env=os.environ | variables, text=True
    ).strip()


def commit(repository, time=TIME):
    """Commit a change, and return the commit's hash."""
    with (repository / "protocol/change.py").open("a") as file:
        file.write("#\n")
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    run(repository, "git", "add", ".")
    run(repository, "git", *identity, "commit", "-qm", "change", GIT_COMMITTER_DATE=time)
    return run(repository, "git", "rev-parse", "HEAD")[:8]


def built_version(directory):
    return run(directory, sys.executable, "-B", "-m", "hatchling", "version")


@pytest.fixture
def repository(tmp_path):
    """A repository with the project's build files, and hardly any of its code."""
    directory = tmp_path / "repository"
    for name in FILES:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, directory / name)
    (directory / "clients/java/src").mkdir()
    (directory / "clients/java/src/Empty.java").touch()
    run(directory, "git", "init", "-q")
    commit(directory, "2027-01-01T00:00:00Z")
    return directory


def test_version_starts_with_the_last_recorded_release():
    assert max(Version(each.name) for each in RELEASES) == Version(LAST_RELEASE)


def test_clone_shallow_clone_and_archive_have_one_version(repository, tmp_path):
    expected = f"{LAST_RELEASE}.post20270131120000+g{commit(repository)}"
    run(tmp_path, "git", "clone", "-q", "--depth", "1", repository.as_uri(), "shallow")
    run(repository, "git", "archive", "--prefix", "archive/", "-o", tmp_path / "a.tar", "HEAD")
    run(tmp_path, "tar", "-xf", "a.tar")
    for name in ("repository", "shallow", "archive"):
        assert built_version(tmp_path / name) == expected
    assert Version(expected) > Version(LAST_RELEASE)


def test_copy_inside_another_repository_is_identified_by_its_content(repository):
    copy = shutil.copytree(repository, repository / "copy", ignore=shutil.ignore_patterns(".git"))
    before = built_version(copy)
    (copy / "protocol/change.py").write_text("")
    after = built_version(copy)
    assert before != after
    assert after.startswith(f"{LAST_RELEASE}+source")


def test_editable_installation_follows_its_clone(repository):
    program = (
        f"import runpy; print(runpy.run_path({str(repository / MODULE)!r})['program_version']())"
    )
    latest = commit(repository)
    assert run(repository, sys.executable, "-c", program).endswith(latest)
    without_git = run(repository, sys.executable, "-c", program, PATH="")
    assert without_git == metadata.version("quorate")


@pytest.mark.long
def test_pip_upgrades_to_a_commit_of_the_same_second(repository, tmp_path):
    venv.create(tmp_path / "venv", with_pip=True)
    python = tmp_path / "venv/bin/python"
    program = "from protocol.support.version import *; print(program_version())"
    for _ in range(2):
        latest = commit(repository)
        run(
            tmp_path,
            python,
            "-m",
            "pip",
            "install",
            "-qU",
            "--no-deps",
            f"git+{repository.as_uri()}",
        )
        assert run(tmp_path, python, "-c", program).endswith(latest)
