import pytest

from tests.support.mesos import mesos_cluster

RESOURCES = "cpus:3;mem:3GiB;disk:4GiB"  # There is room for a driver and two executors.


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("spark")
    with mesos_cluster(directory, resources=RESOURCES, anonymous="framework") as running:
        yield running
