"""Agents in delegated v1 cgroups. tests/faults/agent/test_cgroup_v2.py has the same for v2."""

import subprocess
import sys

import pytest

from tests.faults.programs import delegated_agents
from tests.support.containers import needs_root
from tests.support.runtimes import find_program, find_runtime

pytestmark = [
    needs_root,
    pytest.mark.skipif(
        len(delegated_agents.MOUNTS.limiting_points) < 3,
        reason="needs the cpu, memory and pids controllers of cgroup v1",
    ),
]
BELOW_THE_AGENT = f"quorate/TREE/new {64 << 20}"


@pytest.fixture(scope="module")
def found(tmp_path_factory):
    runtime = "runc" if find_program("runc") else ""
    directory = tmp_path_factory.mktemp("delegated")
    command = [sys.executable, "-m", delegated_agents.__name__, directory, runtime]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert (done.returncode, "Traceback" in done.stderr) == (0, False), done.stderr
    return dict(line.partition(" ")[::2] for line in done.stdout.splitlines())


@pytest.mark.parametrize("scenario", ["delegated", "unprivileged", "contained"])
def test_tasks_are_limited_below_the_agents_cgroup(found, scenario):
    assert found[scenario] == BELOW_THE_AGENT


def test_task_in_the_earlier_place_is_adopted_resized_killed_and_removed(found):
    assert found["earlier"] == f"True True {192 << 20} 9"
    assert found["left"] == "[]"


def test_runtime_uses_the_delegated_cgroup(found):
    find_runtime("runc")
    assert found["runtime"] == BELOW_THE_AGENT
