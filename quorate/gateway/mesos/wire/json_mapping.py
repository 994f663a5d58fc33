"""Bring a JSON value into the canonical form of a Mesos message, as leniently as Mesos does.

A `null`, an unknown key and an unknown enum value count as unset. Numbers and booleans may be
strings, and a single value may stand for a list of one. Default values are not filled in.
"""

import base64
import contextlib
import re
from typing import Any

from quorate.gateway.mesos.wire.schema import DURATION, Field, Message, message_type

DEPTH_MAX = 32  # Nested messages. The deepest call without nested containers has about ten.
NUMBER_CHARS_MAX = 64
_INTEGER_RANGES = {
    "int32": range(-(1 << 31), 1 << 31),
    "int64": range(-(1 << 63), 1 << 63),
    "uint32": range(1 << 32),
    "uint64": range(1 << 64),
}
_SECONDS = re.compile(r"([0-9]{1,12})(?:\.([0-9]{1,9}))?s")
_BOOLEANS = {"true": True, "false": False}
_URL_SAFE_TO_STANDARD = str.maketrans("-_", "+/", "=\r\n")


class InvalidMessage(ValueError):
    """A value does not fit the schema. `path` leads to it from the outermost message."""

    def __init__(self, problem: str, *path: str) -> None:
        super().__init__(problem)
        self.problem, self.path = problem, list(path)

    def __str__(self) -> str:
        return f"{'.'.join(self.path)}: {self.problem}" if self.path else self.problem


def check_depth(depth: int) -> None:
    if depth > DEPTH_MAX:
        raise InvalidMessage(f"messages are nested more than {DEPTH_MAX} levels deep")


def normalize(value: Any, type_name: str, depth: int = 1) -> Message:
    """Return the canonical form of a decoded JSON object. Raises: InvalidMessage."""
    if type_name == DURATION and isinstance(value, str):
        value = _duration(value)
    if not isinstance(value, dict):
        raise InvalidMessage("expected an object")
    check_depth(depth)
    schema, message = message_type(type_name), {}
    for name, given in value.items():
        if given is None or (field := schema.fields.get(name)) is None:
            continue
        try:
            converted = _convert_field(given, field, depth)
        except InvalidMessage as error:
            error.path.insert(0, name)
            raise
        if converted is not None:
            message[name] = converted
    for name in schema.required:
        if name not in message:
            problem = "this field is required" if value.get(name) is None else "unknown value"
            raise InvalidMessage(problem, name)
    return message


def _convert_field(given: Any, field: Field, depth: int) -> Any:
    if field.is_map:
        if not isinstance(given, dict):
            raise InvalidMessage("expected an object")
        entries = {key: _convert(each, field, depth) for key, each in given.items()}
        return entries or None
    if not field.is_repeated:
        return _convert(given, field, depth)
    items = given if isinstance(given, list) else [given]
    converted = (_convert(each, field, depth) for each in items if each is not None)
    return [each for each in converted if each is not None] or None


def _convert(given: Any, field: Field, depth: int) -> Any:
    match field.kind:
        case "message":
            return normalize(given, field.type_name, depth + 1)
        case "string":
            return _text(given)
        case "double":
            return _double(given)
        case "enum":
            if type(given) is int:
                return field.enum_names.get(given)
            return given if _text(given) in field.enum_names.values() else None
        case "bool":
            return _boolean(given)
        case "bytes":
            return _base64(_text(given))
    return _integer(given, field.kind)


def _text(given: Any) -> str:
    if not isinstance(given, str):
        raise InvalidMessage("expected a string")
    return given


def _boolean(given: Any) -> bool:
    if isinstance(given, bool):
        return given
    if isinstance(given, str) and given.lower() in _BOOLEANS:
        return _BOOLEANS[given.lower()]
    raise InvalidMessage("expected true or false")


def _double(given: Any) -> float:
    if type(given) in (float, int, str):
        with contextlib.suppress(ValueError, OverflowError):
            return float(given)
    raise InvalidMessage("expected a number")


def _integer(given: Any, kind: str) -> int:
    number = given
    if isinstance(given, str) and len(given) <= NUMBER_CHARS_MAX:
        with contextlib.suppress(ValueError):
            number = int(given) if given.lstrip("+-").isdecimal() else float(given)
    if isinstance(number, float):  # Mesos drops a fraction, as in nanoseconds from a float.
        with contextlib.suppress(ValueError, OverflowError):
            number = int(number)
    allowed = _INTEGER_RANGES[kind]
    if type(number) is not int or number not in allowed:
        raise InvalidMessage(f"expected a whole number from {allowed[0]} to {allowed[-1]}")
    return number


def _base64(text: str) -> str:
    digits = text.translate(_URL_SAFE_TO_STANDARD)
    try:
        data = base64.b64decode(digits + "=" * (-len(digits) % 4), validate=True)
    except ValueError:
        raise InvalidMessage("expected bytes in base64") from None
    return base64.b64encode(data).decode()


def _duration(text: str) -> Message:
    if (match := _SECONDS.fullmatch(text)) is None:
        raise InvalidMessage('expected a duration such as "30s" or {"seconds": 30}')
    return {"seconds": match[1], "nanos": (match[2] or "").ljust(9, "0")}
