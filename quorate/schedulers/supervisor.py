"""Run each scheduler in a child process, restart it when it ends, and end it with this process.

The children are forked from a process that has imported their modules. They therefore start at
once, share that memory, and keep running the supervisor's version while the package is upgraded.
The supervisor has no threads and no event loop, so forking is safe.
"""

import ctypes
import gc
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import NoReturn

import structlog

from protocol.support.service_manager import find_service_manager
from protocol.support.stop_signals import STDERR, discard_closed_output

PR_SET_PDEATHSIG, PR_SET_NAME = 1, 15
TICK_S = 0.25
RESTART_S_MAX = 30.0
STEADY_S = 10.0  # A child that ran this long is restarted without a delay.
STOP_S = 4.0  # for a child to release its lease
SIGNALS = {signal.SIGCHLD, signal.SIGHUP, signal.SIGINT, signal.SIGTERM}

log = structlog.get_logger()


@dataclass(slots=True)
class _Child:
    name: str
    run: Callable[[], int]
    pid: int = 0  # It is 0 while the child waits for its start.
    start_s: float = 0.0  # The time of its latest start, or of its next one.
    delay_s: float = 0.0


def supervise(programs: Mapping[str, Callable[[], int]]) -> None:
    """Keep each program running until SIGTERM or SIGINT. A program returns its exit status.

    SIGHUP is passed on to the children, unless it reports that the terminal was closed.
    """
    children = [_Child(name, run) for name, run in programs.items()]
    manager, has_terminal = find_service_manager(), os.isatty(STDERR)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # An inherited SIG_IGN would hide the exits.
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    gc.freeze()  # A collection in a child would copy the shared pages.
    try:
        while True:
            for child in children:
                _tend(child)
            down = ", ".join(child.name for child in children if child.delay_s and _is_new(child))
            status = f"not ready: restarting {down}" if down else "ready"
            manager.notify("READY=1", "WATCHDOG=1", f"STATUS={status}")
            is_waiting = any(not child.pid for child in children)
            received = signal.sigtimedwait(SIGNALS, TICK_S if is_waiting else STEADY_S)
            number = received.si_signo if received else signal.SIGCHLD
            if number == signal.SIGHUP and has_terminal == os.isatty(STDERR):
                _signal_all(children, signal.SIGHUP)
            elif number != signal.SIGCHLD:
                discard_closed_output()
                log.info("stopping the schedulers", signal=signal.Signals(number).name)
                return
    finally:
        manager.notify("STOPPING=1", "STATUS=stopping")
        _stop(children)


def _is_new(child: _Child) -> bool:
    return time.monotonic() - child.start_s < STEADY_S


def _tend(child: _Child) -> None:
    """Notice the end of a child, and start the child when that is due."""
    if child.pid and (outcome := _reap(child)):
        _postpone(child, outcome)
    if not child.pid and time.monotonic() >= child.start_s:
        parent, child.start_s = os.getpid(), time.monotonic()
        sys.stdout.flush()
        sys.stderr.flush()
        try:
            child.pid = os.fork()
        except OSError as error:
            _postpone(child, str(error))
            return
        if not child.pid:
            _run_child(child, parent)
        log.info("started a scheduler", scheduler=child.name, pid=child.pid)


def _postpone(child: _Child, outcome: str) -> None:
    child.delay_s = min(RESTART_S_MAX, 2 * child.delay_s + TICK_S) if _is_new(child) else 0.0
    child.start_s = time.monotonic() + child.delay_s
    details = {"scheduler": child.name, "outcome": outcome, "delay_s": child.delay_s}
    log.warning("a scheduler ended; restarting it", **details)


def _reap(child: _Child) -> str:
    """Return how the child has ended, or "" if it is running."""
    pid, status = os.waitpid(child.pid, os.WNOHANG)
    if not pid:
        return ""
    child.pid, code = 0, os.waitstatus_to_exitcode(status)
    return f"exit status {code}" if code >= 0 else f"signal {-code}"


def _run_child(child: _Child, parent: int) -> NoReturn:
    status = 1
    try:
        libc = ctypes.CDLL(None)
        # SIGKILL also ends a child that hangs, which would keep the port from its successor.
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        libc.prctl(PR_SET_NAME, f"q-{child.name}".encode())
        os.setpgid(0, 0)  # Ctrl-C reaches only the supervisor.
        signal.signal(signal.SIGHUP, lambda number, frame: None)  # until the child handles it
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)
        if os.getppid() == parent:
            status = child.run()
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(status)


def _signal_all(children: list[_Child], number: int) -> None:
    for child in children:
        if child.pid:
            os.kill(child.pid, number)


def _stop(children: list[_Child]) -> None:
    _signal_all(children, signal.SIGTERM)
    deadline_s = time.monotonic() + STOP_S
    while running := [child for child in children if child.pid and not _reap(child)]:
        if time.monotonic() > deadline_s:
            _signal_all(running, signal.SIGKILL)
        signal.sigtimedwait({signal.SIGCHLD}, TICK_S)
