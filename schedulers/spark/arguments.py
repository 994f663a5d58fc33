"""Parse the arguments of spark-submit."""

import os
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from schedulers.spark.errors import SparkError
from schedulers.spark.properties import read_properties

SWITCHES = ("--help", "-h", "--load-spark-defaults", "--supervise", "--verbose", "-v", "--version")
# The options that Quorate reads, or that spark-submit applies only for its own cluster managers.
SETTINGS = {
    "--archives": "spark.archives",
    "--deploy-mode": "spark.submit.deployMode",
    "--driver-class-path": "spark.driver.extraClassPath",
    "--driver-cores": "spark.driver.cores",
    "--driver-memory": "spark.driver.memory",
    "--executor-cores": "spark.executor.cores",
    "--files": "spark.files",
    "--jars": "spark.jars",
    "--num-executors": "spark.executor.instances",
    "--py-files": "spark.submit.pyFiles",
    "--queue": "spark.quorate.role",
    "--total-executor-cores": "spark.cores.max",
}
UNSUPPORTED = {
    "--kill": "use `quorate framework teardown NAME`",
    "--status": "use `quorate task list`",
    "--supervise": "run `quorate spark-submit` as a service to restart it after a failure",
    "--remote": "a Spark Connect client needs no cluster manager, so run spark-submit directly",
    "--master": "remove it, and name the Quorate cluster with --masters",
}
FILE_OPTIONS = ("--properties-file", "--extra-properties-file", "--load-spark-defaults")

Option = tuple[str, ...]  # A name, and its value unless it is a switch.


def split_options(
    words: Sequence[str], switches: Collection[str] = SWITCHES
) -> tuple[list[Option], list[str]]:
    """Return the leading options, and the application with its arguments. Raises: SparkError."""
    options: list[Option] = []
    rest = list(words)
    while rest and rest[0].startswith("-"):
        word = rest.pop(0)
        if word == "--":
            break
        if word in switches:
            options.append((word,))
        elif word.startswith("--") and "=" in word:
            options.append(tuple(word.split("=", 1)))
        elif rest:
            options.append((word, rest.pop(0)))
        else:
            raise SparkError(f"the option {word} needs a value")
    return options, rest


@dataclass(frozen=True, slots=True)
class Submission:
    """An application with its settings."""

    options: tuple[Option, ...]  # The options that spark-submit gets unchanged.
    defaults: dict[str, str]  # The settings from properties files.
    overrides: dict[str, str]  # The settings from the command line.
    application: str
    arguments: tuple[str, ...]

    @property
    def settings(self) -> dict[str, str]:
        return self.defaults | self.overrides

    @property
    def is_cluster_mode(self) -> bool:
        return self.settings.get("spark.submit.deployMode") == "cluster"

    @property
    def name(self) -> str:
        """The name of the framework."""
        named = [each[1] for each in self.options if each[0] == "--name"]
        name = named[-1] if named else self.settings.get("spark.app.name")
        return "spark-" + re.sub(r"[^A-Za-z0-9._-]+", "-", name or Path(self.application).stem)[:48]

    def words(self) -> list[str]:
        """Return the arguments for spark-submit."""
        settings = [("--conf", f"{key}={value}") for key, value in self.overrides.items()]
        options = [word for option in (*self.options, *settings) for word in option]
        return [*options, self.application, *self.arguments]


def parse_submission(words: Sequence[str], home: Path | None) -> Submission:
    """Parse spark-submit's arguments, and read the properties files. Raises: SparkError."""
    options, rest = split_options(words)
    kept, overrides, from_options = [], {}, {}
    for option in options:
        name, value = option[0], option[-1]
        if name in UNSUPPORTED:
            raise SparkError(f"{name} is not supported; {UNSUPPORTED[name]}")
        if name in ("--conf", "-c"):
            key, equals, setting = value.partition("=")
            if not equals:
                raise SparkError(f"{name} {value}: expected KEY=VALUE")
            overrides[key] = setting
        elif name in SETTINGS:
            from_options[SETTINGS[name]] = value
        else:
            kept.append(option)
    if not rest:
        raise SparkError("name the application to run: a jar, a Python file or an R file")
    defaults = _read_defaults(kept, home)
    submission = Submission(tuple(kept), defaults, overrides | from_options, rest[0], (*rest[1:],))
    mode = submission.settings.get("spark.submit.deployMode", "client")
    if mode not in ("client", "cluster"):
        raise SparkError(f"--deploy-mode {mode}: expected client or cluster")
    return submission


def _read_defaults(options: Sequence[Option], home: Path | None) -> dict[str, str]:
    paths = [each[-1] for each in options if each[0] == "--properties-file"][-1:]
    directory = os.environ.get("SPARK_CONF_DIR") or (home and home / "conf")
    if directory and (not paths or ("--load-spark-defaults",) in options):
        standard = f"{directory}/spark-defaults.conf"
        paths = [standard, *paths] if os.path.isfile(standard) else paths
    paths += [each[-1] for each in options if each[0] == "--extra-properties-file"]
    return {key: value for path in paths for key, value in read_properties(path).items()}
