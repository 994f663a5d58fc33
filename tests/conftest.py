"""Options and fixtures for all tests. Property-based tests are seeded."""

import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog
from hypothesis import HealthCheck, settings

from quorate.cli.dev import processes
from tests.support import effort

settings.register_profile(
    "quorate", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("quorate")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--long",
        action="store_true",
        help="Run the long campaigns: more seeds, more repetitions and longer faults.",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Apply `--long`, and give each parallel worker its own range of ports."""
    if config.getoption("--long"):
        os.environ[effort.VARIABLE] = "1"
    if beside := getattr(config, "workerinput", None):
        place = int(beside["workerid"].removeprefix("gw"))
        processes.PORTS = processes.PORTS[place :: beside["workercount"]]


@pytest.fixture(scope="module")
def shelf() -> Iterator[Path]:
    """A directory whose files everybody may read, as tasks do: pytest's are for its user alone."""
    with tempfile.TemporaryDirectory(prefix="quorate-") as path:
        Path(path).chmod(0o755)
        yield Path(path)


@pytest.fixture(autouse=True)
def unchanged_logging() -> Iterator[None]:
    """What a test or the program under test makes of logging ends with it."""
    structlog.reset_defaults()
    yield
    structlog.reset_defaults()
