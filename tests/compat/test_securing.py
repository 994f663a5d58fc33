"""A running cluster of release 0.1.0 moves to TLS and enforced rules without losing a task.

The test runs the commands of the upgrade page, and applies its settings, in the page's order.
"""

import json
import os
import re
import subprocess
import sys
import urllib.request
from contextlib import suppress
from pathlib import Path

import pytest

from protocol.support.private_files import replace_private
from quorate.cli.dev.processes import free_ports, kill_leftovers, remove_cgroups, remove_network
from tests.support.clusters import COMMAND_S_MAX, wait_for
from tests.support.effort import effort

from .marks import only_release

pytestmark = only_release("0.1.0")

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/operations/upgrade.md"
USERS = {
    "ops": "ops secret-of-operators-masters-and-agents\n",
    "web-team": "web-team secret-of-the-web-team framework,operator\n",
    "data-team": "data-team secret-of-the-data-team framework,operator\n",
}
MASTERS, AGENT = effort(("m1",), ("m1", "m2", "m3")), "a1"
SCRIPT = "echo before; until [ -e go ]; do sleep 0.1; done; echo after; exit 7"


def blocks_of_step(number, language):
    text = re.search(rf"\n### {number}\. .*?(?=\n##)", PAGE.read_text(), re.DOTALL)[0]
    return "".join(re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL))


