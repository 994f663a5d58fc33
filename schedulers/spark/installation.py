"""Find a Spark installation and a Java that can run it."""

import importlib.util
import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from schedulers.spark.errors import SparkError

SPARK_MAJOR_MIN = 4
JAVA_MAJOR_MIN = 17
REMEDY = "install Spark 4, for example with `pip install pyspark`, and pass its directory as --home"


@dataclass(frozen=True, slots=True)
class Installation:
    home: Path
    version: str


def find_installation(home: str = "") -> Installation | None:
    """Return the installation in `home` or $SPARK_HOME, or else one on the PATH or in this Python.

    Raises: SparkError if a directory that the user named has no suitable Spark.
    """
    if named := home or os.environ.get("SPARK_HOME"):
        if found := _inspect(Path(named).expanduser().absolute()):
            return found
        raise SparkError(f"there is no Spark installation in {named}; {REMEDY}")
    candidates = []
    if script := shutil.which("spark-submit"):
        candidates.append(Path(script).resolve().parents[1])
    if (package := importlib.util.find_spec("pyspark")) and package.origin:
        candidates.append(Path(package.origin).parent)
    return next(filter(None, map(_inspect, candidates)), None)


def require_installation(found: Installation | None) -> Installation:
    """Raises: SparkError if no installation was found."""
    if found is None:
        raise SparkError(f"no Spark installation was found; {REMEDY}")
    return found


def _inspect(directory: Path) -> Installation | None:
    """Look for Spark in a directory, or in the packages of the virtual environment there."""
    for home in (directory, *directory.glob("lib/python*/site-packages/pyspark")):
        for jar in home.glob("jars/spark-core_*.jar"):
            if not (match := re.fullmatch(r"spark-core_[0-9.]+-(([0-9]+)\..*)", jar.stem)):
                continue
            if int(match[2]) < SPARK_MAJOR_MIN:
                raise SparkError(
                    f"{home} holds Spark {match[1]}, but this command needs Spark 4; run older "
                    "releases with `spark-submit --master mesos://HOST:PORT` and the jar from "
                    "`quorate jvm-driver`"
                )
            return Installation(home, match[1])
    return None


def find_java() -> str:
    """Return the Java that Spark's scripts will use. Raises: SparkError if it is too old."""
    java_home = os.environ.get("JAVA_HOME")
    java = f"{java_home}/bin/java" if java_home else "java"
    remedy = f"Spark 4 needs Java {JAVA_MAJOR_MIN} or later, so install that or set JAVA_HOME to it"
    try:
        result = subprocess.run(
            (java, "-version"), capture_output=True, text=True, errors="replace", check=False
        )
    except OSError as error:
        raise SparkError(f"cannot run {java}: {error.strerror}; {remedy}") from None
    match = re.search(r'version "(?:1\.)?([0-9]+)', result.stderr)
    if match and int(match[1]) < JAVA_MAJOR_MIN:
        raise SparkError(f"{java} is Java {match[1]}; {remedy}")
    return java
