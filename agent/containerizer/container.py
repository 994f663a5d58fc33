"""One running container as the agent holds it: through descriptors of its processes."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import Callable
from dataclasses import replace

from agent.cgroups.files import Files
from agent.cgroups.hierarchy import MEMORY_BYTES_MIN, Hierarchy
from agent.cgroups.stats import Meter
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
EXITS_OF_STEPS = {LOOKUP: 127, EXEC: 126}  # what a shell returns for such a command


def describe_start(record: PidRecord) -> Started:
    """Return the first process."""
    return Started(record.pid, record.start_ticks)


def describe_exit(record: ExitRecord, usage: ContainerUsage = CONTAINER_USAGE_UNSET) -> Exited:
    """Return the end with a sentence about it, and what was used as far as that is known.

    Out of memory: the kernel killed something for it, and the container did not end well.
    """
    if record.failed_step in EXITS_OF_STEPS:
        return describe_unrunnable(record.failed_step, record.text)
    if record.failed_step:
        message = f"could not be started: {record.failed_step}: {record.text}"
        return Exited(EXIT_NOT_RUN, 0, 0, 0, False, message)
    is_out_of_memory = record.oom_kills > 0 and bool(record.signal or record.exit_code)
    if is_out_of_memory:
        message = f"out of memory at {record.memory_peak_bytes >> 20} MiB"
        if record.memory_peak_bytes <= MEMORY_BYTES_MIN:
            message += f"; a limit is never below {MEMORY_BYTES_MIN >> 20} MiB"
    elif record.signal:
        message = f"killed by {name_signal(record.signal)}"
    else:
        message = f"exited with code {record.exit_code}"
    return Exited(
        exit_code=record.exit_code,
        signal=record.signal,
        cpu_ns=record.cpu_ns,
        memory_peak_bytes=record.memory_peak_bytes,
        is_out_of_memory=is_out_of_memory,
        message=message,
        usage=replace(usage, cpu_ns=record.cpu_ns),
    )


def describe_unrunnable(step: str, text: str) -> Exited:
    """Return the end of a command that is not there or cannot be run."""
    return Exited(EXITS_OF_STEPS[step], 0, 0, 0, False, text)


def describe_loss(reason: str) -> Exited:
    """Return an end that nobody saw."""
    return Exited(0, 0, 0, 0, False, f"ended unseen: {reason}", was_lost=True)


def name_signal(number: int) -> str:
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"


def measure_process(pid: int) -> ContainerUsage:
    """Return what one process and its reaped children used: all there is without groups."""
    fields = read_stat(pid)
    if not fields:
        return ContainerUsage()
    ticks = sum(int(field) for field in fields[11:15])
    resident_bytes = int(fields[21]) * PAGE_BYTES
    return ContainerUsage(cpu_ns=ticks * TICK_NS, memory_bytes=resident_bytes, pids=1)


SUPERVISOR_END_S = 2.0  # what a supervisor may take to kill its tree before we do it ourselves
RETRY_S = 1.0
METERS_MAX = 1000  # each has ten files open


class ContainerWatch:
    """Tells when the supervisor ends, or, that being lost, the task; and ends both."""

    def __init__(self, record: PidRecord, on_end: Callable[[], None]) -> None:
        """Take handles of the processes that are still there; see `is_empty`."""
        self.record = record
        self._on_end = on_end
        self._loop = asyncio.get_running_loop()
        self._supervisor = open_process(record.supervisor, record.supervisor_ticks)
        self._task = open_process(record.pid, record.start_ticks)
        self._timer: asyncio.TimerHandle | None = None
        self._timer_due_s = 0.0  # that timer; uvloop's own know no time when they are due at once
        self._meter: Meter | None = None

    @property
    def is_empty(self) -> bool:
        return self._supervisor is None and self._task is None

    def begin(self) -> None:
        """Call back from now on when the supervisor, or else the task, has ended."""
        handle = self._task if self._supervisor is None else self._supervisor
        assert handle is not None
        self._loop.add_reader(handle, self._on_process_exit)

    def follow_task(self) -> bool:
        """Watch the task instead of a supervisor that is gone; False when it has ended too."""
        if self._task is None or has_ended(self._task):
            return False
        self.begin()
        return True

    def measure(
        self, hierarchy: Hierarchy | None, container: str, containers: int
    ) -> ContainerUsage:
        """Return what its control groups count; they stay open unless there are too many."""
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
        """Signal the first process."""
        if self._task is not None:
            send_signal(self._task, number)

    def terminate(
        self,
        grace_s: float,
        hierarchy: Hierarchy | None,
        container: str,
        number: int,
    ) -> None:
        """Send a signal to the first process group, and end everything after the grace."""
        if grace_s <= 0:
            self.kill_tree(hierarchy, container)
            return
        if self._task is not None and send_signal(self._task, 0):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.record.pid, number)  # it leads the group that it made
        due = self._loop.time() + grace_s
        if self._timer is None or self._timer_due_s > due:
            self._set_timer(grace_s, lambda: self.kill_tree(hierarchy, container))

    def kill_tree(self, hierarchy: Hierarchy | None, container: str) -> None:
        """Kill every process, by the supervisor if there is one."""
        if self._supervisor is not None and send_signal(self._supervisor, signal.SIGTERM):
            pause_s = SUPERVISOR_END_S
        else:
            kill_directly(self.record, hierarchy, container)
            pause_s = RETRY_S
        self._set_timer(pause_s, lambda: self._kill_and_retry(hierarchy, container))

    def conclude(self, hierarchy: Hierarchy | None, container: str) -> ContainerUsage:
        """Let go of one that ended; its groups tell what it used until they are removed."""
        try:
            return self.measure(hierarchy, container, 1) if hierarchy else ContainerUsage()
        except OSError:  # too many files are open
            return ContainerUsage()
        finally:
            self.close()

    def close(self) -> None:
        """Let go; idempotent."""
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
    """Kill a container without its supervisor; pid 1 of a namespace takes all along."""
    task = open_process(record.pid, record.start_ticks)
    if task is not None:
        if hierarchy is None:
            kill_all(find_session(record.pid))  # its leader lives, so it is the one we mean
        send_signal(task, signal.SIGKILL)
        os.close(task)
    for pid, ticks, number in (
        (record.init, record.init_ticks, signal.SIGKILL),
        (record.supervisor, record.supervisor_ticks, signal.SIGCONT),  # it tells the end
    ):
        process = open_process(pid, ticks) if pid else None
        if process is not None:
            send_signal(process, number)
            os.close(process)
    if hierarchy:
        hierarchy.kill(container)
