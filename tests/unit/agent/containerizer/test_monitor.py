"""What a supervisor goes on as: it sees the end of a task and says it, with little memory."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from agent.containerizer import runtime_dir
from agent.containerizer.monitor import INSTRUCTIONS
from agent.containerizer.runtime_dir import ExitRecord
from tests.support.clusters import wait_for

pytestmark = pytest.mark.skipif(
    os.uname().machine not in INSTRUCTIONS, reason="no monitor is known for this machine"
)
GO_ON = """
import os, sys
from subprocess import Popen
from agent.containerizer import records
from agent.containerizer.supervisor.log_forwarder import HANDLES, Carrier, open_pipe
from agent.containerizer.cgroup_setup import CgroupPaths
from agent.containerizer.monitor import become_monitor, make_monitor
from agent.containerizer.linux.namespaces import block_signals

directory, command = sys.argv[1:]
block_signals(is_all=True)
reading, writing = zip(open_pipe(), open_pipe())
files = [os.open(f"{directory}/{name}", os.O_CREAT | os.O_WRONLY) for name in ("out", "errors")]
held, lifeline = os.pipe()
init = Popen(["sleep", "3600"], pass_fds=[lifeline])  # in place of a pid 1: the task reads its end
task = Popen(["sh", "-c", command], stdin=held, stdout=writing[0], stderr=writing[1])
for each in (*writing, held, lifeline):
    os.close(each)
claim = records.take_claim(directory)
records.prepare_claim(claim, task.pid, init.pid)
places = CgroupPaths([], "", "", tuple(f"{directory}/{name}" for name in ("times", "peak", "kills")))
carrier = Carrier(-1, HANDLES.pack(*reading, *files), places)
become_monitor(make_monitor(), claim, directory, carrier)
"""
Start = Callable[[str], subprocess.Popen[bytes]]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    made = tmp_path / "containers" / "c"
    made.mkdir(parents=True)
    (made / "out").touch()
    return made


@pytest.fixture
def start(directory: Path) -> Iterator[Start]:
    """Return what has a monitor wait for a command."""
    started: list[subprocess.Popen[bytes]] = []

    def begin(command: str) -> subprocess.Popen[bytes]:
        started.append(subprocess.Popen([sys.executable, "-c", GO_ON, str(directory), command]))
        return started[-1]

    yield begin
    for each in started:
        each.terminate()
        assert each.wait() == 0


def test_end_is_told_with_what_the_control_groups_say(directory: Path, start: Start) -> None:
    (directory / "times").write_text("usage_usec 5\nuser_usec 3\n")
    (directory / "peak").write_text("7\n")
    (directory / "kills").write_text("oom 3\noom_kill 2\n")
    start("exit 3").wait()
    expected = ExitRecord(exit_code=3, cpu_ns=5000, memory_peak_bytes=7, oom_kills=2)
    assert runtime_dir.read_exit(str(directory)) == expected


def test_end_is_told_with_what_the_task_used_where_no_group_says_it(
    directory: Path, start: Start
) -> None:
    start("kill -9 $$").wait()
    ended = runtime_dir.read_exit(str(directory))
    assert ended is not None
    assert (ended.signal, ended.oom_kills) == (signal.SIGKILL, 0)
    assert ended.memory_peak_bytes > 0


def test_output_is_whole_though_who_carries_it_is_killed(directory: Path, start: Start) -> None:
    gate = directory / "gate"
    os.mkfifo(gate)
    monitor = start(f"echo first; read word < {gate}; echo second; cat; echo last")
    wait_for(lambda: (directory / "out").read_text() == "first\n", "it is carried")
    (first,) = find_carriers(monitor.pid)
    os.kill(first, signal.SIGKILL)
    gate.write_text("go\n")
    wait_for(lambda: find_carriers(monitor.pid) not in ([], [first]), "another one is there")
    assert runtime_dir.read_exit(str(directory)) is None
    monitor.terminate()  # ends pid 1, and so the task
    monitor.wait()
    assert (directory / "out").read_text() == "first\nsecond\nlast\n"
    assert runtime_dir.read_exit(str(directory)) is not None


def find_carriers(monitor: int) -> list[int]:
    """Return who carries output for a monitor."""
    found = []
    for pid in Path(f"/proc/{monitor}/task/{monitor}/children").read_text().split():
        with contextlib.suppress(FileNotFoundError):  # it was one that has just ended
            if Path(f"/proc/{pid}/comm").read_text() == "carrier\n":
                found.append(int(pid))
    return found
