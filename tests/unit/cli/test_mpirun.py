"""The command line of `quorate mpirun`, in the spellings of MPICH and Open MPI."""

import shlex

import pytest
import typer

from quorate.cli.commands.mpi.commands import app
from quorate.cli.commands.mpi.run import make_job
from quorate.cli.target import MisuseError
from schedulers.mpi.job import Node, Program
from schedulers.mpi.scripts import host_names


def job_of(line):
    return make_job(typer.main.get_command(app).make_context("mpirun", shlex.split(line)).params)


@pytest.mark.parametrize(
    "line",
    [
        "-n 5 --per-agent 2 --env A=b=c --tag-output --wdir /w",
        "-np 5 -ppn 2 -genv A b=c -l -wdir /w",
        "--np=5 -npernode 2 -x A=b=c -tag-output -wd /w --oversubscribe",
        "-n5 -N 2 -env A=b=c -prepend-rank --wdir=/w --allow-run-as-root --",
        "-np 5 --map-by ppr:2:node -x A -l -wdir /w",
        "-c 5 --per-agent=2 -x A -l -wdir /w",
    ],
)
def test_the_usual_spellings_give_the_same_job(line, monkeypatch):
    monkeypatch.setenv("A", "b=c")
    job = job_of(f"{line} ./solve -n 9 --help")
    assert job.programs == (Program(5, ("./solve", "-n", "9", "--help")),)
    assert [(each.name, each.value) for each in job.template.environment] == [("A", "b=c")]
    assert (job.is_tagged, job.directory, job.template.name) == (True, "/w", "solve")
    assert [each.resources.scalars["cpus"] for each in job.demands()] == [2000, 2000, 1000]


def test_options_of_the_implementation_are_passed_on():
    job = job_of("--mca btl ^openib -bind-to core --mpi-option=-v a : -np 2 b x : c")
    assert job.options == ("--mca", "btl", "^openib", "-bind-to", "core", "-v")
    assert job.programs == (Program(1, ("a",)), Program(2, ("b", "x")), Program(1, ("c",)))


def test_a_mapping_with_modifiers_sets_the_ranks_per_agent_and_is_passed_on():
    job = job_of("-n 4 --map-by=ppr:2:node:PE=2 solve")
    assert (job.per_agent, job.options) == (2, ("--map-by", "ppr:2:node:PE=2"))


def test_the_prefix_option_of_open_mpi_names_the_installation():
    assert job_of("--prefix /opt/mpi solve").home == "/opt/mpi"


def test_a_host_list_becomes_a_constraint():
    job = job_of("-n 4 -H a:2,b:2 solve")
    assert (job.per_agent, job.rank.constraints[0].values) == (2, ("a", "b"))


def test_relative_paths_refer_to_the_sandbox_if_the_job_brings_its_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shared, fetched = job_of("--home mpi a"), job_of("--home mpi --uri /mpi.tar a")
    assert (shared.home, shared.directory) == (f"{tmp_path}/mpi", str(tmp_path))
    assert (fetched.home, fetched.directory) == ("mpi", ".")


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("-n 2", "no program"),
        ("a :", "no program"),
        ("a : -n 0 b", "at least 1"),
        ("a : -x B b", "-x must precede the first program"),
        ("-n 10001 a", "at most 10000"),
        ("--mca btl", "--mca needs 2 values"),
        ("-x NOT_SET_ANYWHERE a", "is not set here"),
        ("-hostfile hosts a", "--hosts or --constraint"),
        ("-H a:1,b:2 a", "the same number of ranks"),
        ("--mem lots a", "--mem"),
    ],
)
def test_a_bad_command_line_is_explained(line, message):
    with pytest.raises(MisuseError, match=message):
        job_of(line)


def test_agents_that_share_a_host_get_distinct_names():
    addresses = ("10.0.0.1:7001", "10.0.0.2:7001", "10.0.0.1:7002")
    nodes = [Node("task", "agent", "host", address, 1) for address in addresses]
    assert host_names(nodes) == ["10.0.0.1", "10.0.0.2", "127.1.0.3"]
