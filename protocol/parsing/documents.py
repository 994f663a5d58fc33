"""Parse TOML and JSON text within fixed limits on nesting."""

import re
from collections.abc import Callable
from typing import Any

# Levels of brackets, and parts of one dotted key. The standard parsers recurse for each bracket,
# and `tomllib` needs quadratic memory for a dotted key.
DEPTH_MAX = 32

# Strings and comments are single tokens. An unterminated string matches too, so a scan is linear.
_TOKEN = re.compile(
    r'"""(?:[^"\\]|\\.|"(?!""))*+"{0,5}'
    r"|'''(?:[^']|'(?!''))*+'{0,5}"
    r'|"(?:[^"\\\n]|\\.)*+"?'
    r"|'[^'\n]*+'?"
    r"|#[^\n]*+"
    r"|[\[\]{}.,=\n]",
    re.DOTALL,
)
_TOO_MANY_DIGITS = "a number has too many digits"


def parse_toml(text: str, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """Parse a TOML document. Raises: ValueError, which names the line where it is known."""
    import tomllib  # Imported here because most commands read no file.

    check_depth(text)
    try:
        return tomllib.loads(text, parse_float=parse_float)
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"invalid TOML: {error}{_hint(text)}") from None
    except (ValueError, ArithmeticError):
        raise ValueError(f"invalid TOML: {_TOO_MANY_DIGITS}") from None


def parse_json(text: str, parse_float: Callable[[str], Any] = float) -> Any:
    """Parse a JSON document, and refuse repeated keys, NaN and Infinity. Raises: ValueError."""
    import json

    check_depth(text)
    try:
        return json.loads(
            text,
            object_pairs_hook=_without_duplicates,
            parse_constant=_refuse_constant,
            parse_float=parse_float,
            parse_int=_parse_integer,
        )
    except json.JSONDecodeError as error:
        raise ValueError(f"invalid JSON: {error}{_hint(text)}") from None
    except ArithmeticError:
        raise ValueError(f"invalid JSON: {_TOO_MANY_DIGITS}") from None


def check_depth(text: str, depth_max: int = DEPTH_MAX) -> None:
    """Refuse TOML or JSON text that is nested too deeply to parse. Raises: ValueError."""
    brackets = dots = 0
    for found in _TOKEN.finditer(text):
        sign = found[0][0]
        if sign == ".":
            dots += 1
        elif sign not in "\"'":
            dots = 0
            brackets = max(0, brackets + (sign in "[{") - (sign in "]}"))
        if brackets > depth_max or dots >= depth_max:
            line = text.count("\n", 0, found.start()) + 1
            raise ValueError(f"line {line} is nested more than {depth_max} levels deep")


def _hint(text: str) -> str:
    """Name characters that word processors insert and that are hard to see in an editor."""
    found = re.search("[\u00a0\u200b\ufeff\u2018\u2019\u201c\u201d]", text)
    if found is None:
        return ""
    line = text.count("\n", 0, found.start()) + 1
    return f"; line {line} has the character U+{ord(found[0]):04X}, so use plain quotes and spaces"


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, value in pairs:
        if key in result:
            raise ValueError(f"the key {key[:80]!r} appears twice in one object")
        result[key] = value
    return result


def _refuse_constant(name: str) -> None:
    raise ValueError(f"invalid JSON: {name} is not a finite number")


def _parse_integer(digits: str) -> int:
    if len(digits) > 100:
        raise ValueError(f"invalid JSON: {_TOO_MANY_DIGITS}")
    return int(digits)
