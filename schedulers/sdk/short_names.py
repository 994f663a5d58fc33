"""Rewrite the short names and the durations of a parsed definition into a scheduler's own form."""

from collections.abc import Mapping
from typing import Any

from protocol.parsing.durations import parse_seconds
from schedulers.field_error import FieldError


def move_field(fields: dict[str, Any], name: str, path: str) -> None:
    """Move the field `name` to a path such as `container.image`. Nested objects are copied.

    Raises: FieldError if the path already has a different value.
    """
    if (value := fields.pop(name, None)) is not None:
        set_field(fields, name, path, value)


def set_field(fields: dict[str, Any], name: str, path: str, value: Any) -> None:
    """Set a path to a value that the field `name` gave. Raises: FieldError, as `move_field`."""
    *parents, last = path.split(".")
    for parent in parents:
        if not isinstance(inner := fields.get(parent) or {}, dict):
            raise FieldError(parent, "expected an object")
        fields[parent] = dict(inner)
        fields = fields[parent]
    # Responses list unset fields with empty values, and users edit such responses.
    if fields.get(last) not in (None, "", [], {}, value):
        raise FieldError(name, f"{path} is set to a different value; remove one of the two fields")
    fields[last] = value


def as_written(path: str, fields: Mapping[str, Any], paths: Mapping[str, str]) -> str:
    """Return an error's path with the short name, if `fields` uses it. `paths` is by short name."""
    for name, own in paths.items():
        rest = path.removeprefix(own)
        if fields.get(name) is not None and rest != path and rest[:1] in "./[(":
            return name + rest
    return path


def read_duration(text: str, field: str) -> float:
    """Return the seconds of a duration such as `5m`, as an int if possible. Raises: FieldError."""
    try:
        seconds = parse_seconds(text)
    except ValueError as error:
        raise FieldError(field, str(error)) from None
    return int(seconds) if seconds.is_integer() else seconds
