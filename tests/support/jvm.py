"""Build the JVM driver and the tests' Java programs, in a cache that tasks can read."""

import subprocess

import pytest

from quorate.cli.commands.jvm_driver import find_or_build
from tests.support.third_party import CACHE, cached, maven_jars, require_programs

SMALL_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")


def driver_jar():
    require_programs("java", "mvn")
    return find_or_build(CACHE / "quorate")


def mesos_class_path(version):
    """Return the class path of a Mesos jar from Maven Central, with its protobuf library."""
    return f"{maven_jars(f'mesos-{version}', f'org.apache.mesos:mesos:{version}')}/*"


def compile_java(class_path, *sources):
    """Return a jar with the classes of these source files."""
    require_programs("javac", "jar")

    def install(directory):
        classes, options = directory / "classes", [f"-J{each}" for each in SMALL_JVM]
        classes.mkdir(parents=True)
        for command in (
            ("javac", *options, "-proc:none", "-cp", class_path, "-d", classes, *sources),
            ("jar", *options, "cf", directory / "test.jar", "-C", classes, "."),
        ):
            result = subprocess.run(command, capture_output=True, text=True, check=False)
            if result.returncode:
                pytest.fail(result.stderr)

    version = (class_path, [each.read_text() for each in sources])
    return cached(sources[0].stem, version, install) / "test.jar"
