"""Evaluate `.aurora` files, print their jobs, and send them to the scheduler."""

import json
from collections.abc import Sequence
from typing import Any

import msgspec
import typer
from pystachio import Ref

from protocol.resources import format_amount
from protocol.support.text import escape
from quorate.cli.commands.aurora.arguments import read_key
from quorate.cli.commands.frameworks.client import ApiError, SchedulerClient
from quorate.cli.commands.frameworks.options import SchedulerTarget
from quorate.cli.target import CommandError, MisuseError
from schedulers.aurora.dsl.evaluation import ConfigError
from schedulers.aurora.dsl.loading import LoadedJob, load_job, locate
from schedulers.aurora.templates import resolve_ports


def load(key: str, path: str, bindings: Sequence[str]) -> LoadedJob:
    """Return a file's job, and print its warnings. Raises: CommandError."""
    try:
        loaded = load_job(path, key, dict(map(_read_binding, bindings)))
    except ConfigError as error:
        raise CommandError(str(error)) from None
    for warning in loaded.warnings:
        typer.echo(f"warning: {escape(warning)}", err=True)
    return loaded


def submit(
    scheduler: SchedulerTarget, route: str, loaded: LoadedJob, numbers: list[int] | None = None
) -> Any:
    """Send a job. A field that the scheduler refuses is reported with its file and line."""
    body = {"job": msgspec.to_builtins(loaded.job), "instances": numbers}
    try:
        return SchedulerClient(scheduler).request("POST", route, body)
    except ApiError as error:
        if isinstance(error.body, dict) and (field := error.body.get("field")):
            raise CommandError(
                str(ConfigError(locate(loaded.origins, field), str(error)))
            ) from None
        raise


def inspect(key: str, path: str, bindings: Sequence[str], output: str) -> None:
    """Print a job as the scheduler would receive it."""
    job = load(read_key(key), path, bindings).job
    if output == "json":
        typer.echo(json.dumps(msgspec.to_builtins(job), indent=2))
        return
    size = job.task.resources
    ports = (n if n == target else f"{n} -> {target}" for n, target in resolve_ports(job).items())
    facts = {
        "key": job.key,
        "kind": "cron" if job.cron_schedule else "service" if job.service else "batch",
        "schedule": job.cron_schedule,
        "instances": str(job.instances),
        "tier": f"{job.effective_tier}, priority {job.priority}",
        "version": job.version(),
        "resources": f"cpus:{size.cpu:g};mem:{format_amount('mem', size.ram)};"
        f"disk:{format_amount('disk', size.disk)}{f';gpus:{size.gpu}' if size.gpu else ''}",
        "ports": ", ".join(ports),
        "constraints": ", ".join(f"{name}={text}" for name, text in job.constraints.items()),
        "order": "; ".join(" -> ".join(each.order) for each in job.task.constraints),
    }
    for name, text in facts.items():
        if text:
            typer.echo(f"{name + ':':<13}{escape(text)}")
    for process in job.task.processes:
        kinds = [each for each in ("daemon", "ephemeral", "final") if getattr(process, each)]
        typer.echo(f"\nprocess {escape(process.name)}{''.join(f', {each}' for each in kinds)}:")
        for line in process.cmdline.strip("\n").rstrip().expandtabs().split("\n"):
            typer.echo(f"  {escape(line)}")


def _read_binding(text: str) -> tuple[str, str]:
    name, separator, value = text.partition("=")
    try:
        if separator and name:
            Ref.from_address(name)
            return name, value
    except Ref.InvalidRefError:
        pass
    raise MisuseError(f"--bind {text}: expected NAME=VALUE, such as profile.version=2")
