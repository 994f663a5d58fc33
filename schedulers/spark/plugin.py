"""Build the cluster manager plugin that runs inside Spark's driver.

Spark's interface for cluster managers is internal, so the plugin is compiled against the user's
release. Every release includes the Scala compiler, so this needs neither a JDK nor a network.
"""

import hashlib
import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

from schedulers.spark.errors import SparkError
from schedulers.spark.installation import Installation

SOURCE = Path(__file__).with_name("QuorateClusterManager.scala")
SERVICE = "META-INF/services/org.apache.spark.scheduler.ExternalClusterManager"
PROVIDER = "org.apache.spark.scheduler.cluster.quorate.QuorateClusterManager"
# The compiler runs once for a few seconds, which is too short for the optimizing JIT to pay off.
COMPILER_OPTIONS = ("-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
OUTPUT_CHARACTERS = 2000


def plugin_name(installation: Installation) -> str:
    digest = hashlib.sha256(SOURCE.read_bytes()).hexdigest()[:12]
    return f"quorate-spark-{installation.version}-{digest}.jar"


def find_or_build_plugin(installation: Installation, java: str, cache: Path) -> Path:
    """Return the plugin's jar for this release. Raises: SparkError, OSError."""
    jar = cache / plugin_name(installation)
    if jar.exists():
        return jar
    sys.stderr.write(f"quorate: compiling the plugin for Spark {installation.version}\n")
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=cache) as directory:
        built = f"{directory}/plugin.jar"
        compiler = ("-cp", f"{installation.home}/jars/*", "scala.tools.nsc.Main", "-usejavacp")
        result = subprocess.run(
            (java, *COMPILER_OPTIONS, *compiler, "-nowarn", "-d", built, SOURCE),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
        if result.returncode:
            raise SparkError(
                f"the plugin does not compile against Spark {installation.version} in "
                f"{installation.home}; use a complete installation of Spark 4:\n"
                + (result.stdout + result.stderr)[:OUTPUT_CHARACTERS]
            )
        with zipfile.ZipFile(built, "a") as archive:
            archive.writestr(SERVICE, PROVIDER)
        os.replace(built, jar)
    return jar
