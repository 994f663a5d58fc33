"""A real cluster with a services scheduler, on which the tests use `quorate stateful`."""

import pytest

from tests.integration.stateful.harness import stateful_cluster
from tests.support.hadoop import private_network


@pytest.fixture
def sets(tmp_path):
    # Storm listens on all addresses, so the systems get a network that has only a loopback device.
    with private_network(), stateful_cluster(tmp_path, agents=4) as running:
        yield running
