"""Build a job's definition from the flags of `quorate batch submit`."""

import os
import shlex
from collections.abc import Callable, Mapping
from typing import Any

from protocol.messages.values import TaskDescription
from protocol.parsing.durations import parse_seconds
from protocol.resources import parse_amount
from quorate.cli.commands.frameworks.units import MIB
from quorate.cli.target import MisuseError
from schedulers.local_scripts import TaskLayout, rewrite_command, rewrite_shell_command
from schedulers.task_options import SharedOptions, apply_options, collect_shared, parse_upload

Json = dict[str, Any]

# The field that each parameter sets.
FIELDS = {
    **{each: each for each in ("command", "name", "array", "role", "image", "user", "priority")},
    **{each: each for each in ("retries", "cpus", "mem", "disk", "gpus", "constraints")},
    **{each: each for each in ("secrets", "devices")},
    **dict.fromkeys(("variables", "secret_variables"), "env"),
    **dict.fromkeys(("cpus_limit", "mem_limit"), "limits"),
    **dict.fromkeys(("uploads", "secret_files"), "files"),
    "max_parallel": "maxParallel",
    "retry_delay": "retryDelaySeconds",
    "max_time": "maxRuntimeSeconds",
    "uri": "uris",
    "host_paths": "hostPaths",
}
COMPOSITE_FIELDS = ("env", "limits", "files")  # Several parameters contribute to each.
CONVERSIONS: dict[str, Callable[[Any], Any]] = {
    "command": lambda words: words[0] if len(words) == 1 else words,
    "retry_delay": parse_seconds,
    "max_time": parse_seconds,
    "cpus": lambda text: parse_amount("cpus", text) / 1000,
    "mem": lambda text: parse_amount("mem", text) / MIB,
    "disk": lambda text: parse_amount("disk", text) / MIB,
}
# The flags whose names differ from those of their parameters.
FLAGS = {
    "command": "COMMAND",
    "variables": "--env",
    "secret_variables": "--secret-env",
    **{
        f"{each}s": f"--{each.replace('_', '-')}"
        for each in ("constraint", "secret", "secret_file", "upload", "host_path", "device")
    },
}


def flag_of(parameter: str) -> str:
    """Return the flag that sets a parameter."""
    return FLAGS.get(parameter) or f"--{parameter.replace('_', '-')}"


def job_of(given: Mapping[str, Any]) -> Json:
    """Return the job of the given parameters. Local files have a `source`. Raises: MisuseError."""
    job = {}
    for name, value in given.items():
        if FIELDS[name] not in COMPOSITE_FIELDS:
            try:
                job[FIELDS[name]] = CONVERSIONS[name](value) if name in CONVERSIONS else value
            except ValueError as error:
                raise MisuseError(f"{flag_of(name)}: {error}") from None
    try:
        task = apply_options(TaskDescription(), SharedOptions(**collect_shared(given)))
        uploads = [parse_upload(each) for each in given.get("uploads", ())]
    except ValueError as error:
        raise MisuseError(str(error)) from None
    container = task.container
    mounts = ["secrets", *(each.path for each in container.files)]
    mounts += (each.path for each in container.isolation.host_paths)
    layout = TaskLayout(uploads, mounts, has_image="image" in job, has_uris="uris" in job)
    if isinstance(command := job.get("command", ()), str):
        text, program = rewrite_shell_command(command, layout)
    else:
        words, program = rewrite_command(command, layout)
        text = f"exec {shlex.join(words)}"  # Unlike a list, a text bypasses an entry point.
    if program:
        job = {"name": os.path.basename(program.word)} | job | {"command": text}
        uploads += [program.upload] if program.upload else []
    limits = task.limits.scalars.items()
    composite = {
        "env": {each.name: each.value for each in task.environment}
        | {each.name: {"secret": each.secret} for each in container.secret_variables},
        "limits": {name: amount / (MIB if name == "mem" else 1000) for name, amount in limits},
        "files": [{"path": each.path, "secret": each.secret} for each in container.files]
        + [{"path": each.path, "source": str(each.source)} for each in uploads],
    }
    return job | {field: value for field, value in composite.items() if value}
