"""`quorate mpirun` with MPICH and Open MPI, on a secure cluster of two agents with 5 CPUs each."""

import signal
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.clusters import COMMAND_S_MAX, wait_for
from tests.support.mpi import mpich_home, open_mpi_home, private_network
from tests.support.netns import HERE
from tests.support.secure_cluster import add_user, secure_cluster

PI = (Path(__file__).parents[3] / "examples/mpi/pi.py").read_text()
# The marker identifies the processes of these tests.
MARKER = "mpi-test-rank"
WAITING = f"""# {MARKER}
import os, time
from mpi4py import MPI
MPI.COMM_WORLD.Barrier()
if MPI.COMM_WORLD.rank == 0:
    print("ready", flush=True)
time.sleep(600)
"""
HOMES = {"mpich": mpich_home, "open-mpi": open_mpi_home}
RANK = "${PMI_RANK:-$OMPI_COMM_WORLD_RANK}"
long = pytest.mark.long


class Mpi(NamedTuple):
    """Runs `quorate mpirun` with one installation, as a developer."""

    home: Path
    environment: dict

    def start(self, *arguments, **options):
        command = [sys.executable, "-m", "quorate.cli", "mpirun", "--home", self.home]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        words = [str(each) for each in (*command, "--role", "hpc", *arguments)]
        return subprocess.Popen(words, text=True, env=self.environment, **pipes, **options)

    def run(self, *arguments, stdin="", **options):
        return finish(self.start(*arguments, **options), stdin)

    def start_waiting(self, *arguments):
        limits = ("--wait-timeout", COMMAND_S_MAX, "--timeout", COMMAND_S_MAX)
        job = self.start("-n", 4, "-ppn", 2, *limits, *arguments, "python", "-c", WAITING)
        assert job.stdout.readline() == "ready\n", finish(job)
        return job


def finish(job, stdin=""):
    try:
        output, errors = job.communicate(stdin, timeout=COMMAND_S_MAX)
    finally:
        job.kill()
    return subprocess.CompletedProcess(job.args, job.returncode, output, errors)


