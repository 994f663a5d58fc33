"""`quorate spark-submit` runs Spark 4."""

import sys
import tarfile

import pytest

from quorate.cli.dev.processes import free_ports
from schedulers.spark.installation import find_installation
from schedulers.spark.plugin import find_or_build_plugin
from tests.support.jvm import compile_java
from tests.support.secure_cluster import add_user, secure_cluster
from tests.support.spark import (
    JOBS,
    RESOURCES,
    SPARK_4,
    kill_an_executor,
    running_application,
    small_application,
    spark_home,
    wait_until_no_task_runs,
)
from tests.support.third_party import CACHE, cached


@pytest.fixture(scope="module")
def home():
    home = spark_home(SPARK_4)
    find_or_build_plugin(find_installation(str(home)), "java", CACHE / "quorate")
    return home


@pytest.fixture
def submit(cluster, home, tmp_path):
    def start(*arguments, settings=()):
        command = (sys.executable, "-m", "quorate.cli", "spark-submit", "--home", home)
        environment = cluster.environment() | {"XDG_CACHE_HOME": str(CACHE)}
        options = small_application(*settings)
        return running_application(tmp_path, (*command, *options, *arguments), environment)

    yield start
    wait_until_no_task_runs(cluster)


@pytest.fixture
def sum_job(home):
    return "--class", "SumJob", compile_java(f"{home}/jars/*", JOBS / "SumJob.java")


def test_iterative_job_on_cached_data_survives_a_killed_executor(cluster, submit, tmp_path):
    with submit("--num-executors", "1", JOBS / "iterate.py", tmp_path / "resume") as application:
        application.expect("halfway")
        kill_an_executor(cluster)
        (tmp_path / "resume").touch()
        assert "slope 3.000" in application.finish()
    assert cluster.task("executor-1")["state"] == "FAILED"
    assert cluster.task("executor-2") is not None


@pytest.mark.long
def test_executors_are_added_for_pending_work_and_released_when_idle(
    cluster, submit, sum_job, tmp_path
):
    settings = (
        "dynamicAllocation.executorIdleTimeout=2s",
        "dynamicAllocation.cachedExecutorIdleTimeout=2s",
        "cores.max=2",
    )
    with submit(*sum_job, tmp_path / "resume", settings=settings) as application:
        application.expect("first sum 500500")
        wait_until_no_task_runs(cluster)
        (tmp_path / "resume").touch()
        before, after = application.finish().split("first sum")
    assert "with ID 1," in before
    assert "with ID 2," in before + after
    assert "with ID 3," in after
    assert "second sum 1001000" in after


@pytest.mark.long
def test_two_executors_on_one_agent_exchange_shuffle_files(submit, home):
    jar = compile_java(f"{home}/jars/*", JOBS.parents[2] / "bench/paper/jobs/WordCount.java")
    with submit("--num-executors", "2", "--class", "WordCount", jar, "2", "1600") as application:
        output = application.finish()
    assert "compute took" in output
    assert "FetchFailed" not in output


@pytest.mark.long
def test_driver_runs_in_the_cluster_with_uploaded_files(cluster, submit, tmp_path):
    (tmp_path / "words.txt").write_text("a b\nb\n")
    (tmp_path / "splitter.py").write_text("split = lambda line: [(w, 1) for w in line.split()]\n")
    files = ("--files", "words.txt", "--py-files=splitter.py", "--num-executors", "1")
    arguments = (JOBS / "word_count.py", "--role", "two words")
    with submit("--deploy-mode", "cluster", *files, *arguments) as application:
        assert "[('a', 1), ('b', 2)] ['--role', 'two words']" in application.finish(3)
    assert cluster.task("driver")["exit_code"] == 3


@pytest.mark.long
def test_driver_and_executors_get_the_shared_flags(submit, tmp_path):
    (tmp_path / "note").write_text("sent")
    flags = ("--upload", "note", "--env", "COLOR=red", "--cpus", "0.5", "--mem", "1GiB")
    arguments = ("--deploy-mode", "cluster", "--num-executors", "1", JOBS / "surroundings.py")
    with submit(*flags, *arguments) as application:
        assert "driver: red sent; executor: red sent" in application.finish()


@pytest.mark.long
def test_agents_get_spark_from_an_archive(submit, home, sum_job):
    def pack(directory):
        directory.mkdir()
        with tarfile.open(directory / "spark.tar", "w") as archive:
            for name in ("bin", "jars"):
                archive.add(home / name, f"spark-{SPARK_4}/{name}")

    archive = cached("spark-archive", SPARK_4, pack) / "spark.tar"
    settings = ("authenticate=true", "authenticate.secret=test-secret")
    with submit("--uri", archive, "--num-executors", "1", *sum_job, settings=settings) as running:
        assert "second sum 1001000" in running.finish()


@pytest.mark.long
def test_signal_ends_the_application_and_its_tasks(cluster, submit, tmp_path):
    with submit("--num-executors", "1", JOBS / "iterate.py", tmp_path / "never") as application:
        application.expect("halfway")
        application.process.terminate()
        application.finish(143)


@pytest.mark.long
def test_executor_that_can_never_fit_is_an_error(submit, sum_job):
    with submit("--executor-memory", "64g", *sum_job) as application:
        output = application.finish(1)
    assert "which no agent has" in output
    assert "lower --executor-memory or --executor-cores" in output


@pytest.mark.long
def test_missing_installation_on_the_agents_is_an_error(submit, sum_job):
    with submit("--agent-home", "/no/spark", "--num-executors", "1", *sum_job) as application:
        output = application.finish(1)
    assert "3 executors in a row failed to start" in output
    assert "finds no Spark in /no/spark on this agent" in output


@pytest.mark.long
def test_driver_stops_when_a_developer_kills_the_command_on_a_secure_cluster(home, tmp_path):
    ports = free_ports(1)[0]
    with secure_cluster(tmp_path / "cluster", resources=RESOURCES, task_ports_from=ports) as secure:
        user = add_user(secure, "data-team", "developer", "data")
        environment = secure.environment() | {
            "QUORATE_CREDENTIALS": user.credentials,
            "XDG_CACHE_HOME": str(CACHE),
        }
        command = (
            *(sys.executable, "-m", "quorate.cli", "spark-submit", "--home", home),
            *("--queue", "data", "--deploy-mode", "cluster", *small_application("cores.max=1")),
            *(JOBS / "iterate.py", "never"),
        )
        with running_application(tmp_path, command, environment) as application:
            application.expect("halfway")
            application.process.kill()
        wait_until_no_task_runs(secure)
        assert secure.task("driver")["exit_code"] == 143
