"""Export a revision of Quorate, and collect the wheels that pip needs to install it offline."""

import os
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from tests.support.third_party import cached, run_installer

ROOT = Path(__file__).parents[2]


def export(revision, directory):
    """Make the directory a git repository with the revision's files. None is the working tree."""
    directory.mkdir(parents=True)
    if revision is None:
        for name in _git(ROOT, "ls-files", "-coz", "--exclude-standard").decode().split("\0"):
            if (ROOT / name).is_file():
                (directory / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, directory / name)
    else:
        archive = _git(ROOT, "archive", "--end-of-options", revision)
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    _git(directory, "init", "-q")
    _git(directory, "add", "--force", ".")
    identity = ("-c", "user.name=tests", "-c", "user.email=tests@example.com")
    # The version comes from the commit, so two exports of the same files need the same date.
    date = _git(ROOT, "log", "-1", "--format=%cI", revision or "HEAD").decode().strip()
    environment = os.environ | {"GIT_AUTHOR_DATE": date, "GIT_COMMITTER_DATE": date}
    commit = ("commit", "-q", "--no-gpg-sign", "-m", revision or "working tree")
    _git(directory, *identity, *commit, env=environment)


def requirements_of(source):
    """Return the requirements for running and for building the exported project."""
    project = tomllib.loads((source / "pyproject.toml").read_text())
    return project["project"]["dependencies"], project["build-system"]["requires"]


def wheels_of(source):
    """Return a cached directory with a wheel of each direct and indirect requirement."""
    running, building = requirements_of(source)

    def install(directory):
        pip = (sys.executable, "-m", "pip", "wheel", "-q", "--use-pep517")
        run_installer(*pip, "--wheel-dir", directory, *running, *building)

    return cached("hosts-wheels", (running, building), install)


def _git(directory, *arguments, env=None):
    return subprocess.check_output(["git", "-C", directory, *arguments], env=env)
