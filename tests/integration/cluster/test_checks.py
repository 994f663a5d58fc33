"""Unhealthy tasks are killed and readiness is reported, also after an agent restart."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.clusters import SLEEPER, Cluster, is_alive, running_cluster, wait_for
from tests.support.containers import needs_root

# Serves HTTP on its port: 200 while the file `well` is there, 503 when it is not.
SERVER = """
import http.server, os, sys
class Answer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if os.path.exists(self.path[1:]) else 503)
        self.end_headers()
    def log_message(self, *words):
        pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT0"])), Answer).serve_forever()
"""
SERVE = f"touch well; exec python3 -c '{SERVER.replace(chr(39), chr(34))}'"
FAST = ("--ports", "1", "--check-interval", "0.1", "--check-grace", "60")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster
        cluster.end_runs()


def verdicts(cluster: Cluster, name: str) -> tuple[object, object]:
    task = cluster.task(name)
    return (task["health"], task["readiness"]) if task else (None, None)


def find_sandbox(cluster: Cluster, task_id: str) -> Path:
    """Return where the machine has a running task's sandbox."""
    environment = Path(f"/proc/{cluster.running(task_id)['pid']}/environ").read_text()
    variables = dict(each.partition("=")[::2] for each in environment.split("\0"))
    return Path(variables["QUORATE_SANDBOX"])


def test_task_becomes_ready_and_is_ended_when_it_is_ill(cluster: Cluster) -> None:
    checks = ("--check", "http:/well", "--check", "tcp", "--ready", "http:/ready")
    run = cluster.run("web", SERVE, *checks, *FAST)
    wait_for(lambda: verdicts(cluster, "web-0") == ("healthy", "unready"), "the first answers")
    task = cluster.running("web-0")
    sandbox = find_sandbox(cluster, "web-0")
    (sandbox / "ready").touch()
    wait_for(lambda: verdicts(cluster, "web-0") == ("healthy", "ready"), "it to be ready")
    assert "RUNNING ready" in cluster.quorate("ps").stdout
    explained = cluster.quorate("explain", "web-0").stdout
    assert "healthy, checked by http:/well, tcp" in explained
    assert "ready, checked by http:/ready" in explained
    agent = cluster.embedded.agents[0]
    agent.kill()
    agent.start()
    (sandbox / "ready").unlink()
    wait_for(lambda: verdicts(cluster, "web-0") == ("healthy", "unready"), "the next agent to ask")
    (sandbox / "well").unlink()
    wait_for(lambda: not is_alive([task["pid"]]), "it to be ended")
    wait_for(lambda: run.poll() is not None, "its framework to be told")
    ended = cluster.task("web-0")
    assert ended is not None
    assert (ended["state"], ended["reason"]) == ("FAILED", "UNHEALTHY")
    assert "http:/well failed 3 times in a row, last: HTTP status 503" in ended["message"]


def test_command_is_asked_inside_the_container(cluster: Cluster) -> None:
    """It finds the task's files, and the processes of the task alone."""
    inside = "command:test -f well && test $(ls -d /proc/[0-9]* | wc -l) -lt 9"
    ill = "command:echo no more; test -f well"
    run = cluster.run("inside", f"touch well; {SLEEPER}", "--ready", inside, "--check", ill, *FAST)
    wait_for(lambda: verdicts(cluster, "inside-0") == ("healthy", "ready"), "it to be ready")
    (find_sandbox(cluster, "inside-0") / "well").unlink()
    wait_for(lambda: run.poll() is not None, "its framework to be told of its end")
    ended = cluster.task("inside-0")
    assert ended is not None
    assert ended["reason"] == "UNHEALTHY"
    assert "failed 3 times in a row, last: exit status 1: no more" in ended["message"]


@needs_root
def test_ports_are_asked_in_the_network_of_the_task(cluster: Cluster) -> None:
    """It listens on the loopback address of a network of its own, which nobody else reaches."""
    checks = ("--check", "http:/well", "--network", "own")
    cluster.run("apart", SERVE, *checks, *FAST)
    wait_for(lambda: verdicts(cluster, "apart-0")[0] == "healthy", "it to be asked")
