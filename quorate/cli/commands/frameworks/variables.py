"""Replace the references `$(var.NAME)` in a parsed definition by the values of variables.

Shells, Marathon, Aurora, Hadoop and Terraform give this syntax no useful meaning, and YAML needs no
quotes for it. The file is parsed first, so a value cannot change its structure.
"""

import difflib
import math
import re
from collections.abc import Mapping
from typing import Any

from protocol.parsing.numbers import show
from quorate.cli.commands.frameworks.units import FREE_FORM

NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_-]*")
EXPANDED_MAX = 16 << 20  # characters that all references together may add
_REFERENCE = re.compile(r"\$(?P<escape>\$?)\(\s*var\.(?P<name>[^()\s]*)\s*(?P<end>\)?)")
_NUMBER = re.compile(r"[-+]?[0-9]{1,18}(?P<fraction>(\.[0-9]+)?([eE][-+]?[0-9]{1,3})?)")
_TRUTH = {"true": True, "false": False}


class Substitution:
    """Replaces the references of one file. `problems` collects the path and text of each error."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self.problems: list[tuple[str, str]] = []
        self.used: set[str] = set()
        self._values, self._added = values, 0

    def apply(self, value: Any, path: str = "", fields: tuple[str, ...] = ()) -> Any:
        """Return a copy of the value at `path`, which is below the keys `fields`."""
        if isinstance(value, list):
            return [
                self.apply(each, f"{path}({index})", fields) for index, each in enumerate(value)
            ]
        if isinstance(value, dict):
            for key in filter(_REFERENCE.search, value):
                self.problems.append((path, f"the key {show(key)} cannot hold a variable"))
            return {
                key: self.apply(each, f"{path}/{key}", (*fields, key))
                for key, each in value.items()
            }
        if not isinstance(value, str) or "var." not in value:
            return value
        undefined: list[str] = []
        text = _REFERENCE.sub(lambda found: self._replace(found, path, undefined), value)
        if undefined:
            self.problems.append((path, "; ".join(map(self._explain, dict.fromkeys(undefined)))))
        return _typed(text, fields) if _REFERENCE.fullmatch(value) else text

    def _replace(self, found: re.Match[str], path: str, undefined: list[str]) -> str:
        name = found["name"]
        if found["escape"]:
            return found[0][1:]
        if not found["end"] or not NAME.fullmatch(name):
            remedy = "write $(var.NAME), or start with $$ to keep the text"
            self.problems.append((path, f"{show(found[0])} is not a reference; {remedy}"))
            return ""
        if name not in self._values:
            undefined.append(name)
            return ""
        self.used.add(name)
        self._added += len(self._values[name])
        if self._added > EXPANDED_MAX:
            self.problems.append(("", f"variables add more than {EXPANDED_MAX} characters"))
            return ""
        return self._values[name]

    def _explain(self, name: str) -> str:
        name = name[:80]
        similar = difflib.get_close_matches(name, self._values, n=1, cutoff=0.8)
        remedy = f"did you mean {similar[0]}?" if similar else f"pass --var {name}=VALUE"
        return f"the variable {name} is not defined; {remedy}"


def _typed(text: str, fields: tuple[str, ...]) -> Any:
    """Return a number or a boolean only where the field takes one, so a tag `1.10` stays text."""
    number = _NUMBER.fullmatch(text)
    if not fields or not FREE_FORM.isdisjoint(fields) or not (number or text.lower() in _TRUTH):
        return text
    from quorate.cli.commands.frameworks.scalar_fields import scalar_fields

    numbers, booleans = scalar_fields()
    if number and fields[-1] in numbers and math.isfinite(float(text)):
        return float(text) if number["fraction"] else int(text)
    return _TRUTH.get(text.lower(), text) if fields[-1] in booleans else text
