"""An executor written with pymesos runs under the shim of a real agent."""

import base64
import io
import tarfile

import pytest

from tests.support.mesos import Scheduler, mesos_cluster, scalar, task_info
from tests.support.mesos_clients import python_with_clients

pytestmark = pytest.mark.long

PROGRAM = b"""
import os
from pymesos import Executor, MesosExecutorDriver, encode_data

os.environ.pop("MESOS_EXECUTOR_AUTHENTICATION_TOKEN")

class Counter(Executor):
    def launchTask(self, driver, task):
        for number in range(50 if task["name"] == "burst" else 1):
            status = {"task_id": task["task_id"], "state": "TASK_RUNNING"}
            driver.sendStatusUpdate({**status, "data": encode_data(b"%d" % number)})
        if task["name"] == "burst":
            driver.sendStatusUpdate({"task_id": task["task_id"], "state": "TASK_FINISHED"})

    def frameworkMessage(self, driver, message):
        os._exit(3)

MesosExecutorDriver(Counter()).run()
"""


def pack_executor(path):
    """Pack the program with the libraries, which also work without their compiled parts."""
    [packages] = python_with_clients().parents[1].glob("lib/python3.8/site-packages")
    with tarfile.open(path, "w") as archive:
        for name in ("pymesos", "http_parser", "addict", "six.py"):
            archive.add(packages / name, name)
        member = tarfile.TarInfo("counter.py")
        member.size = len(PROGRAM)
        archive.addfile(member, io.BytesIO(PROGRAM))
    return str(path)


def test_burst_survives_an_agent_restart_and_the_exit_is_reported(tmp_path, shelf):
    uris = [{"value": pack_executor(shelf / "counter.tar")}]
    executor = {
        "executor_id": {"value": "counter"},
        "command": {"value": "exec $QUORATE_PYTHON counter.py", "uris": uris},
        "resources": [scalar("cpus", 0.5)],
    }
    with (
        mesos_cluster(tmp_path, anonymous="framework") as cluster,
        Scheduler(cluster.gateways[0]) as scheduler,
    ):
        offer = scheduler.offer()
        tasks = [task_info(offer, name, executor=executor, name=name) for name in ("burst", "idle")]
        scheduler.launch(offer, *tasks)
        scheduler.reach("idle", "TASK_RUNNING")
        for number in range(50):
            if number == 10:
                cluster.embedded.agents[0].kill()
                cluster.embedded.agents[0].start()
            status = scheduler.reach("burst", "TASK_RUNNING")
            assert base64.b64decode(status["data"]) == b"%d" % number
        scheduler.reach("burst", "TASK_FINISHED")
        ids = {"agent_id": offer["agent_id"], "executor_id": executor["executor_id"]}
        scheduler.call("MESSAGE", data="", **ids)
        assert scheduler.reach("idle", "TASK_FAILED")["reason"] == "REASON_EXECUTOR_TERMINATED"
        assert scheduler.event("FAILURE")["status"] == 3 << 8
