"""The agent's view of one container: watch it through pidfds, signal it and describe its exit."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable
from dataclasses import replace

from agent.cgroups.files import Files
from agent.cgroups.hierarchy import MEMORY_BYTES_MIN, Hierarchy
from agent.cgroups.stats import Meter
from agent.containerizer.grace_period import (
    STOPPING,
    find_task_processes,
    find_unsupervised,
    request_kill,
    signal_once,
)
from agent.containerizer.interface import Exited, Started
from agent.containerizer.linux.processes import (
    find_session,
    has_ended,
    kill_all,
    open_process,
    read_stat,
    send_signal,
)
from agent.containerizer.runtime_dir import ExitRecord, PidRecord
from agent.containerizer.supervisor.child_exec import EXEC, LOOKUP
from protocol.messages.values import CONTAINER_USAGE_UNSET, ContainerUsage

TICK_NS = 1_000_000_000 // os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")
EXIT_NOT_RUN = 127
EXITS_OF_STEPS = {LOOKUP: 127, EXEC: 126}  # The exit codes that a shell uses.
SIGSYS_HINT = (
    "seccomp sends SIGSYS for system calls of an unsupported ABI, such as 32-bit ARM or x32; "
    "use a 64-bit build or --no-seccomp"
)


def describe_start(record: PidRecord) -> Started:
    """Return the launch result for a pid record."""
    return Started(record.pid, record.start_ticks)


def describe_exit(record: ExitRecord, usage: ContainerUsage = CONTAINER_USAGE_UNSET) -> Exited:
    """Convert an exit record to an `Exited` with a readable message.

    A container counts as out of memory if the OOM killer killed one of its processes and the task
    failed. The message reports both the OOM kills and the command's own exit status.
    """
    if record.failed_step in EXITS_OF_STEPS:
        return describe_unrunnable(record.failed_step, record.text)
    if record.failed_step:
        message = f"could not be started: {record.failed_step}: {record.text}"
        return Exited(EXIT_NOT_RUN, 0, 0, 0, False, message)
    is_out_of_memory = record.oom_kills > 0 and bool(record.signal or record.exit_code)
    if record.signal:
        message = f"killed by {name_signal(record.signal)}"
    else:
        message = f"exited with code {record.exit_code}"
    if record.oom_kills and record.signal == signal.SIGKILL:
        message = _describe_peak(record.memory_peak_bytes)
    elif record.oom_kills:
        message += f"; {describe_oom_kills(record.oom_kills, record.memory_peak_bytes)}"
    elif signal.SIGSYS in (record.signal, record.exit_code - 128):  # A shell adds 128.
        message += f"; {SIGSYS_HINT}"
    return Exited(
        exit_code=record.exit_code,
        signal=record.signal,
        cpu_ns=record.cpu_ns,
        memory_peak_bytes=record.memory_peak_bytes,
        is_out_of_memory=is_out_of_memory,
        message=message,
        was_interrupted=record.is_interrupted,
        usage=replace(
            usage,
            cpu_ns=record.cpu_ns,
            memory_peak_bytes=record.memory_peak_bytes,
            oom_kills=record.oom_kills,
        ),
    )


def describe_oom_kills(count: int, peak_bytes: int) -> str:
    """Describe OOM kills that the task's main process survived."""
    victims = "a child process" if count == 1 else f"{count} child processes"
    return f"the kernel killed {victims}: {_describe_peak(peak_bytes)}"


def _describe_peak(peak_bytes: int) -> str:
    message = f"out of memory at {peak_bytes >> 20} MiB"
    if peak_bytes <= MEMORY_BYTES_MIN:
        message += f"; a limit is never below {MEMORY_BYTES_MIN >> 20} MiB"
    return message


def describe_unrunnable(step: str, text: str) -> Exited:
    """Return the exit of a command that was not found or is not executable."""
    return Exited(EXITS_OF_STEPS[step], 0, 0, 0, False, text)


def describe_loss(reason: str) -> Exited:
    """Return the exit of a container whose exit status is lost."""
    return Exited(0, 0, 0, 0, False, f"exit status lost: {reason}", was_lost=True)


