"""What tasks may have on disk, of files and of what they say."""

from pathlib import Path

import pytest

from protocol.messages.agent import Launch, LaunchTasks
from protocol.messages.values import TaskDescription, TaskReason, TaskState
from protocol.resources import parse_resources
from tests.integration.cluster.test_agent import play
from tests.support.scripted_master import AgentProcess, ScriptedMaster


def test_task_over_its_disk_ends_and_hears_why(tmp_path: Path) -> None:
    async def scene(master: ScriptedMaster, agent: AgentProcess) -> None:
        told = await master.registration()
        if "disk:measured" not in told.isolation:
            pytest.skip("the kernel limits disk here; a guest's does in tests/faults")
        script = "exec 3> file; rm file; head -c 5000000 /dev/urandom >&3; exec sleep 100"
        resources = parse_resources("cpus:0.1;mem:64MiB;disk:1MiB")
        task = TaskDescription("t1", command=("/bin/sh", "-c", script), resources=resources)
        master.send(LaunchTasks((Launch(1, "f1", "web", task),)))
        failed = await master.status(1, TaskState.FAILED)
        assert failed.reason is TaskReason.DISK_LIMIT
        assert "MiB on disk, more than its 1 MiB" in failed.message

    play(tmp_path, scene, "--set", "disk_interval_s=0.2")


def test_task_may_say_more_than_its_disk_holds(tmp_path: Path) -> None:
    script = """
        for number in 1 2 3 4 5 6 7 8 9 10 11 12; do
            head -c 1000000 /dev/urandom
            until [ $(stat -c %b stdout) -lt 4000 ]; do sleep 0.05; done
        done
    """

    async def scene(master: ScriptedMaster, agent: AgentProcess) -> None:
        await master.registration()
        resources = parse_resources("cpus:0.1;mem:64MiB;disk:8MiB")
        task = TaskDescription("t1", command=("/bin/sh", "-c", script), resources=resources)
        master.send(LaunchTasks((Launch(1, "f1", "web", task),)))
        await master.status(1, TaskState.FINISHED)

    play(tmp_path, scene, "--set", "disk_interval_s=0.2")
