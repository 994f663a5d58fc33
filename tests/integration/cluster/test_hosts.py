"""Daemons with IPv6, a changing address, SIGHUP and a Python without pidfd wrappers."""

import json
import os
import pty
import signal
import socket
import subprocess
import sys
import urllib.request
from contextlib import ExitStack
from pathlib import Path

import pytest
from pyroute2 import IPRoute

from quorate.cli.dev.processes import kill_leftovers, remove_cgroups
from tests.support.clusters import wait_for
from tests.support.netns import run_apart

MASTER, BEFORE, AFTER = "fd77::1", "fd77::20", "fd77::21"
NO_DUPLICATE_DETECTION = 2  # IFA_F_NODAD
WITHOUT_PIDFDS = """
import os, signal
for module, name in ((os, "pidfd_open"), (os, "memfd_create"), (signal, "pidfd_send_signal")):
    vars(module).pop(name, None)
"""
WAIT_S_MAX = 120


def change_address(operation, address):
    with IPRoute() as route:
        (index,) = route.link_lookup(ifname="eth0")
        options = {"flags": NO_DUPLICATE_DETECTION} if operation == "add" else {}
        route.addr(operation, index=index, address=address, prefixlen=64, **options)


class Daemons(ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        (directory / "sitecustomize.py").write_text(WITHOUT_PIDFDS)
        self.environment = {**os.environ, "PYTHONPATH": str(directory), "HOME": str(directory)}
        self.callback(remove_cgroups, directory / "agent")
        self.callback(kill_leftovers, directory)

    def start(self, name, *flags):
        command = [sys.executable, "-m", name, "--insecure", *map(str, flags)]
        with (self.directory / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, stderr=log, env=self.environment)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def wait_for_log(self, name, text):
        wait_for(lambda: text in (self.directory / f"{name}.log").read_text(), f"{name}: {text}")

    def quorate(self, verb, *words):
        access = {"QUORATE_MASTERS": f"[{MASTER}]:7000"}
        command = [Path(sys.executable).with_name("quorate"), verb, "--insecure", *words]
        environment = self.environment | access
        return subprocess.check_output(command, env=environment, text=True, timeout=WAIT_S_MAX)


@pytest.mark.skipif(not Path("/proc/net/if_inet6").exists(), reason="the kernel has no IPv6")
def test_cluster_survives_sighup_and_a_new_ipv6_address(tmp_path):
    def body(outside):
        change_address("add", MASTER)
        outside.call(lambda: change_address("add", BEFORE))
        with Daemons(tmp_path) as daemons:
            master = daemons.start(
                *("master", "--data-dir", tmp_path / "master", "--metrics", "[::]:9700"),
                *("--listen", "0.0.0.0:7000", "--advertise", f"[{MASTER}]:7000"),
            )
            flags = ("--masters", f"[{MASTER}]:7000", "--work-dir", tmp_path / "agent")
            flags += ("--set", "silence_s=4")
            agent = outside.call(lambda: daemons.start("agent", *flags))
            daemons.wait_for_log("agent", "] registered")
            assert daemons.quorate("run", "--", "echo", "over IPv6") == "over IPv6\n"

            daemons.wait_for_log("master", "http://[::]:9700/metrics")
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            for host in ("[::1]", "127.0.0.1"):
                direct.open(f"http://{host}:9700/metrics", timeout=WAIT_S_MAX).close()
            socket.create_connection(("127.0.0.1", 7000)).close()

            for name, process in (("master", master), ("agent", agent)):
                process.send_signal(signal.SIGHUP)
                daemons.wait_for_log(name, "ignoring SIGHUP")

            outside.call(lambda: change_address("del", BEFORE))
            outside.call(lambda: change_address("add", AFTER))

            def has_moved():
                (listed,) = json.loads(daemons.quorate("agents", "-o", "json"))
                return listed["address"].startswith(f"[{AFTER}]:")

            daemons.wait_for_log("agent", "address changed")
            wait_for(has_moved, "the new address")
            assert daemons.quorate("run", "--", "echo", "moved") == "moved\n"
            assert (master.poll(), agent.poll()) == (None, None)

    run_apart(body)


def test_dev_cluster_stops_when_its_terminal_is_closed(tmp_path):
    terminal, device = pty.openpty()
    command = ["setsid", "--ctty", Path(sys.executable).with_name("quorate"), "dev"]
    command += ["--masters", "1", "--agents", "1"]
    environment = {**os.environ, "HOME": str(tmp_path), "TMPDIR": str(tmp_path)}
    streams = {"stdin": device, "stdout": device, "stderr": device}
    with subprocess.Popen(
        ["env", "--default-signal=HUP", *command], env=environment, **streams
    ) as dev:
        os.close(device)
        output = b""
        while b"Press ctrl-C" not in output:
            output += os.read(terminal, 4096)
        os.close(terminal)
        assert dev.wait(WAIT_S_MAX) == 0
    (directory,) = tmp_path.glob("quorate-dev-*")
    assert "master stopping" in (directory / "m1.log").read_text()
    assert not kill_leftovers(directory)
