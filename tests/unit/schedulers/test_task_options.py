"""The flags that all commands share give the same task in each of them."""

import shlex
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
import typer

from protocol.messages.values import HostPath, SecretVariable, TaskDescription, TaskFile, Variable
from protocol.resources import Resources
from quorate.cli.commands import spark
from quorate.cli.commands.batch import commands as batch
from quorate.cli.commands.batch.job_flags import FIELDS, job_of
from quorate.cli.commands.mpi import commands as mpi
from quorate.cli.commands.mpi.run import make_job as make_mpi_job
from schedulers.batch.definition import Definition, make_spec
from schedulers.mpi.job import Node
from schedulers.mpi.scheduler import MpiScheduler
from schedulers.run import main as run
from schedulers.run.job import make_member
from schedulers.run.options import collect_job
from schedulers.spark import application
from schedulers.spark.messages import Start
from schedulers.spark.tasks import (
    describe_driver,
    describe_executor,
    driver_demand,
    executor_demand,
)
from schedulers.task_options import SharedOptions, Upload, apply_options, parse_upload

FLAGS = shlex.split(
    "--image debian:12 --env A=b=c --env OWN --user ada --cpus 2 --mem 2GiB --gpus 1 "
    "--cpus-limit 3 --mem-limit 4GiB --constraint rack=r1 --secret team/key --secret-env PW=db "
    "--secret-file /etc/key.pem=tls --host-path /data --host-path=/srv/:/mnt:ro --device /dev/fuse"
)
PORTS = Resources(ranges={"ports": ((31000, 31000),)})


def parse(command, *words):
    return command.make_context("quorate", [*FLAGS, *words]).params


def run_task(monkeypatch):
    member = make_member(collect_job(parse(typer.main.get_command(run.app), "true")))
    return member.description, member.demand


def batch_task(monkeypatch):
    given = parse(typer.main.get_command(batch.app).commands["submit"], "true")
    job = job_of({name: given[name] for name in FIELDS if given[name]})
    spec = make_spec(msgspec.convert(job, Definition), "")
    return spec.tasks[0], msgspec.defstruct("Demand", ["resources", "constraints"])(
        spec.tasks[0].resources, spec.constraints
    )


def mpi_task(monkeypatch):
    job = make_mpi_job(parse(typer.main.get_command(mpi.app), "-np", "2", "true"))
    return job.template, job.rank


def submit_spark(monkeypatch, *words):
    calls = []
    monkeypatch.setattr(application, "run_application", lambda *given: calls.append(given))
    cluster = ("--masters", "127.0.0.1:1", "--insecure")
    with pytest.raises(SystemExit):
        spark.app([*FLAGS, *cluster, *words, "--class", "A", "a.jar", "--env", "B=1"])
    _, submission, _, options = calls[0]
    assert submission.arguments == ("--env", "B=1")
    return submission.settings, options


def executor_task(monkeypatch):
    settings, options = submit_spark(monkeypatch)
    assert "spark.driver.memory" not in settings
    heap, overhead = (int(settings[f"spark.executor.memory{k}"][:-1]) for k in ("", "Overhead"))
    sizes = {"heap_mib": heap, "memory_mib": heap + overhead, "cores": 1}
    start = msgspec.convert(
        {"driver_url": "", "app_id": "", "java_options": [], "environment": {"A": "spark"}}
        | {"class_path": "", "library_path": "", **sizes}
        | {"cpus": float(settings["spark.quorate.executor.cpus"])},
        Start,
    )
    return describe_executor("1", start, PORTS, options), executor_demand(start, options)


def driver_task(monkeypatch):
    settings, options = submit_spark(monkeypatch, "--deploy-mode", "cluster")
    return describe_driver("", settings, PORTS, options), driver_demand(settings, options)


@pytest.mark.parametrize("make", [run_task, batch_task, mpi_task, executor_task, driver_task])
def test_every_command_takes_the_shared_flags(make, monkeypatch):
    monkeypatch.setenv("OWN", "mine")
    task, demand = make(monkeypatch)
    container = task.container
    assert {Variable("A", "b=c"), Variable("OWN", "mine")} <= set(task.environment)
    assert (container.image.name, task.user) == ("debian:12", "ada")
    assert task.limits == Resources({"cpus": 3000, "mem": 4 << 30})
    assert (demand.resources.scalars.get("cpus", 0), demand.resources.scalars.get("mem", 0)) == (
        2000,
        2 << 30,
    )
    assert demand.resources.scalars.get("gpus", 0) == (0 if make is driver_task else 1000)
    assert demand.constraints[0].values == ("r1",)
    assert container.secrets == ("team/key",)
    assert container.secret_variables == (SecretVariable("PW", "db"),)
    assert container.files == (TaskFile("/etc/key.pem", secret="tls"),)
    mounts = (HostPath("/data", "/data"), HostPath("/srv", "/mnt", is_read_only=True))
    assert (container.isolation.host_paths, container.isolation.devices) == (mounts, ("/dev/fuse",))


def test_ranks_on_one_agent_add_up_their_limits(monkeypatch):
    monkeypatch.setenv("OWN", "")
    job = make_mpi_job(parse(typer.main.get_command(mpi.app), "-n", "2", "true"))
    scheduler = MpiScheduler(job, None)
    scheduler.nodes = [Node("task", "agent", "host", "127.0.0.1:1", 2)]
    limits = scheduler._describe(scheduler.nodes[0], job.rank.resources).limits
    assert limits == Resources({"cpus": 6000, "mem": 8 << 30})


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"variables": ["NOT_SET_ANYWHERE"]}, "is not set here"),
        ({"variables": ["=1"]}, "not of the form NAME=VALUE"),
        ({"secrets": ["a", "a"]}, "--secret: a secret is listed twice"),
        ({"secret_variables": ["db"]}, "VARIABLE=NAME"),
        ({"secret_variables": ["A=db"], "variables": ["A=1"]}, "'A' is set twice"),
        ({"secret_files": ["db"]}, "PATH=NAME"),
        ({"secret_files": ["/proc/a=db"]}, "--secret-file: .* overlaps /proc"),
        ({"uploads": ["/no/such/file"]}, "this host has no such file"),
        ({"uploads": [f"{__file__}:../a"]}, "--upload: .* must not contain"),
        ({"uploads": [__file__, __file__]}, "--upload: .* overlaps"),
        ({"host_paths": ["/a:/b:/c"]}, "--host-path '/a:/b:/c'"),
        ({"host_paths": ["data"]}, "'data'"),
        ({"devices": ["/etc/passwd"]}, "not below /dev"),
        ({"mem_limit": "lots"}, "--mem-limit 'lots'"),
    ],
)
def test_bad_flag_is_explained(options, message):
    with pytest.raises(ValueError, match=message):
        apply_options(TaskDescription(), SharedOptions(**options))


@pytest.mark.parametrize(
    ("text", "source", "path"),
    [
        ("conf/", "conf", "conf"),
        ("conf:/etc/app", "conf", "/etc/app"),
        ("conf:./in/", "conf", "in/conf"),
        ("conf:.", "conf", "conf"),
        ("a:b", "a:b", "a:b"),
        ("a:b:c", "a:b", "c"),
    ],
)
def test_destination_of_an_upload(text, source, path, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path(source).mkdir()
    assert parse_upload(text) == Upload(tmp_path / source, path)


def test_commands_without_local_files_do_not_load_the_sdk():
    modules = "schedulers.run.main, quorate.cli.commands.mpi.run"
    program = f"import sys, {modules}, quorate.cli.commands.batch.submission; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert "schedulers.sdk" not in loaded
