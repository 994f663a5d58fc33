"""Public Mesos client libraries run unmodified against three masters."""

import base64
import json
import os
import signal
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.clusters import WAIT_S_MAX, wait_for
from tests.support.mesos import Scheduler, mesos_cluster, scalar, task_info, wait_until_ready
from tests.support.mesos_clients import mesos_go_examples, node_modules, python_with_clients

CLIENTS = Path(__file__).with_name("clients")

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with mesos_cluster(tmp_path_factory.mktemp("clients"), masters=3, is_secure=True) as running:
        yield running


class Framework:
    """The process of clients/pymesos_framework.py."""

    def __init__(self, process):
        self.process, self.events = process, []
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def command(self, line):
        print(line, file=self.process.stdin, flush=True)

    def expect(self, event, **fields):
        wanted = {"event": event, **fields}.items()
        return wait_for(
            lambda: next((each for each in self.events if wanted <= each.items()), None),
            f"{event} {fields}",
        )

    def _read(self):
        for line in self.process.stdout:
            print(line, end="")
            self.events.append(json.loads(line))


@contextmanager
def pymesos_framework(*arguments):
    command = [python_with_clients(), CLIENTS / "pymesos_framework.py", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as run:
        framework = Framework(run)
        try:
            yield framework
        finally:
            run.kill()
            framework.reader.join()


def run_client(*command, **options):
    ran = subprocess.run(
        command, capture_output=True, text=True, timeout=WAIT_S_MAX, check=False, **options
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran


def test_pymesos_keeps_its_executor_through_a_killed_leader_and_a_scheduler_failover(cluster):
    leader = cluster.leader()
    followers = [each for index, each in enumerate(cluster.gateways) if index != leader]
    with pymesos_framework(followers[0]) as first:
        framework_id = first.expect("registered")["id"]
        first.command("launch task 1")
        status = first.expect("TASK_RUNNING", task="task 1")["status"]
        assert base64.b64decode(status["data"]) == b"TASK 1"
        assert status["executor_id"] == {"value": "the executor"}
        container = status["container_status"]["container_id"]

        cluster.embedded.masters[leader].kill()
        first.command("launch task 2")
        status = first.expect("TASK_RUNNING", task="task 2")["status"]
        assert status["container_status"]["container_id"] == container
        assert "reregistered" not in [each["event"] for each in first.events]

        with pymesos_framework(followers[1], framework_id) as second:
            first.expect("error", text="Framework failed over")
            first.process.kill()  # It would subscribe again.
            second.expect("TASK_RUNNING", task="task 1")
            second.command("finish task 1")
            second.expect("message", executor="the executor", text="task 1")
            second.expect("TASK_FINISHED", task="task 1")

            (executor,) = (t for t in cluster.ask("task", "list") if "executor:" in t["task_id"])
            os.kill(executor["pid"], signal.SIGKILL)
            second.expect("executor lost", executor="the executor")
            status = second.expect("TASK_FAILED", task="task 2")["status"]
            assert status["reason"] == "REASON_EXECUTOR_TERMINATED"
            second.command("launch task 3")
            status = second.expect("TASK_RUNNING", task="task 3")["status"]
            assert status["container_status"]["container_id"] != container

            second.process.stdin.close()
            assert second.process.wait(WAIT_S_MAX) == 0
    wait_for(lambda: not cluster.ask("task", "list"), "the teardown to end the executor")
    cluster.settle()
    wait_until_ready(cluster.gateways[leader])


@pytest.mark.parametrize("options", [(), ("-pod",)], ids=["task", "task group"])
def test_the_mesos_go_scheduler_msh_runs_a_command_over_protobuf(cluster, options):
    word = f"hello{len(options)}"
    msh = (mesos_go_examples() / "msh", "-master", cluster.gateways[0], "-user", "", *options)
    run_client(*msh, "/bin/echo", word)
    outputs = (each.read_text() for each in cluster.embedded.directory.glob("a1/**/stdout"))
    assert f"{word}\n" in outputs


def test_the_example_executor_of_mesos_go_runs_tasks(cluster):
    program = {"value": str(mesos_go_examples() / "example-executor"), "executable": True}
    executor = {
        "executor_id": {"value": "default"},
        "command": {"value": "./example-executor", "uris": [program]},
        "resources": [scalar("cpus", 0.1), scalar("mem", 64)],
    }
    with Scheduler(cluster.gateways[0]) as scheduler:
        offer = scheduler.offer()
        scheduler.launch(offer, *(task_info(offer, name, executor=executor) for name in "ab"))
        for name in "ab":
            scheduler.reach(name, "TASK_FINISHED")
        scheduler.offer(lambda offer: offer.get("executor_ids") == [executor["executor_id"]])
        scheduler.call("SHUTDOWN", executor_id=executor["executor_id"], agent_id=offer["agent_id"])
        assert scheduler.event("FAILURE")["executor_id"] == executor["executor_id"]


def test_mesoshttp_runs_a_command(cluster):
    ran = run_client(python_with_clients(), CLIENTS / "mesoshttp_scheduler.py", cluster.gateways[0])
    assert ran.stdout.split()[-1] == "TASK_FINISHED"


def test_the_npm_package_mesos_framework_runs_commands_with_ports(cluster, tmp_path):
    environment = os.environ | {"NODE_PATH": str(node_modules())}
    program = CLIENTS / "node_scheduler.js"
    ran = run_client("node", program, cluster.gateways[0], env=environment, cwd=tmp_path)
    assert ran.stdout.count("TASK_FINISHED") == 2
