"""Containers that are started only so that the next ones start sooner."""

import subprocess
import sys
from pathlib import Path

from tests.support.containers import needs_root

REHEARSE = """
import os, signal, sys
from pathlib import Path
from agent.containerizer.linux.template_namespaces import create_template
from agent.containerizer.rehearsal import STAGE, rehearse
from agent.containerizer.supervisor.supervisor import LauncherState, Supervisor

known = LauncherState("", "0", create_template(sys.argv[1])[0])
signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # as in the nursery
ends = []  # in memory that the supervisor borrows
Supervisor._record = lambda supervisor, record: ends.append(record)
before = Path("/proc/self/mountinfo").read_text(), set(os.listdir("/proc/self/fd"))
rehearse(known)
print(ends[0].exit_code, ends[0].failed_step or "ran")
print(before == (Path("/proc/self/mountinfo").read_text(), set(os.listdir("/proc/self/fd"))))
try:
    os.wait()
except ChildProcessError:  # once none is left, for the kernel reaps them
    print(len(ends))
"""


@needs_root
def test_rehearsed_container_runs_and_leaves_nothing(tmp_path: Path) -> None:
    command = [sys.executable, "-c", REHEARSE, str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.stdout.splitlines() == ["0 ran", "True", "1"], done.stderr
