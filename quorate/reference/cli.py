"""The reference page of all commands and flags."""

import importlib
import inspect
from collections.abc import Iterator
from typing import Any

import typer

from quorate.cli.registry import ALIASES
from quorate.cli.root import app
from quorate.reference.markdown import prose, table

# Without a verb, `quorate NAME` hands its arguments to the application in this module.
PROGRAMS = {"quorate agent": "agent.main", "quorate master": "master.main"}
SHARED_MIN = 10  # an option of at least this many commands is described only once


def render() -> Iterator[str]:
    """Yield the blocks of the page."""
    commands = list(_walk("quorate", typer.main.get_command(app)))
    rows = {name: [_row(each) for each in _visible(command)] for name, command in commands}
    options = [row for each in rows.values() for row in each if row[0].startswith("`-")]
    shared = [row for row in dict.fromkeys(options) if options.count(row) >= SHARED_MIN]
    header = ("Argument or option", "Description", "Default")
    yield "# Commands"
    yield "Every command prints the same information with `--help`."
    yield "## Short forms"
    yield table(
        ("Short form", "Command"),
        ((f"`quorate {alias}`", f"`quorate {name}`") for alias, name in ALIASES.items()),
    )
    yield "`quorate masters` without a verb lists the masters."
    yield "## Common options"
    yield table(header, shared)
    for name, command in commands[1:]:
        yield f"{'#' * min(name.count(' ') + 1, 3)} `{name}`"
        yield prose(inspect.cleandoc(command.help or ""))
        yield table(header, (row for row in rows[name] if row not in shared))
        if common := [row[0] for row in rows[name] if row in shared]:
            yield f"Common options: {', '.join(common)}."


def _walk(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    children = dict(getattr(command, "commands", {}))
    if name in PROGRAMS:
        command = typer.main.get_command(importlib.import_module(PROGRAMS[name]).app)
    yield name, command
    for child_name, child in sorted(children.items()):
        if not child.hidden:
            yield from _walk(f"{name} {child_name}", child)


def _visible(command: Any) -> list[Any]:
    return [each for each in command.params if not each.hidden]


def _row(parameter: Any) -> tuple[str, str, str]:
    choices = "|".join(map(str, getattr(parameter.type, "choices", ())))
    value = parameter.metavar or choices or parameter.name.upper()
    if parameter.param_type_name == "argument":
        usage = value
    else:
        usage = ", ".join([*parameter.opts, *parameter.secondary_opts])
        usage += "" if parameter.is_flag else f" {value}"
    text = (parameter.help or "").replace(r"\[", "[")
    if isinstance(parameter.envvar, str):
        text += f" Environment variable: `{parameter.envvar}`."
    if parameter.required:
        default = "required"
    elif isinstance(parameter.show_default, str):
        default = parameter.show_default
    elif (
        parameter.show_default
        and parameter.default not in (None, "", ())
        and parameter.default is not False
    ):
        default = f"`{parameter.default}`"
    else:
        default = ""
    return f"`{usage}`", text, default
