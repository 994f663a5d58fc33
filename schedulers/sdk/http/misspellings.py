"""Suggest the field that a request probably meant in place of an unknown one."""

import difflib
import re
from typing import Any

from msgspec import inspect

NAME_CHARACTERS_MAX = 80  # Comparing a longer name is slow, and no field is that long.
_STEP = re.compile(r"\.([^.\[]+)|\[[^\]]*\]")


def suggest_field(kind: Any, path: str, name: str) -> str:
    """Return a field like `name` of the object at msgspec's error path in `kind`, or ""."""
    types = _alternatives(inspect.type_info(kind))
    for step in _STEP.finditer(path):
        types = [each for parent in types for each in _children(parent, step[1])]
    structs = (each for each in types if isinstance(each, inspect.StructType))
    known = [field.encode_name for struct in structs for field in struct.fields]
    return next(iter(difflib.get_close_matches(name[:NAME_CHARACTERS_MAX].lower(), known, 1)), "")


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
