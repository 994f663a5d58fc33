"""Install Apache Hadoop from Maven Central, with the jars laid out as in its binary distribution.

Maven Central has no `bin/` scripts, so the tests start Hadoop's main classes with `java`.
"""

import os
import socket
import subprocess
import time
import zipfile
from contextlib import contextmanager

import pytest
from pyroute2 import IPRoute

from agent.containerizer.linux.namespaces import (
    CLONE_NEWNET,
    CLONE_NEWUTS,
    join_namespaces,
    unshare_namespaces,
)
from tests.support.third_party import (
    COPY_DEPENDENCIES,
    cached,
    copy_maven_artifacts,
    require_programs,
    run_installer,
)

VERSION = "3.4.2"  # Maven Central lacks the example jobs of later versions.
MODULES = (
    "common",
    "hdfs",
    "hdfs-client",
    "yarn-client",
    "yarn-applications-distributedshell",
    "yarn-server-resourcemanager",
    "yarn-server-nodemanager",
    "yarn-server-timelineservice",
    "mapreduce-client-app",
    "mapreduce-client-hs",
    "mapreduce-client-jobclient",
    "mapreduce-client-shuffle",
    "mapreduce-examples",
)
COMPONENTS = ("common", "hdfs", "yarn", "mapreduce")
SMALL_JVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"
WAIT_S_MAX = 600  # Up to twelve JVMs run at a time, perhaps on two busy cores.
SHELL = "org.apache.hadoop.fs.FsShell"  # `hadoop fs`
RUN_JAR = "org.apache.hadoop.util.RunJar"  # `hadoop jar`


def hadoop_home():
    """Return the installation's directory, or skip the test if it cannot be installed."""
    require_programs("java", "mvn")
    artifacts = [f"org.apache.hadoop:hadoop-{module}:{VERSION}" for module in MODULES]

    def install(directory):
        share = directory / "share/hadoop"
        copy_maven_artifacts(share / "common/lib", *artifacts)
        for component in COMPONENTS:
            (share / component).mkdir(exist_ok=True)
            for jar in list(share.glob(f"common/lib/hadoop-{component}-*.jar")):
                jar.rename(share / component / jar.name)
        # HDFS does not start without its web pages, which are published only in its tests' jar.
        run_installer(
            *("mvn", "-q", "-B", COPY_DEPENDENCIES.removesuffix("-dependencies")),
            f"-Dartifact=org.apache.hadoop:hadoop-hdfs:{VERSION}:jar:tests",
            f"-DoutputDirectory={directory}",
            cwd=directory,
        )
        [jar] = directory.glob("*.jar")
        with zipfile.ZipFile(jar) as archive:
            pages = [name for name in archive.namelist() if name.startswith("webapps/")]
            archive.extractall(share / "hdfs", pages)
        jar.unlink()

    return cached("hadoop", artifacts, install)


def examples_jar():
    """Return the jar with Hadoop's example jobs, such as WordCount."""
    return hadoop_home() / f"share/hadoop/mapreduce/hadoop-mapreduce-examples-{VERSION}.jar"


def shell_job(command, containers, *options):
    """Return the client's arguments for a job of YARN's distributed shell.

    Its ApplicationMaster takes 256 MiB and each other container 128 MiB, with one core each.
    """
    jar = (
        hadoop_home() / f"share/hadoop/yarn/hadoop-yarn-applications-distributedshell-{VERSION}.jar"
    )
    return (
        *("org.apache.hadoop.yarn.applications.distributedshell.Client", "-jar", jar),
        *("-master_memory", 256, "-container_memory", 128, "-timeout", 3_600_000),
        *("-shell_command", command, "-num_containers", containers, *options),
    )


def until(look, what):
    """Return the first true result of `look`. Hadoop needs more time than `wait_for` allows."""
    deadline = time.monotonic() + WAIT_S_MAX
    while not (found := look()):
        assert time.monotonic() < deadline, f"waited {WAIT_S_MAX} s for {what}"
        time.sleep(0.5)
    return found


@contextmanager
def private_network():
    """Give this thread, and all processes that it starts, a network with only a loopback device.

    MapReduce's ApplicationMaster and shuffle service always listen on all addresses, and advertise
    the hostname. A private network also lets the tests use the fixed ports of the examples.
    """
    if os.geteuid() != 0:
        pytest.skip("Hadoop runs in a network namespace, which needs root")
    kinds = {"net": CLONE_NEWNET, "uts": CLONE_NEWUTS}
    before = {name: os.open(f"/proc/thread-self/ns/{name}", os.O_RDONLY) for name in kinds}
    try:
        unshare_namespaces(CLONE_NEWNET | CLONE_NEWUTS)
        socket.sethostname("localhost")
        with IPRoute() as route:
            route.link("set", index=1, state="up")
        yield
    finally:
        for name, descriptor in before.items():
            join_namespaces(descriptor, kinds[name])
            os.close(descriptor)


def start_client(configuration, main_class, *arguments):
    """Start a Hadoop client with a configuration directory, as `bin/hadoop --config` does.

    Its standard error is appended to `clients.log` in that directory.
    """
    share = hadoop_home() / "share/hadoop"
    jars = [f"{share}/{each}/{part}" for each in COMPONENTS for part in ("*", "lib/*")]
    java = ("java", "-Xmx192m", *SMALL_JVM.split(), f"-Duser.home={configuration}")
    command = [
        *java,
        "-cp",
        ":".join([str(configuration), *jars]),
        main_class,
        *map(str, arguments),
    ]
    with open(configuration / "clients.log", "a") as log:
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)
