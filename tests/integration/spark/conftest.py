"""Fixtures of the Spark tests."""

import pytest

from quorate.cli.dev.processes import free_ports
from tests.support.mesos import mesos_cluster
from tests.support.spark import RESOURCES


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("spark")
    # Clusters of parallel tests share the host's ports, and Spark binds the ones that it is given.
    options = {"anonymous": "framework", "task_ports_from": free_ports(1)[0]}
    with mesos_cluster(directory, resources=RESOURCES, **options) as running:
        yield running
