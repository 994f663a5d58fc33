"""Dask for tests, from PyPI."""

from tests.support.third_party import python_environment


def dask_home():
    """Return a virtual environment with Dask's scheduler, worker and client."""
    return python_environment("dask", "distributed==2026.8.0")
