"""Shared fixtures of the tests of the apply loop, the log and its members."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from rlog.storage.lmdb_store import Store
from tests.unit.rlog.apply.harness import House
from tests.unit.rlog.storage.harness import open_store
from tests.unit.rlog.virtual_members import NAMES, Cluster


@pytest.fixture
def house() -> Iterator[House]:
    with capture_logs():
        house = House()
        yield house
        house.io.close()


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Store]:
    opened = [open_store(tmp_path)]
    yield opened[0]
    opened[0].close()


@pytest.fixture(params=[0.0, 60.0], ids=["written by threads", "written in place"])
def cluster(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    made = Cluster(tmp_path, request.param)
    yield made
    made.close()


@pytest.fixture
def three(cluster: Cluster) -> Cluster:
    for name in NAMES:
        cluster.add(name)
    return cluster
