"""Read a definition file with its variables and units, and locate problems in it."""

import os
import re
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import typer

from quorate.cli.commands.frameworks.file_formats import find_format, parse_text, read_file
from quorate.cli.commands.frameworks.options import NO_VARIABLES, Variables
from quorate.cli.commands.frameworks.problems import LISTED_MAX, DefinitionError, Problem
from quorate.cli.commands.frameworks.units import convert_units
from quorate.cli.commands.frameworks.variable_files import read_variables
from quorate.cli.commands.frameworks.variables import Substitution
from quorate.cli.target import MisuseError

FORCE = ("force=true", "--force")  # a parameter in a scheduler's message, and its flag
_ITEM = re.compile(r"/?(?:jobs)?\((\d+)\)")  # Cron and batch call a bare list `jobs`.
_BRACKETS = str.maketrans("/()", ".[]")


@dataclass(frozen=True, slots=True)
class Definition:
    """A parsed file, or some of its documents.

    `source` is the file's name in messages, and `value` is the body of a request.
    """

    source: str
    text: str
    form: str
    value: Any
    directory: Path = Path()  # Local paths are relative to it.
    # If `value` is not the whole file: the path in the file of each item, or of the one object.
    origins: tuple[str, ...] = ()
    problems: tuple[Problem, ...] = ()  # They are reported together with those of the scheduler.

    def line_of(self, field: str) -> int:
        """Return the line of a field such as `/checks(0)/path` or `$.checks[0].path`, or 0."""
        from quorate.cli.commands.frameworks.field_lines import find_line

        return find_line(self.text, self.form, field)

    def problem_at(self, path: str, text: str) -> Problem:
        """Return a problem of the field that has this path in `value`."""
        if isinstance(self.value, dict) and "jobs" not in self.value:
            path = path.removeprefix("/jobs(0)")  # A single batch job is sent in a list.
        item = _ITEM.match(path) if isinstance(self.value, list) else None
        if item and int(item[1]) < len(self.origins):
            field = self.origins[int(item[1])] + path[item.end() :]
        elif item:
            field = f"/({item[1]}){path[item.end() :]}"
        else:
            field = self.origins[0] + path if self.origins else path
        name = path[item.end() if item else 0 :].strip("/").translate(_BRACKETS)
        return Problem(f"{name}: {text}" if name else text, self.line_of(field), field)

    def with_problems(self, found: list[tuple[str, str]]) -> "Definition":
        """Return a copy with further problems, each given as a path and a text."""
        added = (self.problem_at(*each) for each in found[: 2 * LISTED_MAX])
        return replace(self, problems=(*self.problems, *added))

    def require_valid(self) -> None:
        """Raises: DefinitionError if there are problems."""
        if self.problems:
            raise DefinitionError(self.source, problems=self.problems)

    def refusal(self, response: Any, message: str) -> DefinitionError:
        """Return the error for a scheduler's refusal, with all fields that it names."""
        details = response.get("details") or () if isinstance(response, dict) else ()
        found = [
            self.problem_at(each["path"], "; ".join(each.get("errors", ())).replace(*FORCE))
            for each in details
        ]
        if len(found) == 1 and not self.origins and not self.problems:
            found = [found[0]._replace(text=message)]  # It can also name the workload.
        elif not found:
            found = [Problem(message, self.line_of(self.origins[0]) if self.origins else 0)]
        return DefinitionError(self.source, problems=[*self.problems, *found])


def read_definition(path: str, variables: Variables = NO_VARIABLES) -> Definition:
    """Return the result of `parse_definition` if it has no problems. Raises: as that function."""
    definition = parse_definition(path, variables)
    definition.require_valid()
    return definition


def parse_definition(path: str, variables: Variables = NO_VARIABLES) -> Definition:
    """Parse the object or the list in a file, or in stdin if `path` is `-`.

    The extension selects the format. Without a known one, the content does. Several YAML documents
    become a list. An invalid unit is noted in `problems`.
    Raises: DefinitionError, MisuseError, OSError.
    """
    if [path, *variables.files].count("-") > 1:
        raise MisuseError("only one file can be read from stdin")
    substitution = Substitution(read_variables(variables))
    source, text = read_file(path)
    form = find_format(path, text)
    value = parse_text(text, form, source)
    if not isinstance(value, (dict, list)) or not value:
        raise DefinitionError(source, "it holds no definition; expected an object or a list")
    definition = Definition(source, text, form, value, Path(os.path.dirname(path)))
    value = substitution.apply(value)
    definition.with_problems(substitution.problems).require_valid()
    for name in dict.fromkeys(each.partition("=")[0] for each in variables.assignments):
        if name not in substitution.used:
            typer.echo(f"quorate: warning: the file does not use $(var.{name})", err=True)
    invalid: list[tuple[str, str]] = []
    return replace(definition, value=convert_units(value, invalid)).with_problems(invalid)
