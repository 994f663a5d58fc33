"""The problems of a definition file, and the error that lists them."""

from collections.abc import Iterable
from typing import NamedTuple

from protocol.support.text import escape
from quorate.cli.target import CommandError

LISTED_MAX = 50


class Problem(NamedTuple):
    """One problem. `field` is its path in the file, such as `/(1)/files(0)`. Line 0: not known."""

    text: str
    line: int = 0
    field: str = ""


class DefinitionError(CommandError):
    """A definition file is not valid. The message names the file and, if known, the lines."""

    def __init__(
        self, source: str, problem: str = "", line: int = 0, *, problems: Iterable[Problem] = ()
    ) -> None:
        """Of several `problems` with one field, the first is kept."""
        distinct: dict[object, Problem] = {}
        for each in [Problem(problem, line)] if problem else problems:
            distinct.setdefault(each.field or each, each)
        self.problems = sorted(distinct.values(), key=lambda each: each.line)
        lines = [
            escape(f"{source}{f' line {each.line}' if each.line else ''}: {each.text}")
            for each in self.problems[:LISTED_MAX]
        ]
        if (count := len(self.problems)) > 1:
            shown = f"; these are the first {LISTED_MAX}" if count > LISTED_MAX else ""
            lines.insert(0, escape(f"{source} has {count} problems{shown}:"))
        super().__init__("\n".join(lines))