def name_signal(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"


def measure_process(pid: int) -> ContainerUsage:
    """Return the usage of one process and its reaped children. Used when there are no cgroups."""
    fields = read_stat(pid)
    if not fields:
        return ContainerUsage()
    ticks = sum(int(field) for field in fields[11:15])
    resident_bytes = int(fields[21]) * PAGE_BYTES
    return ContainerUsage(
        cpu_ns=ticks * TICK_NS,
        memory_bytes=resident_bytes,
        working_set_bytes=resident_bytes,
        pids=1,
    )


SUPERVISOR_END_S = 2.0  # The time for a supervisor to kill its container before the agent does.
RETRY_S = 1.0
METERS_MAX = 1000  # Each meter keeps about a dozen files open.


class ContainerWatch:
    """Watches a container's supervisor, or its task if the supervisor is gone, and kills on
    request.
    """

    def __init__(self, record: PidRecord, on_end: Callable[[], None]) -> None:
        """Open pidfds for the supervisor and the task. `is_empty` is true if both have exited."""
        self.record = record
        self._on_end = on_end
        self._loop = asyncio.get_running_loop()
        self._supervisor = open_process(record.supervisor, record.supervisor_ticks)
        self._task = open_process(record.pid, record.start_ticks)
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_s = 0.0  # uvloop returns a handle without `when()` for a zero delay.
        self._meter: Meter | None = None

    @property
    def is_empty(self) -> bool:
        return self._supervisor is None and self._task is None

    def begin(self) -> None:
        """Call `on_end` when the supervisor exits, or the task if there is no supervisor."""
        handle = self._task if self._supervisor is None else self._supervisor
        assert handle is not None
        self._loop.add_reader(handle, self._on_process_exit)

    def follow_task(self) -> bool:
        """Watch the task after its supervisor has died. Return False if the task has exited too."""
        if self._task is None or has_ended(self._task):
            return False
        self.begin()
        return True

    def measure(
        self, hierarchy: Hierarchy | None, container: str, containers: int
    ) -> ContainerUsage:
        """Read the container's usage. The files stay open if `containers` is at most METERS_MAX."""
        if hierarchy is None:
            return measure_process(self.record.pid)
        is_kept = containers <= METERS_MAX
        meter = self._meter
        if meter is None:
            meter = hierarchy.meter(container)
            meter.follow(Files(), self.record.pid)
        self._meter = meter if is_kept else None
        found = meter.read()
        if not is_kept:
            meter.close()
        return ContainerUsage(**found)

    def signal(self, number: int) -> None:
        """Send a signal to the task's main process."""
        if self._task is not None:
            send_signal(self._task, number)

    def terminate(
        self,
        grace_s: float,
        hierarchy: Hierarchy | None,
        container: str,
        number: int,
    ) -> None:
        """Signal every process of the task, and kill the container after the grace period."""
        if grace_s <= 0 or number == signal.SIGKILL:
            self.kill_tree(hierarchy, container)
            return
        due = self._loop.time() + grace_s
        if self._timer is None or self._timer_due_s > due:
            self._set_timer(grace_s, lambda: self.kill_tree(hierarchy, container))
        if number:
            self._signal_all(hierarchy, container, number)

    def _signal_all(self, hierarchy: Hierarchy | None, container: str, number: int) -> None:
        is_alive = self._task is not None and not has_ended(self._task)
        leader = self.record.pid if is_alive else 0  # The task leads its process group.
        if self._supervisor is not None and send_signal(self._supervisor, STOPPING):
            pids = find_task_processes(self.record.supervisor, hierarchy, container)
        else:
            pids = find_unsupervised(leader, hierarchy, container) if leader else []
        signal_once(pids, leader, number)

    def kill_tree(self, hierarchy: Hierarchy | None, container: str) -> None:
        """Kill every process of the container, through the supervisor if it is alive."""
        if self._supervisor is not None and request_kill(self._supervisor):
            pause_s = SUPERVISOR_END_S
        else:
            kill_directly(self.record, hierarchy, container)
            pause_s = RETRY_S
        self._set_timer(pause_s, lambda: self._kill_and_retry(hierarchy, container))

    def finish(self, hierarchy: Hierarchy | None, container: str) -> ContainerUsage:
        """Close the watch and return the final usage, which the cgroups keep until they are
        removed.
        """
        try:
            return self.measure(hierarchy, container, 1) if hierarchy else ContainerUsage()
        except OSError:  # Too many open files.
            return ContainerUsage()
        finally:
            self.close()

    def close(self) -> None:
        """Close the pidfds and cancel the timer. Idempotent."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        for handle in (self._supervisor, self._task):
            if handle is not None:
                self._loop.remove_reader(handle)
                os.close(handle)
        self._supervisor = self._task = None
        if self._meter is not None:
            self._meter.close()
            self._meter = None

    def _kill_and_retry(self, hierarchy: Hierarchy | None, container: str) -> None:
        kill_directly(self.record, hierarchy, container)
        self._set_timer(RETRY_S, lambda: self._kill_and_retry(hierarchy, container))

    def _set_timer(self, delay_s: float, action: Callable[[], None]) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._timer_due_s = (
            self._loop.call_later(delay_s, action),
            self._loop.time() + delay_s,
        )

    def _on_process_exit(self) -> None:
        handle = self._task if self._supervisor is None else self._supervisor
        assert handle is not None
        self._loop.remove_reader(handle)
        os.close(handle)
        if self._supervisor is None:
            self._task = None
        else:
            self._supervisor = None
        self._on_end()


def kill_directly(record: PidRecord, hierarchy: Hierarchy | None, container: str) -> None:
    """Kill a container without its supervisor's help. Killing init kills its whole namespace."""
    task = open_process(record.pid, record.start_ticks)
    if task is not None:
        if hierarchy is None:
            kill_all(find_session(record.pid))  # The leader is alive, so its id is not reused.
        send_signal(task, signal.SIGKILL)
        os.close(task)
    for pid, ticks, number in (
        (record.init, record.init_ticks, signal.SIGKILL),
        (record.supervisor, record.supervisor_ticks, signal.SIGCONT),  # It must record the exit.
    ):
        process = open_process(pid, ticks) if pid else None
        if process is not None:
            send_signal(process, number)
            os.close(process)
    if hierarchy:
        hierarchy.kill(container)
