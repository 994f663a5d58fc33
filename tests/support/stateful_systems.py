"""Install Kafka, Cassandra, Storm and ZooKeeper from Maven Central, and their Python clients.

Each directory has the jars where the binary distribution has them, but no `bin/` scripts.
"""

import subprocess
from pathlib import Path

from tests.support.third_party import cached, maven_jars, python_environment, require_programs

SMALL_JVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData"
KAFKA = ("org.apache.kafka:kafka_2.13:3.9.1", "org.apache.kafka:kafka-tools:3.9.1")
CASSANDRA = ("org.apache.cassandra:cassandra-all:5.0.5",)
# `storm-core`, which has the command-line tools, needs a library that Maven Central lacks.
STORM = ("org.apache.storm:storm-server:2.8.2", "org.apache.storm:storm-client:2.8.2")
ZOOKEEPER = (
    "org.apache.zookeeper:zookeeper:3.9.3",
    "ch.qos.logback:logback-classic:1.2.13",
    "io.dropwizard.metrics:metrics-core:4.1.12.1",
    "org.xerial.snappy:snappy-java:1.1.10.5",
)


def _home(name, artifacts, *folders):
    jars = maven_jars(name, *artifacts)

    def install(directory):
        directory.mkdir()
        for folder in folders:
            (directory / folder).symlink_to(jars)

    return cached(f"{name}-home", (artifacts, folders), install)


def kafka_home():
    """Return Kafka's directory, or skip the test if it cannot be installed."""
    return _home("kafka", KAFKA, "libs")


def cassandra_home():
    """Return Cassandra's directory, or skip the test if it cannot be installed."""
    return _home("cassandra", CASSANDRA, "lib")


def storm_home():
    """Return Storm's directory, or skip the test if it cannot be installed."""
    return _home("storm", STORM, "lib", "lib-worker")


def zookeeper_home():
    """Return ZooKeeper's directory, or skip the test if it cannot be installed."""
    return _home("zookeeper", ZOOKEEPER, "lib")


def clients_python():
    """Return a Python interpreter that has the clients of Kafka and Cassandra."""
    requirements = ("kafka-python==2.2.15", "cassandra-driver==3.29.2")
    return python_environment("stateful-clients", *requirements) / "bin/python"


def topology_jar(source: Path):
    """Return a jar with the compiled classes of a Storm topology."""
    require_programs("javac", "jar")
    libraries = storm_home() / "lib/*"

    def install(directory):
        classes = directory / "classes"
        classes.mkdir(parents=True)
        subprocess.run(["javac", "-proc:none", "-cp", libraries, "-d", classes, source], check=True)
        subprocess.run(["jar", "cf", directory / "topology.jar", "-C", classes, "."], check=True)

    return cached(source.stem, (STORM, source.read_text()), install) / "topology.jar"
