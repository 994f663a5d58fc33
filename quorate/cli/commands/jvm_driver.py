"""`quorate jvm-driver` builds the Java replacement for libmesos and prints the jar's path."""

import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import typer

from protocol.support.user_cache import user_cache_directory
from quorate.cli.target import CommandError

JAR = "quorate-mesos-driver.jar"
OUTPUT_LINES = 20  # Maven prints the cause of a failure last.

app = typer.Typer()


@app.command("jvm-driver")
def print_driver_path() -> None:
    """Print the path of the jar that replaces libmesos for Mesos frameworks on the JVM.

    Put the jar before the Mesos jar on the class path. The first call builds it with Maven.
    """
    typer.echo(find_or_build(user_cache_directory()))


def find_or_build(cache: Path) -> Path:
    """Return the jar for the present sources. Raises: CommandError."""
    project = _find_project()
    digest = hashlib.sha256()
    for path in (project / "pom.xml", *sorted(project.glob("src/main/**/*.java"))):
        digest.update(path.read_bytes())
    jar = cache / f"jvm-driver-{digest.hexdigest()[:12]}" / JAR
    if not jar.exists():
        try:
            _build(project, jar)
        except OSError as error:
            raise CommandError(f"cannot build {jar}: {error}") from error
    return jar


def _find_project() -> Path:
    """Return the Maven project: a wheel has it inside the package, and a checkout beside it."""
    package = Path(__file__).parents[2]
    packaged = package / "clients/java"
    return packaged if packaged.exists() else package.parent / "clients/java"


def _build(project: Path, jar: Path) -> None:
    if not shutil.which("mvn"):
        raise CommandError(
            "building the JVM driver needs Maven and a JDK, and `mvn` is not on the PATH; install "
            "them, for example with `apt install maven default-jdk-headless`"
        )
    sys.stderr.write("Building the JVM driver with Maven.\n")
    jar.parent.mkdir(parents=True, exist_ok=True)
    # The installation may be read-only, and other processes may be building too.
    with tempfile.TemporaryDirectory(dir=jar.parent) as directory:
        shutil.copy(project / "pom.xml", directory)
        shutil.copytree(project / "src", f"{directory}/src", copy_function=shutil.copyfile)
        result = subprocess.run(
            ("mvn", "--batch-mode", "--quiet", "compiler:compile", "jar:jar"),
            cwd=directory,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
        )
        if result.returncode:
            output = "\n".join(result.stdout.splitlines()[-OUTPUT_LINES:])
            raise CommandError(
                f"Maven could not build the JVM driver; it needs a JDK and access to Maven "
                f"Central:\n{output}"
            )
        os.replace(f"{directory}/target/{JAR}", jar)
