"""Groups of a file: their tasks, where these are placed, and what a wrong file is told."""

from pathlib import Path
from typing import cast

import pytest
import typer

from protocol.messages.values import Group, Variable
from protocol.resources import parse_resources
from schedulers.matching import Placement
from schedulers.run.errors import JobError
from schedulers.run.group_file import GroupFile
from schedulers.run.job import Job
from schedulers.run.main import app

WEB = """
[server]
command = "serve $PORT0"
ports = 2
env = {COLOUR = "blue"}
volume = ["pages:pages"]

[proxy]
command = ["proxy", "--all"]
cpus = 0.5
publish = [80]
volume = ["pages:pages:ro"]
leading = true

[log]
command = "ship"
expendable = true
"""


def read(directory: Path, text: str, *words: str, instances: int = 1) -> Job:
    path = directory / "web.toml"
    path.write_text(text)
    context = typer.main.get_command(app).make_context("run", ["--group", str(path), *words])
    return GroupFile(str(path), cast(typer.Context, context)).make_job("", instances)


def test_group_is_placed_as_one_and_launched_as_its_tasks(tmp_path: Path) -> None:
    job = read(tmp_path, WEB, instances=2)
    assert list(job.demands) == ["web-0", "web-1"]
    demand = job.demands["web-1"]
    assert demand.resources == parse_resources("cpus:0.7;mem:192MiB")
    assert (demand.ports, demand.volumes) == (3, ("pages",))
    placed = demand.resources + parse_resources("ports:[31000-31002]")
    server, proxy, log = job.describe(Placement(demand, placed))
    assert [each.task_id for each in (server, proxy, log)] == list(job.tasks_of("web-1"))
    assert server.task_id == "web-1.server" and server.command == ("/bin/sh", "-c", "serve $PORT0")
    assert server.resources == parse_resources("cpus:0.1;mem:64MiB;ports:[31000-31001]")
    assert server.environment == (Variable("COLOUR", "blue"),)
    assert proxy.command == ("proxy", "--all")
    assert proxy.resources == parse_resources("cpus:0.5;mem:64MiB;ports:[31002]")
    assert proxy.group == Group("web-1", 3, 1, is_expendable=False, is_leading=True)
    assert log.group == Group("web-1", 3, 2, is_expendable=True, is_leading=False)


def test_output_names_the_member_and_the_instance_where_there_are_several(tmp_path: Path) -> None:
    marks = [mark for _, mark in read(tmp_path, WEB).tasks.values()]
    assert marks == ["server", "proxy", "log"]
    marks = [mark for _, mark in read(tmp_path, WEB, instances=2).tasks.values()]
    assert marks[2:4] == ["0.log", "1.server"]


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("", "web.toml has 0 tasks; 1 to 64 are allowed"),
        ("[a", "web.toml: invalid TOML"),
        ('command = "a"', "command is not a table; write one table for each task"),
        ("[a]\ncpus = 1", r"\[a\]: no command: pass it"),
        ('[a]\ncommand = "a"\ncpu = 1', r"\[a\]: unknown task option 'cpu'; did you mean cpus\?"),
        ('[a]\ncommand = "a"\ninstances = 2', r"\[a\]: unknown task option 'instanc"),
        ('[a]\ncommand = "a"\ncpus = "many"', r"\[a\]: --cpus 'many'"),
        ('[a]\ncommand = "a"\nports = "b"', r"\[a\]: .*'--ports'"),
        ('[a]\ncommand = "a"\nleading = 1', r"\[a\]: leading = 1 must be true or false"),
        ("[a]\ncommand = 1", r"\[a\]: command = 1 must be a string or a list"),
        ('["a b"]\ncommand = "a"', r"\[a b\]: only letters"),
        (f'[{"a" * 124}]\ncommand = "a"', "invalid task ID 'web-0.a.*at most 128"),
        (
            '[a]\ncommand = "a"\npublish = "31000:80"\n[b]\ncommand = "b"\npublish = "31000:81"',
            "publish the same host port",
        ),
    ],
)
def test_wrong_file_is_told_what_and_where(tmp_path: Path, text: str, told: str) -> None:
    with pytest.raises(JobError, match=told):
        read(tmp_path, text)


@pytest.mark.parametrize("words", [("--cpus", "1"), ("--env", "A=1"), ("--", "ls")])
def test_options_of_a_task_belong_into_the_file(tmp_path: Path, words: tuple[str, ...]) -> None:
    with pytest.raises(
        JobError, match="cannot be combined with --group: put it in the task tables of"
    ):
        read(tmp_path, WEB, *words)
