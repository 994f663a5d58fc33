"""Start the processes of a task in their order, and run them again as their rules require."""

import contextlib
import math
import os
import shutil
import signal
import threading
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from schedulers.aurora.executor.logs import note, open_output
from schedulers.aurora.executor.plan import Process, Task

PROFILE = ".thermos_profile"  # Each command first reads this file, if the sandbox has it.
RUNS_KEPT = 100  # The logs of a process's older runs are deleted.


def spawn_shell(command: str, outputs: Sequence[int]) -> int:
    """Start a command in its own session, and return its pid. Raises: OSError."""
    shell = "/bin/bash" if os.path.exists("/bin/bash") else "/bin/sh"
    text = f". ./{PROFILE}\n{command}" if os.path.exists(PROFILE) else command
    return os.posix_spawn(
        shell,
        [shell, "-c", text],
        os.environ,
        file_actions=[(os.POSIX_SPAWN_DUP2, each, n + 1) for n, each in enumerate(outputs)],
        setsid=True,
        setsigmask=(),
        setsigdef=(signal.SIGPIPE, signal.SIGXFSZ),
    )


def signal_group(pid: int, number: int) -> None:
    """Send a signal to the process group that `spawn_shell` started, if it still exists."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(pid, number)


@dataclass(slots=True)
class Progress:
    """The runs of one process so far."""

    process: Process
    state: Literal["waiting", "running", "succeeded", "failed"] = "waiting"
    pid: int = 0
    runs: int = 0
    failures: int = 0
    not_before: float = 0  # on the monotonic clock


class Schedule:
    """Either the ordinary or the final processes of a task."""

    def __init__(self, task: Task, *, is_final: bool) -> None:
        self._task, self._predecessors = task, task.predecessors()
        self._all = {each.name: Progress(each) for each in task.processes if each.final == is_final}
        self.copiers: list[threading.Thread] = []
        self.is_stopping = False  # Nothing starts, and an exit counts as no failure.

    @property
    def running(self) -> list[int]:
        """The pids of the running processes."""
        return [each.pid for each in self._in_state("running")]

    def start_due(self) -> float:
        """Start the processes that may run, and return the time of the next delayed start."""
        wake_at = math.inf
        for each in self._in_state("waiting"):
            is_full = 0 < self._task.max_concurrency <= len(self.running)
            if is_full or not self._is_unblocked(each):
                continue
            if each.not_before <= time.monotonic():
                self._start(each)
            if each.state != "running":
                wake_at = min(wake_at, each.not_before)
        return wake_at

    def exited(self, pid: int, code: int) -> None:
        """Record the end of a child. Other pids, such as those of orphans, are ignored."""
        for each in self._in_state("running"):
            if each.pid == pid:
                result = f"exited with code {code}" if code >= 0 else f"ended by signal {-code}"
                note(f"process {each.process.name} {result}")
                self._end_run(each, is_success=code == 0)

    def failure(self) -> str:
        """Return the reason for which the task has failed, or "" if it has not."""
        failed = [
            each.process.name for each in self._in_state("failed") if not each.process.ephemeral
        ]
        if 0 < self._task.max_failures <= len(failed):
            return f"these processes failed: {', '.join(failed)}"
        can_proceed = self.running or any(map(self._is_unblocked, self._in_state("waiting")))
        if (names := self._unfinished()) and not can_proceed:
            return f"these processes cannot start because an earlier one failed: {', '.join(names)}"
        return ""

    def is_complete(self) -> bool:
        """Return whether only ephemeral processes remain."""
        return not self._unfinished()

    def _unfinished(self) -> list[str]:
        active = self._in_state("waiting", "running")
        return [each.process.name for each in active if not each.process.ephemeral]

    def _in_state(self, *states: str) -> list[Progress]:
        return [each for each in self._all.values() if each.state in states]

    def _is_unblocked(self, progress: Progress) -> bool:
        earlier: Iterable[str] = self._predecessors[progress.process.name]
        return all(self._all[name].state == "succeeded" for name in earlier)

    def _start(self, progress: Progress) -> None:
        process, run = progress.process, progress.runs
        progress.runs += 1
        if run >= RUNS_KEPT:
            shutil.rmtree(f".logs/{process.name}/{run - RUNS_KEPT}", ignore_errors=True)
        self.copiers = [each for each in self.copiers if each.is_alive()]
        outputs: list[int] = []
        try:
            for console, name in enumerate(("stdout", "stderr"), 1):
                path = f".logs/{process.name}/{run}/{name}"
                output, copier = open_output(process.logger, path, console)
                outputs.append(output)
                self.copiers += [copier] if copier else []
            progress.pid, progress.state = spawn_shell(process.cmdline, outputs), "running"
            note(f"process {process.name} started (run {run})")
        except OSError as error:
            note(f"process {process.name} could not start: {error}")
            self._end_run(progress, is_success=False)
        finally:
            for output in outputs:
                os.close(output)

    def _end_run(self, progress: Progress, *, is_success: bool) -> None:
        process = progress.process
        progress.failures += not is_success and not self.is_stopping
        progress.state, progress.not_before = "waiting", time.monotonic() + process.min_duration
        if is_success and not process.daemon:
            progress.state = "succeeded"
        elif 0 < process.max_failures <= progress.failures:
            progress.state = "failed"
        if progress.state != "waiting":
            progress.not_before = 0