class MixedCluster:
    """Daemons that each run either the release or this source tree."""

    def __init__(self, directory, release):
        self.directory, self.release = directory, release
        self.processes = {}
        ports = iter(free_ports(7))
        self.addresses = {name: f"127.0.0.1:{next(ports)}" for name in MASTERS}
        self.metrics = {name: f"127.0.0.1:{next(ports)}" for name in (*MASTERS, AGENT)}
        self.masters = ",".join(self.addresses.values())
        for name, line in USERS.items():
            replace_private(directory / name, line)
        for name in ("credentials", "agent-credentials"):
            replace_private(directory / name, "".join(USERS.values()))
        (directory / "bin").mkdir()
        program = directory / "bin/quorate"
        program.write_text(f'#!/bin/sh\nexec {sys.executable} -P -m master.ctl "$@"\n')
        program.chmod(0o755)

    def environment(self, source, user="ops"):
        return {
            "PATH": f"{self.directory}/bin:{os.environ['PATH']}",
            "HOME": str(self.directory),
            "PYTHONPATH": str(source),
            "QUORATE_MASTERS": self.masters,
            "QUORATE_CREDENTIALS": str(self.directory / user),
        }

    def start(self, name, source, settings):
        if name == AGENT:
            flags = ["agent", "--masters", self.masters, "--work-dir", self.directory / name]
            flags += ["--listen", "127.0.0.1:0", "--resources", "cpus:4;mem:2GiB;disk:1GiB"]
        else:
            flags = ["master", "--peers", self.masters, "--data-dir", name]
            flags += ["--listen", self.addresses[name]]
        (self.directory / f"{name}.toml").write_text(settings)
        flags += ["--metrics", self.metrics[name], "--config", f"{name}.toml"]
        with (self.directory / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                [sys.executable, "-P", "-m", *flags],
                cwd=self.directory,
                env=self.environment(source),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def restart(self, names, settings):
        """Restart the daemons with this source tree, each once the previous one is ready."""
        for name in names:
            self.stop(name)
            self.start(name, ROOT, settings)
            wait_for(lambda name=name: self.is_ready(name), f"{name} to be ready")

    def is_ready(self, name):
        assert self.processes[name].poll() is None, (self.directory / f"{name}.log").read_text()
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            opener.open(f"http://{self.metrics[name]}/ready", timeout=COMMAND_S_MAX).close()
        except urllib.error.HTTPError as response:
            response.close()
            return False
        except OSError:
            return False
        return True

    def stop(self, name):
        process = self.processes.pop(name)
        process.terminate()
        with suppress(subprocess.TimeoutExpired):
            process.wait(COMMAND_S_MAX)
        process.kill()
        process.wait()

    def attempt(self, script, user="ops", source=ROOT):
        return subprocess.run(
            ["bash", "-eu", "-c", script],
            cwd=self.directory,
            env=self.environment(source, user),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_S_MAX,
        )

    def run(self, script, user="ops", source=ROOT):
        done = self.attempt(script, user, source)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def find_task(self, source=ROOT):
        """Return the web team's first task, as the team sees it."""
        tasks = json.loads(self.run("quorate ps -a -o json", "web-team", source))
        return next(task for task in tasks if task["task_id"] == "survivor-0")


@pytest.fixture
def cluster(release_source, tmp_path):
    cluster = MixedCluster(tmp_path, release_source)
    try:
        yield cluster
    finally:
        for name in reversed(list(cluster.processes)):
            cluster.stop(name)
        while kill_leftovers(tmp_path):
            pass
        remove_cgroups(tmp_path / AGENT)
        remove_network(tmp_path / AGENT)


def test_running_cluster_of_the_release_is_secured_without_losing_a_task(cluster):
    old, admin = cluster.release, "admin.credentials"
    of_masters, of_agent = 'credentials = "credentials"\n', 'credentials = "agent-credentials"\n'
    for name in MASTERS:
        cluster.start(name, old, of_masters)
    cluster.start(AGENT, old, of_agent)
    wait_for(
        lambda: "connected" in cluster.attempt("quorate agents", source=old).stdout, "the agent"
    )
    cluster.run(f"quorate run -d --name survivor --role web -- sh -c '{SCRIPT}'", "web-team", old)
    wait_for(lambda: cluster.find_task(old)["state"] == "RUNNING", "the task to run")
    before = cluster.find_task(old)

    cluster.run(blocks_of_step(1, "sh"))
    cluster.restart(MASTERS, of_masters)
    warning = "1 connection without TLS: agent "
    wait_for(lambda: warning in cluster.run("quorate doctor --only cluster"), "the old agent")
    cluster.restart([AGENT], of_agent)
    assert cluster.run("quorate logs survivor-0", "data-team", old) == "before\n"

    of_masters += blocks_of_step(2, "toml")
    cluster.restart(MASTERS, of_masters)
    cluster.run(blocks_of_step(3, "sh"))
    cluster.run(blocks_of_step(4, "sh"), admin)
    cluster.restart([AGENT], blocks_of_step(4, "toml").replace("/etc/quorate/", ""))
    (cluster.directory / "agent-credentials").unlink()
    cluster.run(blocks_of_step(5, "sh"), admin)
    cluster.restart(MASTERS, of_masters + blocks_of_step(5, "toml"))
    wait_for(lambda: cluster.is_ready(AGENT), "the agent to register")

    checks = json.loads(cluster.run("quorate doctor --only cluster -o json", admin))
    security = [each for each in checks if each["name"] in ("access", "security", "identity")]
    assert [each["status"] for each in security] == ["ok"] * 3, security
    assert "TLS" in cluster.attempt("quorate ps", "web-team", old).stderr
    assert "secret is wrong" in cluster.attempt("quorate ps", "ops").stderr
    denied = cluster.attempt(f"quorate logs {before['framework_id']}/survivor-0", "data-team")
    assert "data-team lacks the permission" in denied.stderr

    after = cluster.find_task()
    for key in ("state", "pid", "launch", "agent_id"):
        assert after[key] == before[key]
    [sandbox] = cluster.directory.glob(f"{AGENT}/sandboxes/*/*/")
    (sandbox / "go").touch()
    wait_for(lambda: cluster.find_task()["state"] != "RUNNING", "the task to end")
    assert cluster.find_task()["exit_code"] == 7
    assert cluster.run("quorate logs survivor-0", "web-team") == "before\nafter\n"
    assert cluster.run("quorate run --role web -- echo new", "web-team") == "new\n"
