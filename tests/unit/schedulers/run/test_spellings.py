"""Flags and group files of `quorate run` accept the usual spellings and misread none."""

import pytest
import typer

from protocol.messages.values import HostPath, ProcessLimit
from schedulers.run.errors import JobError
from schedulers.run.job import make_member
from schedulers.run.main import app
from schedulers.run.options import parse_job
from schedulers.run.task_flags import UNLIMITED
from tests.unit.schedulers.run.test_group_file import read

CONTEXT = typer.main.get_command(app).make_context("run", ["true"])


def member_of(flags):
    return make_member(parse_job(CONTEXT, [*flags.split(), "--", "true"]))


def test_flags_take_the_usual_spellings():
    member = member_of(
        "--cpus 500m --mem 1g --max-time 5m --kill-grace 10 --constraint rack=r1,zone=a "
        "--host-path /a:/b:rw --ulimit core=-1 --check http://localhost:8080/up "
        "--uri http://a/b.tar#executable=false&packed=no"
    )
    task, isolation = member.description, member.description.container.isolation
    assert member.demand.resources.scalars == {"cpus": 500, "mem": 1 << 30}
    assert [each.attribute for each in member.demand.constraints] == ["rack", "zone"]
    assert (task.completion_ns, task.kill_grace_ns) == (300 * 10**9, 10 * 10**9)
    assert isolation.host_paths == (HostPath("/a", "/b"),)
    assert isolation.process_limits == (ProcessLimit("CORE", UNLIMITED, UNLIMITED),)
    assert (task.checks[0].port, task.checks[0].path) == (8080, "/up")
    assert (task.uris[0].executable, task.uris[0].extract) == (False, True)


@pytest.mark.parametrize(
    ("flags", "error"),
    [
        ("--mem 128", "--mem '128'.*128MiB"),
        ("--mem-limit 128", "--mem-limit '128'.*128MiB"),
        ("--cpus 1;gpus:1", "--cpus"),
        ("--max-time inf", "--max-time"),
        ("--timeout nan", "--timeout"),
        ("--check-interval 1e30", "--check-interval"),
        (f"--priority {10**30}", "--priority"),
        (f"--send-max {10**30}", "--send-max"),
        ("--check http://example.org/up", "invalid check"),
        ("--host-path /a:/b:ro,z", "--host-path"),
        ("--uri http://a/b#sha256=", "needs a value"),
    ],
)
def test_unusable_value_names_its_flag(flags, error):
    with pytest.raises(JobError, match=error):
        member_of(flags)


def test_group_file_keeps_the_spelling_of_values(tmp_path):
    text = '[a]\ncommand = "true"\nmax_time = "1m"\nenv = {A = true, B = 1.10, C = 2030-01-31}'
    task = read(tmp_path, text).members["a"].description
    assert [each.value for each in task.environment] == ["true", "1.10", "2030-01-31"]
    assert task.completion_ns == 60 * 10**9


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("user = true", "needs a value"),
        ("cpus = [1, 2]", "takes one value"),
        ("env = {a.b = 1}", "nested table"),
        ("max-time = inf", "not a valid duration"),
        ("max-time = 1\nmax_time = 2", "the same option"),
    ],
)
def test_group_file_refuses_a_value_of_the_wrong_shape(tmp_path, line, error):
    with pytest.raises(JobError, match=error):
        read(tmp_path, f'[a]\ncommand = "true"\n{line}')
