"""Convert parsed JSON to definitions strictly, with errors that name the field, and back."""

import difflib
import re
from collections.abc import Collection
from typing import Any, TypeVar

import msgspec
import msgspec.inspect

from schedulers.field_error import FieldError
from schedulers.sdk.http.misspellings import suggest_values
from schedulers.sdk.short_names import read_duration
from schedulers.services.definitions.common import ADDED_FIELDS
from schedulers.services.errors import Invalid

DEFINITION_BYTES_MAX = 64 << 10  # of one app or pod, so that its task fits in the masters' limit
_FREE_FORM = ("env", "environment", "labels")  # objects whose keys are chosen by the user
_DURATIONS = ("Seconds", "backoff", "maxLaunchDelay")  # the ends of the fields' names
_ERROR = re.compile(r"(?P<reason>.*?)(?: - at `\$(?P<path>[^`]*)`)?", re.DOTALL)
_FIELD = re.compile(r"Object (contains unknown|missing required) field `(.*)`", re.DOTALL)

T = TypeVar("T")
Json = dict[str, Any]


def fields_of(document: object, ignored: Collection[str] = ()) -> Json:
    """Return a JSON object without its nulls and `ignored` fields. Raises: Invalid."""
    if not isinstance(document, dict):
        raise Invalid("/", "expected a JSON object")
    return {
        key: value for key, value in document.items() if value is not None and key not in ignored
    }


def convert(fields: Json, kind: type[T]) -> T:
    """Return the definition of one app or pod. A null counts as absent. Raises: Invalid."""
    if (size := len(msgspec.json.encode(fields))) > DEFINITION_BYTES_MAX:
        raise Invalid("/", f"the definition has {size} bytes; the limit is {DEFINITION_BYTES_MAX}")
    return convert_part(_canonical(fields, ""), kind)


def convert_part(document: object, kind: type[T]) -> T:
    """Convert parsed JSON to `kind`. Raises: Invalid."""
    try:
        return msgspec.convert(document, kind)
    except msgspec.ValidationError as error:
        raise _invalid(str(error), kind) from None


def to_json(definition: msgspec.Struct) -> Json:
    """Return a definition as a JSON object, without its absent fields."""
    fields: Json = _without_nulls(msgspec.to_builtins(definition))
    return fields


def _canonical(value: Any, path: str) -> Any:
    """Return a value with durations in seconds, and without nulls and empty added fields."""
    if isinstance(value, dict):
        return {
            key: each if key in _FREE_FORM else _canonical(each, f"{path}/{key}")
            for key, each in value.items()
            if each is not None and not (key in ADDED_FIELDS and each == [])
        }
    if isinstance(value, list | tuple):
        return [_canonical(each, f"{path}({index})") for index, each in enumerate(value)]
    try:
        is_duration = isinstance(value, str) and path.endswith(_DURATIONS)
        return read_duration(value, path) if is_duration else value
    except FieldError as error:
        raise Invalid(path[:200], error.problem) from None


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {
            key: each if key in _FREE_FORM else _without_nulls(each)
            for key, each in value.items()
            if each is not None
        }
    return [_without_nulls(each) for each in value] if isinstance(value, list | tuple) else value


def _invalid(message: str, kind: type) -> Invalid:
    found = _ERROR.fullmatch(message)
    assert found is not None
    path = (found["path"] or "").replace("[...]", "").translate(str.maketrans(".[]", "/()"))
    field = _FIELD.fullmatch(found["reason"])
    if field is None:
        reason = found["reason"].replace("`", "")[:200]
        if reason.startswith("Invalid enum value"):
            reason += suggest_values(kind, found["path"] or "")
        return Invalid(path, reason[:1].lower() + reason[1:])
    name = field[2][:80]
    if field[1] == "missing required":
        return Invalid(f"{path}/{name}", "the field is required")
    known = _known_fields(kind)
    similar = difflib.get_close_matches(name, known, n=1, cutoff=0.8)
    hint = f"; did you mean {known[similar[0]]}?" if similar else ""
    return Invalid(f"{path}/{name}", f"unknown field{hint}")


def _known_fields(kind: type) -> dict[str, str]:
    """Return the shortest path of each field name in `kind`, to correct misplaced fields too."""
    known: dict[str, str] = {}
    queue = [("", msgspec.inspect.type_info(kind))]
    for path, info in queue:  # The queue grows, which makes the search breadth-first.
        if isinstance(info, msgspec.inspect.StructType):
            for field in info.fields:
                known.setdefault(field.encode_name, f"{path}/{field.encode_name}")
                queue.append((f"{path}/{field.encode_name}", field.type))
        elif isinstance(info, msgspec.inspect.UnionType):
            queue += [(path, each) for each in info.types]
        elif isinstance(info, msgspec.inspect.VarTupleType):
            queue.append((path, info.item_type))
    return known
