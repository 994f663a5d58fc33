"""`quorate NOUN VERB`, merged logs, completion and start-up imports against a real cluster."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.clusters import COMMAND_S_MAX, running_cluster, wait_for

SCRIPTS = Path(sys.executable).parent
SLOW_IMPORTS = {"structlog", "rich", "msgspec", "lmdb", "master", "agent", "rlog.kv"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A cluster with the running tasks web-0 and web-1, and the failed task bad-0."""
    with running_cluster(1, 1, tmp_path_factory.mktemp("cluster")) as cluster:
        script = "seq 5; exec sleep 600"
        cluster.quorate("run", "-d", "-n", "2", "--name", "web", "--shell", "--", script)
        cluster.quorate("run", "--name", "bad", "--role", "batch", "false")
        cluster.running("web-0")
        cluster.running("web-1")
        yield cluster


def output(cluster, line):
    ran = cluster.quorate(*line.split())
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


def run(cluster, *command, **environment):
    environment |= cluster.environment()
    environment["PATH"] = f"{SCRIPTS}:{environment['PATH']}"
    return subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_S_MAX,
        check=True,
    )


def test_filters_select_tasks_and_a_state_includes_ended_ones(cluster):
    assert output(cluster, "task list --framework web --name *-1 -o name") == "fw-1/web-1\n"
    heading, row = output(cluster, "task list --state failed -o wide").splitlines()
    assert heading.split()[-1] == "COMMAND"
    assert {"fw-2/bad-0", "batch", "false"} <= set(row.split())


def test_status_shows_an_agent_with_its_tasks(cluster):
    text = output(cluster, "agent status a1")
    assert ["State", "connected"] in [line.split() for line in text.splitlines()]
    assert "fw-1/web-0" in text
    assert json.loads(output(cluster, "task status bad-0 -o json"))["exit_code"] == 1
    ran = cluster.quorate("framework", "status", "absent")
    assert (ran.returncode, ran.stderr) == (
        1,
        "quorate: no framework absent; see `quorate framework list`\n",
    )


def test_logs_of_a_framework_name_the_task_of_each_line(cluster):
    expected = ["web-0| 4", "web-0| 5", "web-1| 4", "web-1| 5"]
    wait_for(
        lambda: sorted(output(cluster, "framework logs web --tail 2").splitlines()) == expected,
        "the output of both tasks",
    )
    assert output(cluster, "logs web-0 --tail 1") == "5\n"


def test_followed_logs_end_with_the_framework(cluster):
    cluster.quorate("run", "-d", "--name", "brief", "--shell", "--", "echo up; exec sleep 600")
    follower = cluster.start("logs", "-f", "brief")
    assert follower.stdout.readline() == "brief-0| up\n"
    output(cluster, "framework teardown brief --yes")
    assert follower.wait(COMMAND_S_MAX) == 0


def test_exec_passes_flags_to_the_program_and_accepts_it_without_a_terminal(cluster):
    ran = run(cluster, "quorate", "exec", "-it", "web-0", "echo", "-h", "--help")
    assert ran.stdout == "-h --help\n"
    assert "continuing without --tty" in ran.stderr


@pytest.mark.parametrize("line", ["agents", "run -- true"])
def test_common_commands_import_no_slow_library(cluster, line):
    ran = run(cluster, "quorate", *line.split(), PYTHONPROFILEIMPORTTIME="1")
    imported = {each.rpartition("|")[2].strip() for each in ran.stderr.splitlines()}
    assert "protocol.codecs.operator" in imported
    assert imported & SLOW_IMPORTS == set()


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("ag", "agent agents"),
        ("agent d", "drain deactivate"),
        ("master --data", "--data-dir"),
        ("run --mem", "--mem --mem-limit --memory"),
        ("state pu", "put"),
        ("ps -o w", "wide"),
        ("task logs web", "web-0 web-1"),
    ],
)
def test_bash_completes_commands_flags_and_ids(cluster, line, expected):
    script = f"""
        source <(quorate completion bash)
        COMP_WORDS=(quorate {line}); COMP_CWORD={len(line.split())}
        _quorate_completion quorate; echo "${{COMPREPLY[@]}}"
    """
    assert sorted(run(cluster, "bash", "-c", script).stdout.split()) == sorted(expected.split())


@pytest.mark.parametrize(
    ("shell", "script"),
    [
        ("fish", "quorate completion fish | source; complete -C 'quorate agent dr'"),
        (
            "zsh",
            "compdef() { }; _arguments() { print -r -- $1 }; source <(quorate completion zsh); "
            "words=(quorate agent dr); CURRENT=3; _quorate_completion",
        ),
    ],
)
def test_other_shells_complete_a_verb(cluster, shell, script):
    if not shutil.which(shell):
        pytest.skip(f"{shell} is not installed")
    assert "drain" in run(cluster, shell, "-c", script).stdout
