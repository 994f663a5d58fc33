"""Runs a master, an agent, a standalone log and `quorate` commands in one directory."""

import fcntl
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

# A member's address is part of its data, so recorded data must be served at the same address.
ADDRESSES = {"master": "127.0.14.1:7000", "rlog": "127.0.14.1:7100"}
CREDENTIALS = "ops secret-for-compatibility-tests\n"
JOIN_TOKEN = "join.token"
TIMEOUT_S = 120


class Deployment(ExitStack):
    """Owns the processes that it starts, and stops them on exit."""

    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self._processes = []
        credentials = directory / "credentials"
        credentials.touch(0o600)
        credentials.write_text(CREDENTIALS)
        self.environment = {
            **{name: value for name, value in os.environ.items() if "QUORATE_" not in name},
            "QUORATE_MASTERS": ADDRESSES["master"],
            "QUORATE_CREDENTIALS": str(credentials),
            "HOME": str(directory / "home"),
            "PYTHONUNBUFFERED": "1",
            "TZ": "UTC",
        }

    def start(self, name, *arguments, **variables):
        """Start Python with these arguments. Its output goes to the file NAME.out."""
        with (self.directory / f"{name}.out").open("w") as output:
            process = subprocess.Popen(
                [sys.executable, "-P", *arguments],
                cwd=self.directory,
                env=self.environment | variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        self._processes.append(process)
        self.callback(process.wait, TIMEOUT_S)
        self.callback(process.terminate)
        return process

    def start_member(self, daemon, *settings):
        """Start `master` or `rlog` on the data directory of the same name."""
        flags = ["--listen", ADDRESSES[daemon], "--data-dir", daemon, *settings]
        process = self.start(daemon, "-m", daemon, *flags, "--credentials", "credentials")
        self.wait_until(lambda: _is_listening(ADDRESSES[daemon]))
        return process

    def start_agent(self, *settings, program=("-m", "agent")):
        """Start the agent. It uses the shared credentials unless it has a token or has joined."""
        joins = any((self.directory / name).exists() for name in (JOIN_TOKEN, "agent/identity"))
        return self.start(
            "agent",
            *program,
            *settings,
            *("--masters", ADDRESSES["master"]),
            *(("--join-token-file", JOIN_TOKEN) if joins else ("--credentials", "credentials")),
            *("--work-dir", "agent", "--listen", "127.0.0.1:0", "--hostname", "node1"),
            *("--backend", "process"),
            *("--resources", "cpus:8;mem:4GiB;disk:1GiB;ports:[31000-31099]"),
            *("--attributes", "rack:r1;zone:a", "--reserved", "static=cpus:1"),
            QUORATE_CREDENTIALS="",
        )

    def run(self, *arguments):
        """Run Python with these arguments, and return its output once it has succeeded."""
        result = subprocess.run(
            [sys.executable, "-P", *arguments],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
        )
        assert result.returncode == 0, f"{arguments}: {result.stdout}{result.stderr}"
        return result.stdout

    def quorate(self, command, *arguments):
        return self.run("-m", "master.ctl", *command.split(), *arguments)

    def query(self, command):
        """Return the JSON values that a command prints, as one document or one on each line."""
        text = self.quorate(command)
        try:
            return json.loads(text)
        except json.JSONDecodeError:
            return [json.loads(line) for line in text.splitlines()]

    def output(self, name):
        return (self.directory / f"{name}.out").read_text()

    def wait_until(self, condition):
        deadline_s = time.monotonic() + TIMEOUT_S
        while not condition():
            has_failed = any((process.poll() or 0) > 0 for process in self._processes)
            if has_failed or time.monotonic() > deadline_s:
                outputs = {path.name: path.read_text() for path in self.directory.glob("*.out")}
                raise AssertionError(f"a process failed or the wait timed out: {outputs}")
            time.sleep(0.05)


@contextmanager
def exclusive_deployment(directory):
    """Yield a deployment. Its addresses are fixed, so concurrent tests take turns."""
    from quorate.cli.dev.processes import kill_leftovers, remove_cgroups  # not in release 0.1.0

    with Path(tempfile.gettempdir(), f"quorate-compat-{os.getuid()}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            with Deployment(directory) as deployment:
                yield deployment
        finally:  # An agent's launcher, tasks and cgroups outlive the agent on purpose.
            kill_leftovers(directory)
            remove_cgroups(directory / "agent")


def _is_listening(address):
    host, _, port = address.partition(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0
