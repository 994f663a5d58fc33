"""`quorate batch` with real tasks, on a cluster with TLS and access rules."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from quorate.cli.commands.batch.commands import app
from quorate.cli.commands.frameworks.definitions import DefinitionError
from quorate.cli.target import CommandError, MisuseError
from tests.support.clusters import wait_for
from tests.support.secure_cluster import add_user, secure_cluster

EXAMPLE = str(Path(__file__).parents[3] / "examples/batch/sweep.yaml")
SMALL = ("--cpus", "0.1", "--mem", "32MiB")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with secure_cluster(tmp_path_factory.mktemp("batch")) as up:
        flags = ("--listen", "127.0.0.1:0", "--principal", "scheduler", "--role", "data")
        up.start("batch", "serve", "--lease", "30", "--preempt-after", "1", *flags)
        wait_for(lambda: up.quorate("batch", "list").returncode == 0, "the scheduler")
        yield up


@pytest.fixture(scope="module")
def team(cluster):
    return add_user(cluster, "data-team", "developer", "data")


def batch(user, verb, *arguments, status=0):
    """Run a command in this process, which is faster than starting one."""
    flags = ("--masters", ",".join(user.masters), "--credentials", user.credentials)
    ran = CliRunner().invoke(app, [verb, *flags, *arguments], catch_exceptions=False)
    assert ran.exit_code == status, ran.output
    return ran


def test_example_runs_once_for_one_key(team):
    arguments = ("--file", EXAMPLE, "--key", "example", "--wait")
    squares, greeting = batch(team, "submit", *arguments).stdout.split()
    assert batch(team, "logs", f"{squares}.5").stdout == "25\n"
    assert batch(team, "logs", greeting).stdout == "hello\n"
    again = batch(team, "submit", *arguments)
    assert again.stdout.split() == [squares, greeting]
    assert "already submitted" in again.stderr
    assert "succeeded (6 succeeded)" in batch(team, "status", squares).stdout
    row = batch(team, "list", "-a", "--name", "squares").stdout.splitlines()[1]
    assert row.split()[:4] == [squares, "squares", "data-team", "succeeded"]


def test_failed_job_is_retried_and_keeps_the_output_of_each_attempt(team):
    command = "echo attempt $BATCH_ATTEMPT; exit 3"
    flags = ("--retries", "1", "--retry-delay", "0")
    job = batch(team, "submit", *SMALL, *flags, command).stdout.strip()
    assert "failed: " in batch(team, "wait", job, status=1).stderr
    assert batch(team, "logs", job, "--attempt", "1").stdout == "attempt 1\n"
    (element,) = json.loads(batch(team, "status", job, "-o", "json").stdout)["elements"]
    assert [each["exitCode"] for each in element["attempts"]] == [3, 3]


def test_second_user_preempts_the_first(cluster, team):
    other = add_user(cluster, "web-team", "developer", "data")
    flags = ("--cpus", "2", "--mem", "32MiB")
    array = batch(team, "submit", *flags, "--array", "1-2", "sleep", "600").stdout.strip()
    wait_for(lambda: batch(team, "status", array).stdout.count(" running  ") == 2, "two tasks")
    job = batch(other, "submit", *flags, "echo", "my turn").stdout.strip()
    assert batch(other, "logs", "--follow", job).stdout == "my turn\n"
    assert "1 preempted" in batch(team, "status", f"{array}.2").stdout
    batch(team, "wait", array, "--timeout", "0.1", status=124)
    batch(team, "cancel", "--owner", "data-team")
    assert "2 cancelled" in batch(team, "wait", array, status=1).stderr


def test_access_rules_apply(cluster, team):
    viewer = add_user(cluster, "viewer", "viewer", "data")
    job = batch(team, "submit", "--cpus", "99", "--env", "TOKEN=secret", "true").stdout.strip()
    assert "secret" not in batch(viewer, "status", job, "-o", "json").stdout
    for user, *arguments in (
        (viewer, "submit", "true"),
        (viewer, "cancel", job),
        (team, "submit", "--user", "root", "true"),
        (team, "weight", "data-team", "5"),
    ):
        with pytest.raises(CommandError, match="lacks"):
            batch(user, *arguments)
    batch(cluster.embedded.target, "weight", "data-team", "5")
    assert batch(team, "users").stdout.splitlines()[1].split()[:3] == ["data-team", "data", "5"]
    batch(cluster.embedded.target, "weight", "data-team", "1")
    batch(team, "cancel", job)


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("a.yaml", "- command: a\n- command: b\n  array: 5-1\n", "line 3: [1].array: "),
        ("b.yaml", "command: a\nretrys: 2\n", "line 2: retrys: this field is not known"),
        ("c.json", '{"jobs": [\n{"command": "a"},\n{"cpus": 0}]}', "line 3: jobs[1].cpus: "),
        ("d.toml", '[[jobs]]\ncommand = "a"\n[[jobs]]\nname = "b"\n', "line 3: jobs[1].command: "),
        ("e.yaml", "jobs: [{command: a}]\ncpus: 1\n", "line 2: cpus: "),
        ("f.yaml", "command: a\nmem: 3XB\n", "line 2: mem: "),
    ],
)
def test_bad_file_is_refused_with_line_and_field(team, tmp_path, name, text, message):
    (tmp_path / name).write_text(text)
    before = batch(team, "list", "-a", "-o", "name").stdout
    with pytest.raises(DefinitionError) as refused:
        batch(team, "submit", "--file", str(tmp_path / name))
    assert str(refused.value).startswith(f"{tmp_path / name} {message}")
    assert batch(team, "list", "-a", "-o", "name").stdout == before


def test_bad_flag_is_named(team):
    with pytest.raises(MisuseError, match="--max-parallel: it applies only to an array"):
        batch(team, "submit", "--max-parallel", "2", "true")


def test_local_script_runs_with_its_interpreter(team, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("job.sh").write_text('#!/bin/bash\nparts=(a b c)\necho "${parts[$1]} $(cat in/data)"\n')
    Path("data").write_text("sent")
    flags = (*SMALL, "--wait", "--upload", "data:in/")
    job = batch(team, "submit", *flags, "./job.sh", "1").stdout.strip()
    assert batch(team, "logs", job).stdout == "b sent\n"
    array = batch(team, "submit", *flags, "--array", "2-2", "./job.sh $BATCH_INDEX").stdout.strip()
    assert batch(team, "logs", f"{array}.2").stdout == "c sent\n"
    assert batch(team, "list", "-a", "--name", "job.sh", "-o", "name").stdout.split() == [
        job,
        array,
    ]
    assert "had already ended" in batch(team, "remove", job).stdout


def test_sources_of_a_file_are_sent_to_the_schedulers_default_role(team, tmp_path):
    (tmp_path / "input").mkdir()
    (tmp_path / "input/data").write_text("x" * 10_000)
    file = tmp_path / "job.yaml"
    text = "command: wc -c < in/data\ncpus: 0.1\nfiles:\n  - {path: in, source: input}\n"
    file.write_text(text)
    job = batch(team, "apply", str(file), "--wait").stdout.strip()
    assert batch(team, "logs", job).stdout == "10000\n"
    file.write_text(text.replace("input", "absent"))
    with pytest.raises(DefinitionError, match=r"line 4: .*absent"):
        batch(team, "apply", str(file))


def test_run_sends_a_script_and_uses_a_secret(cluster, tmp_path):
    (tmp_path / "value").write_text("hunter2")
    assert (
        cluster.quorate(
            "secret", "set", "db", "--role", "default", "--file", str(tmp_path / "value")
        ).returncode
        == 0
    )
    (tmp_path / "job.sh").write_text('echo "$1 $PASSWORD $(cat /etc/app/key)"\n')
    flags = ("--secret-env", "PASSWORD=db", "--secret-file", "/etc/app/key=db")
    ran = cluster.quorate("run", *flags, str(tmp_path / "job.sh"), "a  b")
    assert (ran.returncode, ran.stdout) == (0, "a  b hunter2 hunter2\n"), ran.stderr
