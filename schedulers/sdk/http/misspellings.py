"""Suggest the field or the values that a request can use in place of an unknown one."""

import difflib
import re
from typing import Any

from msgspec import inspect

NAME_CHARACTERS_MAX = 80  # Comparing a longer name is slow, and no field is that long.
_STEP = re.compile(r"\.([^.\[]+)|\[[^\]]*\]")


def suggest_field(kind: Any, path: str, name: str) -> str:
    """Return a field like `name` of the object at msgspec's error path in `kind`, or ""."""
    structs = (each for each in _types_at(kind, path) if isinstance(each, inspect.StructType))
    known = [field.encode_name for struct in structs for field in struct.fields]
    return next(iter(difflib.get_close_matches(name[:NAME_CHARACTERS_MAX].lower(), known, 1)), "")


def suggest_values(kind: Any, path: str) -> str:
    """Return a remedy such as `; use RO or RW` if the field at the path has choices, or ""."""
    literals = (each for each in _types_at(kind, path) if isinstance(each, inspect.LiteralType))
    if not (values := [str(value) for each in literals for value in each.values if value != ""]):
        return ""
    return f"; use {', '.join(values[:-1])}{' or ' if values[1:] else ''}{values[-1]}"


def _types_at(kind: Any, path: str) -> list[inspect.Type]:
    types = _alternatives(inspect.type_info(kind))
    for step in _STEP.finditer(path):
        types = [each for parent in types for each in _children(parent, step[1])]
    return types


def _children(parent: inspect.Type, name: str | None) -> list[inspect.Type]:
    """Return the types of a named field, or of the items if the step has no name."""
    if isinstance(parent, inspect.StructType):
        found = [each.type for each in parent.fields if each.encode_name == name]
    elif isinstance(parent, inspect.DictType):
        found = [parent.value_type]
    else:
        found = [parent.item_type] if isinstance(parent, inspect.CollectionType) else []
    return [each for child in found for each in _alternatives(child)]


def _alternatives(info: inspect.Type) -> list[inspect.Type]:
    if isinstance(info, inspect.Metadata):
        return _alternatives(info.type)
    if isinstance(info, inspect.UnionType):
        return [each for member in info.types for each in _alternatives(member)]
    return [info]
