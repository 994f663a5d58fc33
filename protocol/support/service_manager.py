"""Report a daemon's state to systemd with the sd_notify protocol, and feed its watchdog."""

import asyncio
import os
import socket
import subprocess
from collections.abc import Callable, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache, partial
from typing import NamedTuple

STATUS_INTERVAL_S = 1.0
SYSTEMD_DIRECTORY = "/run/systemd/system"  # It exists only while systemd is running.
QUERY_S_MAX = 10.0  # systemd answers at once, unless the host is overloaded.


class ServiceManager(NamedTuple):
    """The notification socket and the watchdog timeout. Empty and 0 if there are none."""

    address: str = ""
    watchdog_s: float = 0

    def notify(self, *assignments: str) -> bool:
        """Send one message, and return whether it was sent. The call never blocks or fails."""
        if self.address:
            with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                message = "\n".join(assignments).encode(errors="replace")
                sender.sendto(message, socket.MSG_DONTWAIT, self.address)
                return True
        return False


def take_from(environment: MutableMapping[str, str]) -> ServiceManager:
    """Read the service manager's variables and remove them, so that no child inherits them."""
    address = environment.pop("NOTIFY_SOCKET", "")
    timeout_us = environment.pop("WATCHDOG_USEC", "")
    is_watched = environment.pop("WATCHDOG_PID", str(os.getpid())) == str(os.getpid())
    if address.startswith("@"):  # The socket is in the abstract namespace.
        address = f"\0{address[1:]}"
    return ServiceManager(
        address, int(timeout_us) / 1e6 if is_watched and timeout_us.isdecimal() else 0
    )


@cache
def find_service_manager() -> ServiceManager:
    """Return the service manager that started this process."""
    return take_from(os.environ)


async def is_host_stopping() -> bool:
    """Return whether systemd is shutting the host down. Without an answer, it is not."""
    if not os.path.isdir(SYSTEMD_DIRECTORY):
        return False
    command = ("systemctl", "is-system-running")
    query = partial(subprocess.run, command, capture_output=True, text=True, timeout=QUERY_S_MAX)
    # The default executor's threads may all be blocked, for example on a slow server.
    with ThreadPoolExecutor(1) as thread, suppress(OSError, subprocess.TimeoutExpired):
        done = await asyncio.get_running_loop().run_in_executor(thread, query)
        return done.stdout.strip() == "stopping"
    return False


class ServiceNotifier:
    """Reports the start, the readiness and the shutdown of a daemon.

    READY=1 means that the daemon has opened its data and listens. It does not wait for a leader,
    because the first master of a cluster could then never finish starting. The readiness appears
    as the status text. The watchdog is fed from the event loop, so it detects a blocked loop.
    """

    def __init__(
        self, explain_unready: Callable[[], str], manager: ServiceManager | None = None
    ) -> None:
        self._manager = manager or find_service_manager()
        self._explain_unready = explain_unready
        self._has_announced = False
        self._status = ""
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Report that the daemon has started, and keep its status current."""
        if self._manager.address:
            self._report()

    def extend_timeout(self, duration_s: float) -> None:
        """Ask for at least this much time, from now, before the daemon is killed."""
        self._manager.notify(f"EXTEND_TIMEOUT_USEC={int(duration_s * 1e6)}")

    def stop(self) -> None:
        """Report that the daemon is shutting down."""
        if self._timer is not None:
            self._timer.cancel()
            self._manager.notify("STOPPING=1", "STATUS=stopping")

    def _report(self) -> None:
        manager, reason = self._manager, self._explain_unready()
        status = f"not ready: {' '.join(reason.split())}" if reason else "ready"
        assignments = [] if self._has_announced else ["READY=1"]
        if status != self._status:
            assignments.append(f"STATUS={status}")
        if manager.watchdog_s:
            assignments.append("WATCHDOG=1")
        if assignments and manager.notify(*assignments):  # Otherwise the next report repeats them.
            self._has_announced, self._status = True, status
        interval_s = min(STATUS_INTERVAL_S, manager.watchdog_s / 4 or STATUS_INTERVAL_S)
        self._timer = asyncio.get_running_loop().call_later(interval_s, self._report)
