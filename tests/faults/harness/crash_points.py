"""An agent whose processes die at a chosen step of a task's life, once.

`python -m tests.faults.harness.crash_points FILE ARGUMENT…` is an agent, and another one as often as it is killed:
each is a fork of a process that has imported all that agents do, which is most of their start. A
line in FILE names the step, and after it the pids of others who die with whoever gets there first.
Launcher and supervisors are the real ones too; they import only the standard library, and so does
this before it is an agent.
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
# Step → module and function; the process dies when it is called, or "+" when it has returned.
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
from tests.faults.harness.crash_points import LAUNCHER, doom
doom(LAUNCHER, {file!r})
launcher.main()
"""


def doom(steps: dict[str, tuple[str, str]], file: str) -> None:
    """Have this process, and its forks, die at the step that the file names when it gets there."""
    for step, (module, path) in steps.items():
        owner: Any = importlib.import_module(module)
        *outer, name = path.rstrip("+").split(".")
        for part in outer:
            owner = getattr(owner, part)
        setattr(owner, name, _deadly(getattr(owner, name), step, file, is_after=path[-1] == "+"))


def _deadly(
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
        os.unlink(file)  # who does it dies
    except FileNotFoundError:
        return
    try:
        for pid in map(int, others.split()):
            os.kill(pid, signal.SIGKILL)
    except ProcessLookupError:  # we are in a pid namespace of our own
        os.rename(_write(f"{file}.new", others), f"{file}.left")
    os.kill(os.getpid(), signal.SIGKILL)


def _write(path: str, text: str) -> str:
    Path(path).write_text(text, encoding="utf-8")
    return path


def _await_end(agent: int, file: str) -> int:
    """Return its wait status; it dies with who could not reach it."""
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
    program = Path(file).parent / "containerizer" / "launcher.py"  # whoever clears up knows it so
    program.parent.mkdir(exist_ok=True)
    program.write_text(PROGRAM.format(packages=launcher.PACKAGES, file=file))
    launcher.__file__ = str(program)
    doom(AGENT, file)
    sys.argv[1:] = sys.argv[2:]
    agent = 0

    def pass_on(number: int, frame: FrameType | None) -> None:
        os.kill(agent, number)

    while True:
        agent = os.fork()
        if agent == 0:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            end_with_parent()
            run_agent()
        signal.signal(signal.SIGTERM, pass_on)
        code = os.waitstatus_to_exitcode(_await_end(agent, file))
        if code != -signal.SIGKILL:
            sys.exit(code)


if __name__ == "__main__":
    main()
