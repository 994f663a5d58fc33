"""Install the Spark releases that tests run, from PyPI, and follow an application's output."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import psutil
import pytest

from tests.support.clusters import wait_for
from tests.support.jvm import SMALL_JVM
from tests.support.third_party import python_environment, require_programs

SPARK_3 = "3.5.9"
SPARK_4 = "4.3.0"
JOBS = Path(__file__).parents[1] / "integration/spark/jobs"
APPLICATION_S_MAX = 900
RESOURCES = "cpus:3;mem:3GiB;disk:4GiB"  # An agent has room for a driver and two executors.


def spark_home(version):
    """Return the installation directory of a Spark release."""
    require_programs("java")
    environment = python_environment(f"pyspark-{version}", f"pyspark=={version}")
    return next(environment.glob("lib/python*/site-packages/pyspark"))


def small_application(*settings):
    """Return the options for small JVMs on loopback, and for these settings without `spark.`."""
    # Tasks may be unable to read the Python that runs the tests.
    python = shutil.which("python3", path=os.defpath) or pytest.skip("needs the system's python3")
    common = (
        "driver.host=127.0.0.1",
        "driver.memory=512m",
        f"driver.extraJavaOptions={' '.join(SMALL_JVM)}",
        "executor.memory=512m",
        f"executor.extraJavaOptions={' '.join(SMALL_JVM)}",
        "executorEnv.SPARK_LOCAL_IP=127.0.0.1",
        f"pyspark.python={python}",
        "ui.enabled=false",
    )
    return [word for each in (*common, *settings) for word in ("--conf", f"spark.{each}")]


class Application:
    """A running spark-submit, whose output goes to a file."""

    def __init__(self, process, log):
        self.process, self._log = process, log

    @property
    def output(self):
        return self._log.read_text(errors="replace")

    def expect(self, text):
        """Wait until the application prints the text."""
        for _ in range(APPLICATION_S_MAX * 5):
            has_ended = self.process.poll() is not None
            if text in self.output:
                return
            assert not has_ended, self.output[-6000:]
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(0.2)
        pytest.fail(f"the application did not print {text!r}: {self.output[-6000:]}")

    def finish(self, status=0):
        assert self.process.wait(APPLICATION_S_MAX) == status, self.output[-6000:]
        return self.output


@contextlib.contextmanager
def running_application(directory, command, environment):
    log = directory / "application.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [str(word) for word in command],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            cwd=directory,
            env=environment | {"SPARK_LOCAL_IP": "127.0.0.1"},
        )
    try:
        yield Application(process, log)
    finally:
        process.terminate()
        process.wait(APPLICATION_S_MAX)


def running_tasks(cluster):
    return [each for each in cluster.ask("task", "list") if each["state"] == "RUNNING"]


def kill_an_executor(cluster):
    """Kill the JVM of one of the cluster's executors with SIGKILL."""
    task = next(each for each in running_tasks(cluster) if each["task_id"] != "driver")
    first = psutil.Process(task["pid"])
    next(each for each in (first, *first.children(recursive=True)) if each.name() == "java").kill()


def wait_until_no_task_runs(cluster):
    wait_for(lambda: not running_tasks(cluster), "all tasks to end")