def job_processes():
    """Return the command lines of the ranks and of their mpiexec."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            line = path.read_text(errors="replace")
        except OSError:
            continue
        found += [line] if MARKER in line and "quorate" not in line.split("mpirun")[0] else []
    return found


@pytest.fixture(scope="module")
def homes(request):
    """Install the software while the package indexes can be reached."""
    names = HOMES if request.config.option.long or request.config.option.markexpr else ["mpich"]
    return {name: HOMES[name]() for name in names}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, homes):
    directory, resources = tmp_path_factory.mktemp("mpi"), "cpus:5;mem:4GiB;disk:2GiB"
    with private_network(), secure_cluster(directory, agents=2, resources=resources) as up:
        yield up


@pytest.fixture(scope="module")
def environment(cluster):
    user = add_user(cluster, "data-team", "developer", "hpc")
    return cluster.environment() | {"QUORATE_CREDENTIALS": user.credentials, "COLOR": "dark red"}


@pytest.fixture
def mpich(homes, environment):
    return Mpi(homes["mpich"], environment)


@pytest.fixture(params=["mpich", pytest.param("open-mpi", marks=long)])
def mpi(request, homes, environment):
    return Mpi(homes[request.param], environment)


def test_pi_is_computed_across_two_agents(mpi):
    ran = mpi.run("-n", 4, "--per-agent", 2, "python", "-c", PI)
    assert (ran.returncode, ran.stdout) == (0, "pi is 3.14159265 (ranks: 4, agents: 2)\n"), ran


def test_a_local_script_and_an_upload_reach_both_agents(mpi, tmp_path):
    (tmp_path / "pi.py").write_text(f"#!/usr/bin/env python\n{PI}")
    (tmp_path / "start.sh").write_text('exec python "$1"\n')
    for words in (["./pi.py"], ["--upload", "pi.py:in/", "./start.sh", "in/pi.py"]):
        ran = mpi.run("-n", 2, "-ppn", 1, *words, cwd=tmp_path)
        assert (ran.returncode, ran.stdout[-22:]) == (0, "(ranks: 2, agents: 2)\n"), ran


def test_two_jobs_that_each_need_six_of_ten_cpus_both_finish(mpich):
    arguments = ("-n", 2, "--cpus", 3, "python", "-c", PI)
    for ran in map(finish, [mpich.start(*arguments), mpich.start(*arguments)]):
        assert (ran.returncode, ran.stdout) == (0, "pi is 3.14159265 (ranks: 2, agents: 2)\n"), ran


def test_a_job_that_can_never_fit_fails(mpich):
    ran = mpich.run("-n", 3, "--per-agent", 1, "true")
    assert ran.returncode == 1
    assert "can never fit: the gang (cpus:3" in ran.stderr
    assert "on at least 3 agents) does not fit on the cluster's 2 agents; lower -n" in ran.stderr


@long
def test_a_host_list_that_matches_no_agent_is_named(mpich):
    ran = mpich.run("--hosts", "absent", "true")
    assert ran.returncode == 1
    assert "it may use only agents with hostname=absent; change --hosts" in ran.stderr


def test_a_missing_installation_is_named(mpich):
    ran = mpich.run("-n", 6, "--home", "/opt/no-mpi", "true")
    assert ran.returncode == 127
    assert ran.stderr.count("/opt/no-mpi/bin/mpiexec is missing") == 1


@long
def test_a_missing_program_or_directory_is_named(mpi):
    ran = mpi.run("-n", 2, "./absent")
    assert (ran.returncode, "the program ./absent is not on" in ran.stderr) == (127, True), ran
    ran = mpi.run("-wdir", "/absent", "true")
    assert (ran.returncode, "working directory /absent is" in ran.stderr) == (127, True), ran


@long
def test_the_usual_flags_and_several_programs_work(mpi):
    script = f'echo "$0 {RANK} $COLOR $SIZE $PWD"; echo warning >&2'
    flags = ("-np", 2, "-ppn", 2, "-x", "COLOR", "-genv", "SIZE", "$9", "-wdir", "/usr")
    ran = mpi.run(*flags, "sh", "-c", script, "a", ":", "-n", 1, "sh", "-c", script, "b")
    expected = [f"{each} dark red $9 /usr" for each in ("a 0", "a 1", "b 2")]
    assert (ran.returncode, sorted(ran.stdout.splitlines())) == (0, expected), ran
    assert ran.stderr.count("warning\n") == 3


@long
def test_rank_zero_reads_the_input_and_its_output_is_tagged(mpi):
    script = f"[ {RANK} != 0 ] || wc -c"
    ran = mpi.run("-n", 2, "-ppn", 1, "-l", "sh", "-c", script, stdin="12345678\n" * 5000)
    assert ran.returncode == 0, ran
    tag, _, count = ran.stdout.rpartition(" ")
    assert ("0]" in tag, count) == (True, "45000\n"), ran


@long
def test_the_installation_and_the_program_can_come_from_a_uri(mpi, tmp_path_factory):
    archive = mpi.home.with_name(f"{mpi.home.name}.tar")
    if not archive.exists():
        with tarfile.open(archive.with_suffix(".partial"), "w", dereference=True) as file:
            file.add(mpi.home, "mpi")
        archive.with_suffix(".partial").rename(archive)
    program = f"import os; assert os.getcwd() == '/run/sandbox'\n{PI}"
    ran = mpi.run("-n", 2, "-N", 1, "--uri", archive, "--home", "mpi", "python", "-c", program)
    assert (ran.returncode, ran.stdout) == (0, "pi is 3.14159265 (ranks: 2, agents: 2)\n"), ran


@long
@pytest.mark.parametrize(
    ("failure", "status"),
    [
        ("os._exit(3)", 3),
        ("from mpi4py import MPI; MPI.COMM_WORLD.Abort(5)", 5),
        ("from mpi4py import MPI; os.kill(os.getpid(), 9)", 137),
    ],
)
def test_a_failed_rank_ends_the_job_with_its_status(mpi, failure, status):
    failing = ("-n", 1, "python", "-c", f"import os; {failure}")
    sleeping = f"# {MARKER}\nimport time; from mpi4py import MPI; time.sleep(600)"
    ran = mpi.run("-n", 3, "-ppn", 2, "python", "-c", sleeping, ":", *failing)
    assert ran.returncode == status, ran
    assert job_processes() == []


@long
def test_an_interrupt_ends_the_job(mpi):
    job = mpi.start_waiting()
    assert len(job_processes()) >= 4
    job.send_signal(signal.SIGINT)
    assert finish(job).returncode == 130
    assert job_processes() == []


@long
def test_a_killed_node_ends_the_job(mpi, cluster):
    job = mpi.start_waiting("--name", f"killed-{mpi.home.name}")
    assert cluster.quorate("task", "kill", f"killed-{mpi.home.name}-1").returncode == 0
    ran = finish(job)
    assert ran.returncode != 0
    assert "-1 on agent" in ran.stderr.splitlines()[-1], ran
    assert job_processes() == []


@long
def test_a_waiting_job_explains_the_delay_and_gives_up_at_its_timeout(mpich):
    job = mpich.start_waiting()
    ran = mpich.run("-n", 8, "--wait-timeout", 5, "true")
    job.terminate()
    assert finish(job).returncode == 143
    assert ran.returncode == 1
    assert "gave up after 5 s: the gang (cpus:8" in ran.stderr


@long
@pytest.mark.parametrize("lost", [0, 1])
def test_a_lost_agent_ends_the_job(mpi, cluster, lost):
    name = f"lost{lost}-{mpi.home.name}"
    job = mpi.start_waiting("--name", name)
    agent_id = cluster.running(f"{name}-{lost}")["agent_id"]
    next(each for each in cluster.embedded.children if agent_id.startswith(each.name)).kill()
    try:
        ran = finish(job)
    finally:
        cluster.settle()
    assert ran.returncode == 1
    assert f"agent {agent_id} " in ran.stderr.splitlines()[-1], ran
    wait_for(lambda: not job_processes(), "the ranks to end")


@long
@pytest.mark.parametrize("name", HOMES)
def test_the_example_runs_on_agents_with_a_network_address(name, homes, tmp_path):
    settings = [f"agents.advertise={HERE}"]
    with private_network(), secure_cluster(tmp_path, agents=2, settings=settings) as cluster:
        sizes = ("-n", 4, "--per-agent", 2, "--cpus", 0.1, "--mem", "128MiB")
        ran = Mpi(homes[name], cluster.environment()).run(*sizes, "python", "-c", PI)
    assert (ran.returncode, ran.stdout) == (0, "pi is 3.14159265 (ranks: 4, agents: 2)\n"), ran
