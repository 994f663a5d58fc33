"""A simulated cluster whose masters export metrics."""

import pytest

from tests.unit.master.metrics.harness import MonitoredCluster


@pytest.fixture
def cluster(tmp_path):
    """A leader with the framework `shop` in the role `web`, and no agents yet."""
    made = MonitoredCluster(tmp_path)
    made.subscribe()
    yield made
    made.close()
