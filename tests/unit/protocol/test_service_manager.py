"""The sd_notify messages of a daemon, over a real socket and in virtual time."""

import asyncio
import os
import random
import socket

import pytest

from protocol.support.service_manager import ServiceManager, ServiceNotifier, take_from
from quorate.testing.loop import VirtualLoop


@pytest.fixture
def systemd():
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as receiver:
        receiver.bind(f"\0quorate-test-{os.getpid()}")
        yield receiver


def receive_all(receiver):
    messages = []
    while True:
        try:
            messages.append(receiver.recv(4096).decode())
        except BlockingIOError:
            return messages


def run_daemon(manager, reasons):
    """Run a notifier for one second per reason, and stop it."""

    async def run():
        notifier = ServiceNotifier(lambda: reasons[0], manager)
        notifier.start()
        await asyncio.sleep(0.9)
        while len(reasons) > 1:
            reasons.pop(0)
            await asyncio.sleep(1)
        notifier.stop()
        await asyncio.sleep(10)

    loop = VirtualLoop(random.Random(1))
    loop.run_until_complete(run())
    loop.close()


def test_start_changes_of_readiness_and_stop_are_reported(systemd):
    manager = take_from({"NOTIFY_SOCKET": f"@quorate-test-{os.getpid()}"})
    run_daemon(manager, ["no leader\nMAINPID=1", "", ""])
    assert receive_all(systemd) == [
        "READY=1\nSTATUS=not ready: no leader MAINPID=1",
        "STATUS=ready",
        "STOPPING=1\nSTATUS=stopping",
    ]


def test_watchdog_is_fed_four_times_per_timeout(systemd):
    run_daemon(ServiceManager(systemd.getsockname().decode(), watchdog_s=1), [""])
    assert sum("WATCHDOG=1" in each for each in receive_all(systemd)) == 4


def test_variables_are_removed_so_that_tasks_and_helpers_do_not_inherit_them():
    environment = {"NOTIFY_SOCKET": "/run/n", "WATCHDOG_USEC": "2000000", "PATH": "/bin"}
    assert take_from(environment) == ServiceManager("/run/n", 2.0)
    assert environment == {"PATH": "/bin"}


@pytest.mark.parametrize(
    "variables", [{"WATCHDOG_USEC": "soon"}, {"WATCHDOG_USEC": "5", "WATCHDOG_PID": "0"}]
)
def test_malformed_or_foreign_watchdog_is_ignored(variables):
    assert take_from(variables).watchdog_s == 0


@pytest.mark.parametrize("address", ["", "/absent/socket", "/" + "x" * 200])
def test_missing_service_manager_does_no_harm(address):
    assert not ServiceManager(address).notify("READY=1")
