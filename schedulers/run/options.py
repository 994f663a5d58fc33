"""Which options of the command line are a task's, and what they say together."""

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

import typer

from schedulers.run.errors import JobError
from schedulers.run.job import JobOptions
from schedulers.run.task_flags import Pace, collect_options

OF_THE_RUN = (
    *(
        "group",
        "name",
        "instances",
        "detach",
        "keep",
        "timeout",
        "output",
        "revocable",
        "any_region",
    ),
    *("role", "masters", "credentials", "insecure", "help"),
)


def collect_job(given: Mapping[str, Any]) -> JobOptions:
    """Return the options of a task among all that a command line gave."""
    names = ("delay", "interval", "timeout", "grace", "failures")
    fields: dict[str, Any] = {
        "check_pace": Pace(*(given[f"check_{each}"] for each in names)),
        "isolation": collect_options(given),
    }
    for each in dataclasses.fields(JobOptions):
        if each.name not in fields:
            fields[each.name] = () if given[each.name] is None else given[each.name]
    return JobOptions(**fields)


def parse_job(context: typer.Context, words: Sequence[str]) -> JobOptions:
    """Return what words of a command line say of a task. Raises: JobError."""
    try:
        return collect_job(context.command.make_context("quorate run", list(words)).params)
    except typer.TyperException as error:
        raise JobError(error.format_message()) from None


def list_options(context: typer.Context, *, with_aliases: bool = True) -> dict[str, str]:
    """Return the long options that are a task's, each with the name of its parameter."""
    return {
        option.removeprefix("--"): parameter.name
        for parameter in context.command.params
        if with_aliases or not getattr(parameter, "hidden", False)
        for option in parameter.opts
        if parameter.name and parameter.name not in OF_THE_RUN and option.startswith("--")
    }


def find_given(context: typer.Context) -> str:
    """Return the first option of a task, or the command, that the command line gave."""
    for option, parameter in {**list_options(context, with_aliases=False), "": "command"}.items():
        source = context.get_parameter_source(parameter)
        if source is not None and source.name == "COMMANDLINE":
            return f"--{option}" if option else "a command"
    return ""
