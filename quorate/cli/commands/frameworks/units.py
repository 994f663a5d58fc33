"""Convert values with units in a definition to the plain numbers that the HTTP APIs take."""

import re
from collections.abc import Callable
from typing import Any

from protocol.parsing.durations import parse_seconds
from protocol.parsing.numbers import parse_thousandths
from protocol.parsing.sizes import parse_size

MIB = 1 << 20
# The user chooses the keys of these objects, so their values stay text.
FREE_FORM = frozenset({"env", "environment", "labels", "networkLabels", "options", "secrets"})
_WITH_UNIT = re.compile(r"[0-9.].*[^0-9.]")


def convert_units(value: Any, problems: list[tuple[str, str]], path: str = "") -> Any:
    """Return the definition with sizes in MiB, CPUs as numbers and durations in seconds.

    An invalid value is kept, and its path and error are added to `problems`.
    """
    if isinstance(value, list):
        return [convert_units(each, problems, f"{path}({n})") for n, each in enumerate(value)]
    if isinstance(value, dict):
        return {
            key: _convert_field(key, each, problems, f"{path}/{key}") for key, each in value.items()
        }
    return value


def _convert_field(key: str, value: Any, problems: list[tuple[str, str]], path: str) -> Any:
    if key in FREE_FORM:
        return value
    parse = _parser_of(key)
    if parse is None or not isinstance(value, str) or not _WITH_UNIT.fullmatch(value):
        return convert_units(value, problems, path)
    try:
        number = parse(value)
    except ValueError as error:
        problems.append((path, str(error)))
        return value
    return int(number) if number == int(number) else number


def _parser_of(key: str) -> Callable[[str], float] | None:
    if key == "cpus":
        return lambda text: parse_thousandths(text) / 1000
    if key in ("mem", "disk"):
        return lambda text: parse_size(text) / MIB
    if key == "size":  # The size of a persistent volume is a whole number of MiB.
        return lambda text: -(-parse_size(text) // MIB)
    if key.endswith("Seconds") or key == "maxCompletionTime":
        return parse_seconds
    return None
