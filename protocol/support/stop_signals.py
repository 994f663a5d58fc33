"""How a daemon reacts to SIGTERM, SIGINT and SIGHUP."""

import asyncio
import os
import select
import signal
from collections.abc import Callable

import structlog

from protocol.support.reloading import reload_all

STDOUT, STDERR = 1, 2

log = structlog.get_logger()


def ignore_hangup_during_startup() -> None:
    """Keep SIGHUP from killing a daemon whose event loop is not running yet."""
    if not os.isatty(STDERR):
        signal.signal(signal.SIGHUP, lambda number, frame: None)  # Children would inherit SIG_IGN.


def handle_stop_signals(stop: Callable[[str], None], *, survives_hangup: bool = False) -> None:
    """Call `stop` with the signal's name when SIGTERM or SIGINT arrives.

    SIGHUP reloads the configured certificates. It stops a daemon that logs to a terminal if that
    terminal is closed or, without `survives_hangup`, if the daemon has no certificates to reload.
    Any other daemon keeps running.
    """
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop, number.name)
    has_terminal = os.isatty(STDERR)

    def on_hangup() -> None:
        is_terminal_closed = has_terminal and not os.isatty(STDERR)
        if not is_terminal_closed and reload_all():
            return
        if is_terminal_closed or (has_terminal and not survives_hangup):
            discard_closed_output()
            stop("SIGHUP")
        else:
            log.info("ignoring SIGHUP; new secrets need no signal, and new settings need a restart")

    loop.add_signal_handler(signal.SIGHUP, on_hangup)


def discard_closed_output() -> None:
    """Redirect stdout and stderr to /dev/null if their terminal is closed, so that writes work."""
    poll = select.poll()
    for stream in (STDOUT, STDERR):
        poll.register(stream, 0)
    for stream, _ in poll.poll(0):
        null = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null, stream)
        os.close(null)
