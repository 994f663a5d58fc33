"""The v1 scheduler API of a real cluster with TLS and access rules."""

import os
import signal

import pytest

from tests.support.clusters import wait_for
from tests.support.mesos import (
    SCHEDULER_PATH,
    Scheduler,
    basic,
    mesos_cluster,
    request,
    scalar,
    task_info,
    wait_until_ready,
)
from tests.support.secure_cluster import add_user

SLEEP = "exec sleep 600"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with mesos_cluster(tmp_path_factory.mktemp("scheduler"), is_secure=True) as running:
        yield running


@pytest.fixture
def scheduler(cluster):
    with Scheduler(cluster.gateways[0]) as subscribed:
        yield subscribed


def test_a_command_task_runs_and_reports_each_status_in_order(scheduler):
    assert scheduler.take(lambda event: True) == {"type": "HEARTBEAT"}
    offer = scheduler.offer()
    assert scalar("cpus", 4, role="*", allocation_info={"role": "*"}) in offer["resources"]
    command = 'test "$MESOS_SANDBOX" = "$PWD" && test "$MESOS_EXECUTOR_ID" = "a task/1"'
    scheduler.launch(offer, task_info(offer, "a task/1", command))
    running = scheduler.reach("a task/1", "TASK_RUNNING")
    assert running["agent_id"] == offer["agent_id"]
    assert running["executor_id"] == {"value": "a task/1"}
    assert scheduler.reach("a task/1", "TASK_FINISHED")["source"] == "SOURCE_EXECUTOR"
