"""Install the third-party systems that tests run, once, in a cache outside the repository.

Each function returns a directory, and skips the test with the installer's message if the software
cannot be installed. `QUORATE_TEST_CACHE` moves the cache.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

# Tasks that run as another user must be able to read the cache, so root does not use its home.
DEFAULT_CACHE = "/var/cache/quorate-tests" if os.geteuid() == 0 else "~/.cache/quorate-tests"
CACHE = Path(os.environ.get("QUORATE_TEST_CACHE", DEFAULT_CACHE)).expanduser()
INSTALL_TIMEOUT_S = 900
COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"


def require_programs(*names):
    """Skip the test unless all the programs are on the PATH."""
    if missing := [name for name in names if not shutil.which(name)]:
        pytest.skip(f"needs {' and '.join(missing)} on the PATH")


def run_installer(*command, **options):
    """Run one step of an installation. Raises: CalledProcessError, TimeoutExpired."""
    options = {"capture_output": True, "text": True, "timeout": INSTALL_TIMEOUT_S} | options
    subprocess.run([str(word) for word in command], check=True, **options)


def cached(name, version, install):
    """Return the directory that `install(directory)` has filled for this name and version."""
    digest = hashlib.sha256(repr(version).encode()).hexdigest()[:8]
    directory = CACHE / f"{name}-{digest}"
    marker = directory / ".installed"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not marker.exists():
            shutil.rmtree(directory, ignore_errors=True)
            try:
                install(directory)
            except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
                output = f"{error.stdout or ''}{error.stderr or ''}"[-1000:]
                pytest.skip(f"{name} could not be installed: {output}")
            marker.touch()
    return directory


def python_environment(name, *requirements):
    """Return a virtual environment with the pinned requirements from PyPI."""

    def install(directory):
        run_installer(sys.executable, "-m", "venv", directory)
        run_installer(directory / "bin/python", "-m", "pip", "install", "-q", *requirements)

    return cached(name, requirements, install)


def conda_environment(name, *packages):
    """Return an environment with the packages from conda-forge."""
    require_programs("micromamba")

    def install(directory):
        run_installer("micromamba", "create", "-qy", "-p", directory, "-cconda-forge", *packages)

    return cached(name, packages, install)


def copy_maven_artifacts(directory, *artifacts):
    """Copy each `group:artifact:version` and its run-time dependencies into the directory."""
    template = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
    dependencies = "".join(
        f"<dependency>{template.format(*each.split(':'))}</dependency>" for each in artifacts
    )
    directory.mkdir(parents=True, exist_ok=True)
    project = directory / "pom.xml"
    project.write_text(
        f"<project><modelVersion>4.0.0</modelVersion>{template.format('tests', 'jars', '1')}"
        f"<dependencies>{dependencies}</dependencies></project>"
    )
    options = (f"-DoutputDirectory={directory}", "-DincludeScope=runtime")
    run_installer("mvn", "-q", "-B", "-f", project, COPY_DEPENDENCIES, *options)
    project.unlink()


def maven_jars(name, *artifacts):
    """Return a directory with the artifacts and their dependencies from Maven Central."""
    require_programs("java", "mvn")
    return cached(name, artifacts, lambda directory: copy_maven_artifacts(directory, *artifacts))
