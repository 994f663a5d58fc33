"""Separate the per-task options of `quorate run` from those that apply to the whole run."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import typer

from schedulers.run.errors import JobError
from schedulers.run.job import JobOptions
from schedulers.run.task_flags import CheckTiming, collect_options

RUN_PARAMETERS = (
    "group",
    "name",
    "instances",
    "detach",
    "durable",
    "timeout",
    "output",
    "revocable",
    "any_region",
    "role",
    "masters",
    "credentials",
    "insecure",
    "help",
)


def collect_job(given: Mapping[str, Any]) -> JobOptions:
    """Build the task options from the parsed command-line parameters."""
    names = ("delay", "interval", "timeout", "grace", "failures")
    fields: dict[str, Any] = {
        "check_timing": CheckTiming(*(given[f"check_{each}"] for each in names)),
        "isolation": collect_options(given),
    }
    for each in dataclasses.fields(JobOptions):
        if each.name not in fields:
            fields[each.name] = () if given[each.name] is None else given[each.name]
    return JobOptions(**fields)


def parse_job(context: typer.Context, words: Sequence[str]) -> JobOptions:
    """Parse command-line arguments into task options. Raises: JobError."""
    try:
        return collect_job(context.command.make_context("quorate run", list(words)).params)
    except typer.TyperException as error:
        raise JobError(error.format_message()) from None


def list_options(context: typer.Context, *, with_aliases: bool = True) -> dict[str, str]:
    """Map each long task option, without its dashes, to the name of its parameter."""
    return {
        option.removeprefix("--"): parameter.name
        for parameter in context.command.params
        if with_aliases or not getattr(parameter, "hidden", False)
        for option in parameter.opts
        if parameter.name and parameter.name not in RUN_PARAMETERS and option.startswith("--")
    }


def find_given(context: typer.Context) -> str:
    """Name the first task option or the command on the command line. Return "" if there is none."""
    for option, parameter in {**list_options(context, with_aliases=False), "": "command"}.items():
        source = context.get_parameter_source(parameter)
        if source is not None and source.name == "COMMANDLINE":
            return f"--{option}" if option else "a command"
    return ""
