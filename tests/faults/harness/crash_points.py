"""An agent whose processes are killed once, at a chosen step of a task's life.

    python -m tests.faults.harness.crash_points FILE AGENT_ARGUMENT...

This runs an agent and restarts it each time it is killed. Each agent is a fork of a process that
has already imported everything, which saves most of the start-up time. FILE holds `step:pid pid`.
The first process to reach the step kills those pids and then itself.

The launcher imports this module too, so it imports only the standard library at the top level.
"""

import functools
import importlib
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any

CONTAINERS = "agent.containerizer"
# The function of each step. The process dies before the call, or after it if "+" is appended.
AGENT = {
    "launch heard": ("agent.core.tasks", "decide_launch"),
    "launch durable": ("agent.rpc.effects", "EffectRunner._start"),
    "sandbox made": ("agent.tasks.launch", "TaskStarter._launch"),
    "order written": (f"{CONTAINERS}.launcher_client", "LauncherConnection.request_launch"),
    "start answered": (f"{CONTAINERS}.native", "NativeContainerizer._handle_launch_reply"),
    "start heard": ("agent.core.tasks", "decide_started"),
    "start durable": ("agent.rpc.master_session", "Session.send_statuses"),
    "start acknowledged": ("agent.core.status_updates", "decide_acknowledge"),
    "end heard": ("agent.core.tasks", "decide_ended"),
    "end durable": ("agent.rpc.effects", "EffectRunner._destroy"),
    "end acknowledged": ("agent.core.status_updates", "decide_acknowledge"),
    "container removed": (f"{CONTAINERS}.native", "NativeContainerizer._remove_empty_cgroups+"),
}
LAUNCHER = {
    "claimed": (f"{CONTAINERS}.launcher", "take_claim+"),
    "groups made": (f"{CONTAINERS}.supervisor.pool", "create_cgroups+"),
    "limits set": (f"{CONTAINERS}.supervisor.pool", "apply_limits+"),
    "given to a supervisor": (f"{CONTAINERS}.launcher", "Pool.assign+"),
    "task known": (f"{CONTAINERS}.supervisor.child_setup", "write_pid"),
    "start recorded": (f"{CONTAINERS}.supervisor.child_setup", "write_pid+"),
    "command begun": (f"{CONTAINERS}.supervisor.supervisor", "Supervisor._wait_for_exec+"),
    "start told": (f"{CONTAINERS}.supervisor.supervisor", "Supervisor._wait_for_exit"),
}
PROGRAM = """import sys
sys.path.append({packages!r})
from agent.containerizer import launcher
from tests.faults.harness.crash_points import LAUNCHER, install_crash_points
install_crash_points(LAUNCHER, {file!r})
launcher.main()
"""


def install_crash_points(steps: dict[str, tuple[str, str]], file: str) -> None:
    """Patch the steps so that this process or a fork dies at the one that the file names."""
    for step, (module, path) in steps.items():
        owner: Any = importlib.import_module(module)
        *outer, name = path.rstrip("+").split(".")
        for part in outer:
            owner = getattr(owner, part)
        setattr(
            owner,
            name,
            _with_crash_point(getattr(owner, name), step, file, is_after=path[-1] == "+"),
        )


def _with_crash_point(
    function: Callable[..., Any], step: str, file: str, *, is_after: bool
) -> Callable[..., Any]:
    @functools.wraps(function)
    def call(*arguments: Any, **named: Any) -> Any:
        if not is_after:
            _die_if_due(step, file)
        result = function(*arguments, **named)
        if is_after:
            _die_if_due(step, file)
        return result

    return call


def _die_if_due(step: str, file: str) -> None:
    try:
        with open(file, encoding="utf-8") as chosen:
            due, _, others = chosen.read().partition(":")
        if due != step:
            return
        os.unlink(file)  # Only one process can succeed.
    except FileNotFoundError:
        return
    try:
        for pid in map(int, others.split()):
            os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:  # Inside a pid namespace: leave the kill to `_await_end`.
        os.rename(_write(f"{file}.new", others), f"{file}.left")
    os.kill(os.getpid(), signal.SIGKILL)


def _write(path: str, text: str) -> str:
    Path(path).write_text(text, encoding="utf-8")
    return path


def _await_end(agent: int, file: str) -> int:
    """Return the agent's wait status. Kill it on behalf of a process that cannot reach it."""
    left = Path(f"{file}.left")
    while True:
        pid, status = os.waitpid(agent, os.WNOHANG)
        if pid:
            return status
        if left.exists():
            left.unlink()
            os.kill(agent, signal.SIGKILL)
        time.sleep(0.001)


def main() -> None:
    from agent.containerizer import launcher
    from agent.main import main as run_agent
    from quorate.cli.dev.processes import end_with_parent

    file = sys.argv[1]
    program = Path(file).parent / "containerizer" / "launcher.py"  # Cleanup looks for this path.
    program.parent.mkdir(exist_ok=True)
    program.write_text(PROGRAM.format(packages=launcher.PACKAGES, file=file))
    launcher.__file__ = str(program)
    install_crash_points(AGENT, file)
    sys.argv[1:] = sys.argv[2:]
    agent = 0

    def forward_signal(number: int, frame: FrameType | None) -> None:
        os.kill(agent, number)

    while True:
        agent = os.fork()
        if agent == 0:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            end_with_parent()
            run_agent()
        signal.signal(signal.SIGTERM, forward_signal)
        code = os.waitstatus_to_exitcode(_await_end(agent, file))
        if code != -signal.SIGKILL:
            sys.exit(code)


if __name__ == "__main__":
    main()
