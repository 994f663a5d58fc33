"""Dask for tests, from PyPI."""

import sys

from tests.support.third_party import cached, require_programs, run_installer

SYSTEM_PYTHON = "/usr/bin/python3"  # Tasks cannot read an interpreter in a home directory.
DASK = ("dask==2026.8.0", "distributed==2026.8.0")


def dask_home():
    """Return a virtual environment with Dask's scheduler, worker and client."""
    require_programs(SYSTEM_PYTHON)

    def install(directory):
        run_installer(SYSTEM_PYTHON, "-m", "venv", "--without-pip", directory)
        pip = (sys.executable, "-m", "pip", "--python", directory / "bin/python")
        run_installer(*pip, "install", "-q", *DASK)

    return cached("dask", (SYSTEM_PYTHON, *DASK), install)
