"""Start-up of the command line: CPU time and elapsed time of short commands on a small cluster.

`--baseline PATH` names the `quorate` script of another installation, which runs in alternation.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.support.clusters import running_cluster

COMMANDS = ("agents", "ps", "run -- true")


def measure(command, environment):
    """Run a command and return its CPU time and its elapsed time in milliseconds."""
    began_s = time.monotonic()
    process = subprocess.Popen(
        command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise SystemExit(f"{' '.join(command)} exited with status {process.returncode}")
    return 1000 * (usage.ru_utime + usage.ru_stime), 1000 * (time.monotonic() - began_s)


def compare(scripts, words, rounds, environment):
    """Print the medians of each script. The first round only fills the bytecode cache."""
    samples = {name: [] for name in scripts}
    for _ in range(1 + rounds):
        for name, script in scripts.items():
            samples[name].append(measure([script, *words.split()], environment))
    for name, found in samples.items():
        cpu_ms, elapsed_ms = map(statistics.median, zip(*found[1:], strict=True))
        print(f"{words:<14}{name:<10}{cpu_ms:>8.0f}{elapsed_ms:>12.0f}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", metavar="PATH", help="another `quorate` script")
    parser.add_argument("--rounds", type=int, default=15)
    arguments = parser.parse_args()
    scripts = {"current": str(Path(sys.executable).with_name("quorate"))}
    if arguments.baseline:
        scripts["baseline"] = arguments.baseline
    with (
        tempfile.TemporaryDirectory() as directory,
        running_cluster(1, 1, Path(directory)) as cluster,
    ):
        environment = cluster.environment() | {"PYTHONPYCACHEPREFIX": f"{directory}/bytecode"}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        print(f"{'command':<14}{'script':<10}{'CPU ms':>8}{'elapsed ms':>12}")
        for words in COMMANDS:
            compare(scripts, words, arguments.rounds, environment)


if __name__ == "__main__":
    main()
