"""Read the values of `--var` and `--var-file`. Every value is kept as the text that was written."""

import os
import re

from protocol.parsing.numbers import show
from protocol.support.text import escape
from quorate.cli.commands.frameworks.file_formats import FORMATS, parse_text, read_file
from quorate.cli.commands.frameworks.options import Variables
from quorate.cli.commands.frameworks.problems import DefinitionError, Problem
from quorate.cli.commands.frameworks.variables import NAME
from quorate.cli.target import MisuseError

NAME_RULE = "use letters, digits, _ and -, and start with a letter or _"
_ASSIGNMENT = re.compile(r"(?:export\s+)?(?P<name>[^\s=:]+)\s*=\s*(?P<value>.*)")
_QUOTED = re.compile(r"""(?:"(?P<double>(?:[^"\\]|\\.)*)"|'(?P<single>[^']*)')\s*(#.*)?""")


def read_variables(variables: Variables) -> dict[str, str]:
    """Return the values. A later file overrides an earlier one, and `--var` overrides all files.

    Raises: MisuseError, DefinitionError, OSError.
    """
    values: dict[str, str] = {}
    for path in variables.files:
        values |= _read_values(path)
    for text in variables.assignments:
        name, separator, value = text.partition("=")
        if not separator or not NAME.fullmatch(name):
            remedy = NAME_RULE if separator else "write NAME=VALUE"
            raise MisuseError(escape(f"--var {show(name)}: {remedy}"))
        values[name] = value
    return values


def _read_values(path: str) -> dict[str, str]:
    source, text = read_file(path)
    lines = [
        (number, line)
        for number, line in enumerate(map(str.strip, text.split("\n")), 1)
        if line and not line.startswith("#")
    ]
    form = FORMATS.get(os.path.splitext(path)[1].lower())
    if not lines or (form is None and _ASSIGNMENT.fullmatch(lines[0][1])):
        return _read_assignments(source, lines)
    return _read_mapping(source, text, form or "yaml")


def _read_assignments(source: str, lines: list[tuple[int, str]]) -> dict[str, str]:
    values: dict[str, str] = {}
    problems = []
    for number, line in lines:
        found = _ASSIGNMENT.fullmatch(line)
        try:
            if found is None:
                raise ValueError("expected NAME=VALUE")
            if not NAME.fullmatch(found["name"]):
                raise ValueError(f"{show(found['name'])} is not a name; {NAME_RULE}")
            if found["name"] in values:
                raise ValueError(f"{found['name']} is set twice")
            values[found["name"]] = _unquote(found["value"])
        except ValueError as error:
            problems.append(Problem(str(error), number))
    if problems:
        raise DefinitionError(source, problems=problems)
    return values


def _unquote(text: str) -> str:
    if text.startswith(("“", "‘")):
        raise ValueError("the value starts with a typographic quote; use a straight one")
    if not text.startswith(('"', "'")):
        return re.split(r"\s+#", text, maxsplit=1)[0]
    if (found := _QUOTED.fullmatch(text)) is None:
        raise ValueError("the quote must close at the end of the line; use YAML for several lines")
    return found["single"] or re.sub(r'\\(["\\])', r"\1", found["double"] or "")


def _read_mapping(source: str, text: str, form: str) -> dict[str, str]:
    from quorate.cli.commands.frameworks.field_lines import find_line

    mapping = parse_text(text, form, source, keeps_text=True)
    if not isinstance(mapping, dict):
        raise DefinitionError(source, "expected lines of NAME=VALUE, or one object of values")
    problems = []
    for name, value in mapping.items():
        if not NAME.fullmatch(name):
            problem = f"{show(name)} is not a name; {NAME_RULE}"
        elif value is None or isinstance(value, dict | list):
            problem = f"{name}: a value is a text, a number or a boolean"
        else:
            continue
        problems.append(Problem(problem, find_line(text, form, name)))
    if problems:
        raise DefinitionError(source, problems=problems)
    return {
        name: str(value).lower() if isinstance(value, bool) else str(value)
        for name, value in mapping.items()
    }
