"""Start, stop and clean up after the child processes of an embedded cluster."""

import contextlib
import ctypes
import hashlib
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from agent.cgroups.delegation import Delegation
from agent.cgroups.mounts import OURS

PR_SET_PDEATHSIG = 1
POLL_S = 0.02
EXIT_WAIT_S_MAX = 5.0
SANDBOX_MARK = "QUORATE_SANDBOX="
LAUNCHER = b"containerizer/launcher.py"
PORTS = range(10_000, 30_000)  # Below the ephemeral port range.

_libc = ctypes.CDLL(None)


class Child:
    """One daemon with its arguments, its log file and its process."""

    def __init__(self, name: str, module: str, arguments: Sequence[str], log: Path) -> None:
        self.name = name
        self.log = log
        self._command = [sys.executable, "-P", "-m", module, *arguments]
        self._process: subprocess.Popen[bytes] | None = None
        self._is_stopping = False  # Whether the process was stopped on purpose.

    @property
    def pid(self) -> int:
        """The PID of the current or last process, or 0 before the first start."""
        return self._process.pid if self._process else 0

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    @property
    def exit_code(self) -> int | None:
        """The exit code, or None if the process is running or has not started."""
        return self._process.poll() if self._process else None

    @property
    def has_failed(self) -> bool:
        """Whether the process exited unexpectedly."""
        return self.exit_code is not None and not self._is_stopping

    def start(self) -> None:
        """Start the process and append its output to the log file."""
        assert not self.is_running
        self._is_stopping = False
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                self._command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                preexec_fn=end_with_parent,  # noqa: PLW1509 - This process has no threads.
            )

    def kill(self) -> None:
        """Kill the process with SIGKILL and wait for it."""
        self._is_stopping = True
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def terminate(self) -> None:
        """Send SIGTERM without waiting for the process to exit."""
        self._is_stopping = True
        if self.is_running and self._process is not None:
            self._process.terminate()

    def tail(self, lines: int = 8) -> str:
        """Return the last lines of the log."""
        try:
            text = self.log.read_text(errors="replace")
        except OSError:
            return ""
        return "\n".join(text.splitlines()[-lines:])


def stop_all(children: Iterable[Child], timeout_s: float = 5.0) -> None:
    """Send SIGTERM to all children, and SIGKILL to those that outlast `timeout_s`."""
    running = [child for child in children if child.is_running]
    for child in running:
        child.terminate()
    deadline_s = time.monotonic() + timeout_s
    while time.monotonic() < deadline_s and any(child.is_running for child in running):
        time.sleep(POLL_S)
    for child in running:
        if child.is_running:
            child.kill()


def free_ports(count: int, start: int = 0) -> list[int]:
    """Return unused loopback ports, counting up from `start`, or from a random port if it is 0.

    The ports are not reserved, so concurrent callers should use different starting points.
    """
    found: list[int] = []
    anywhere = PORTS[secrets.randbelow(len(PORTS) * 3 // 4) :]
    for port in range(start, PORTS.stop) if start else anywhere:
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            with contextlib.suppress(OSError):
                probe.bind(("127.0.0.1", port))
                found.append(port)
        if len(found) == count:
            return found
    raise OSError("no free loopback ports")


def kill_leftovers(directory: Path) -> int:
    """Kill the tasks and launchers of the agents under `directory`, and return their number.

    Both outlive their agent by design, so that a restarted agent can recover them.
    """
    sandbox = f"{SANDBOX_MARK}{directory}/".encode()
    work_dir = f"{directory}/".encode()
    killed: list[Path] = []
    for entry in os.listdir("/proc"):
        if not entry.isdecimal():
            continue
        try:
            environment = Path(f"/proc/{entry}/environ").read_bytes().split(b"\0")
            command = Path(f"/proc/{entry}/cmdline").read_bytes().rstrip(b"\0").split(b"\0")
            is_task = any(line.startswith(sandbox) for line in environment)
            is_ours = any(argument.startswith(work_dir) for argument in command)
            is_launcher = is_ours and LAUNCHER in b" ".join(command)
            if is_task or is_launcher:
                os.kill(int(entry), signal.SIGKILL)
                killed.append(Path(f"/proc/{entry}/cmdline"))
        except OSError:
            continue  # The process has exited or belongs to another user.
    _await_ends(killed)
    return len(killed)


def _await_ends(command_lines: Sequence[Path]) -> None:
    """Wait until the killed processes have exited, up to a timeout."""
    deadline_s = time.monotonic() + EXIT_WAIT_S_MAX
    for path in command_lines:
        with contextlib.suppress(OSError):
            while path.read_bytes() and time.monotonic() < deadline_s:
                time.sleep(POLL_S)


def remove_cgroups(work_dir: Path) -> None:
    """Remove the cgroups of the agent with this work directory, innermost first."""
    # The agent derives its cgroup's name in the same way.
    tree = hashlib.sha256(str(work_dir).encode()).hexdigest()[:12]
    for base in Delegation().find_possible_bases():
        ours = Path(base, OURS)
        # os.walk tolerates cgroups that other processes remove.
        groups = [Path(path) for path, _, _ in os.walk(ours / tree)]
        with contextlib.suppress(PermissionError):  # An agent that ran as root created them.
            _remove_groups((*sorted(groups, reverse=True), ours), ours / tree)


def _remove_groups(paths: Sequence[Path], last: Path) -> None:
    """Remove cgroups, retrying until `last` is gone, because killed processes exit slowly."""
    deadline_s = time.monotonic() + EXIT_WAIT_S_MAX
    while True:
        for path in paths:
            # The cgroup is absent or holds another agent's cgroups.
            with contextlib.suppress(OSError):
                path.rmdir()
        if not last.exists() or time.monotonic() > deadline_s:
            return
        time.sleep(POLL_S)


def remove_network(work_dir: Path) -> None:
    """Remove the container network of the agent with this work directory, if it has one."""
    if (work_dir / "network").is_dir():
        command = [sys.executable, "-P", "-m", "agent.containerizer.network", str(work_dir)]
        subprocess.run(command, capture_output=True, check=False)


def remove_tree(directory: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)


def end_with_parent() -> None:
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
